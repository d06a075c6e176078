//! Limits grow with the population, and the members' memory is passed on unchanged.

use guests::{Guest, engine, valid_guest};
use kernel::Digest;
use kernel::model::policies::{
    Call, Evaluation, FaultKind, Judgement, LimitSettings, Members, Policy, RoundInput, Slot,
};
use policy::{PreparedPolicy, admit};

/// A policy that stores `bytes` bytes for each member, and adds 1 to each of them in every round.
fn guest_with_memory(bytes: u32) -> Guest {
    Guest {
        describe: format!(
            "(i32.store offset=20 (local.get $out) (i32.const {bytes}))
             (call $list (i32.add (local.get $out) (i32.const 24)) (i32.const 48) (i32.const 1))"
        ),
        before: "(block $done (loop $l
              (br_if $done (i32.ge_u (local.get $i) (i32.load offset=164 (local.get $a))))
              (local.set $at (i32.add (i32.load offset=160 (local.get $a)) (local.get $i)))
              (i32.store8 (local.get $at) (i32.add (i32.load8_u (local.get $at)) (i32.const 1)))
              (local.set $i (i32.add (local.get $i) (i32.const 1)))
              (br $l)))"
            .into(),
        ..valid_guest()
    }
}

fn admitted(guest: &Guest, limits: &LimitSettings) -> PreparedPolicy {
    admit(engine(), Slot::Ban, &guest.build(), "{}", limits).unwrap_or_else(|findings| panic!("{findings}")).policy
}

fn judge(policy: &PreparedPolicy, population: usize, memory: &[u8]) -> Evaluation<Judgement> {
    let members = Members {
        presence: vec![1; population],
        facts: vec![0; population],
        rtt_us: vec![0; population],
        observers: vec![0; population],
        age: vec![0; population],
        standing: vec![0; population],
        strikes: vec![0; population],
        earned: vec![0; population],
        data: vec![0; population],
        class: vec![0; population],
        group: vec![0; population],
        flags: vec![0; population],
        extra: Vec::new(),
    };

    let round = RoundInput { population: population as u32, seed: Digest::of(b"limits"), ..RoundInput::default() };
    policy.judge(&Call { config: "{}", round: &round, members: &members, memory })
}

#[test]
fn each_member_gets_its_own_memory() {
    let policy = admitted(&guest_with_memory(3), &guests::limits());
    let mut memory = vec![0, 1, 2, 10, 11, 12, 255, 0, 9];
    for _ in 0..2 {
        memory = judge(&policy, 3, &memory).result.unwrap().memory;
    }
    assert_eq!(memory, [2, 3, 4, 12, 13, 14, 1, 2, 11]);
}

#[test]
fn the_largest_memory_fits_its_limits() {
    let limits = LimitSettings { state_bytes: 4_096, ..guests::limits() };
    let guest = Guest { before: String::new(), ..guest_with_memory(4_096) };
    let policy = admitted(&guest, &limits);
    let memory = vec![7; 20_000 * 4_096];
    let judgement = judge(&policy, 20_000, &memory).result.unwrap();
    assert!(judgement.memory == memory && judgement.standing.len() == 20_000);
}

#[test]
fn limits_scale_with_the_population_and_apply() {
    let generous = guests::limits();
    let policy = admitted(&guest_with_memory(200), &generous);
    let kind = |limits: LimitSettings, population: usize| {
        let run = judge(&policy.with_limits(limits), population, &vec![0; population * 200]);
        run.result.map(|_| ()).map_err(|fault| fault.kind)
    };

    // This policy uses about 4,000 units of fuel per member.
    let fuel = LimitSettings { fuel_base: 100_000, fuel_member: 6_000, ..generous };
    assert_eq!((kind(fuel, 10), kind(fuel, 5_000)), (Ok(()), Ok(())));
    let fuel = LimitSettings { fuel_member: 0, ..fuel };
    assert_eq!((kind(fuel, 10), kind(fuel, 5_000)), (Ok(()), Err(FaultKind::Fuel)));

    let memory = LimitSettings { memory_base_bytes: 1 << 20, memory_member_bytes: 0, ..generous };
    assert_eq!(kind(memory, 20_000), Ok(()));
    let small = LimitSettings { memory_base_bytes: 64 << 10, ..memory };
    assert_eq!(kind(small, 10), Err(FaultKind::Memory));

    let output = LimitSettings { output_base_bytes: 0, ..generous };
    assert_eq!((kind(output, 10), kind(output, 5_000)), (Ok(()), Ok(())));
}

#[test]
fn simultaneous_evaluations_wait_and_succeed() {
    let policy = admitted(&guest_with_memory(8), &guests::limits());
    let results: Vec<bool> = std::thread::scope(|scope| {
        let evaluate = || judge(&policy, 100, &[0; 800]).result.is_ok();
        let threads: Vec<_> = (0..16).map(|_| scope.spawn(move || (0..20).all(|_| evaluate()))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    assert_eq!(results, [true; 16]);
}
