//! A policy built with the SDK that misbehaves as configured (`tests/support/misbehave`). Tests the panic hook, function names
//! in traps, and memory in a real component.

use guests::{engine, judge};
use kernel::model::policies::{FaultKind, LimitSettings, Slot};
use policy::{Admitted, Findings, admit};

const MISBEHAVE: &[u8] = include_bytes!("../../../../../tests/support/misbehave/misbehave.wasm");

fn admitted(act: &str, always: bool) -> Result<Admitted, Findings> {
    let config = format!(r#"{{"act":"{act}","always":{always},"memory":1}}"#);
    admit(engine(), Slot::Ban, MISBEHAVE, &config, &guests::limits())
}

#[test]
fn every_configured_failure_causes_its_fault() {
    for (act, kind, words) in [
        ("panic", FaultKind::Trap, ["the rule fell over member 3", "src/lib.rs"]),
        (
            "index",
            FaultKind::Trap,
            [
                "index out of bounds: the len is 0 but the index is 15 ",
                "panicked at tests/support/misbehave/src/lib.rs:",
            ],
        ),
        ("refuse", FaultKind::Refused, ["it does not want to", ""]),
        ("loop", FaultKind::Fuel, ["it used up its", "misbehave::Misbehave"]),
        ("grow", FaultKind::Memory, ["bytes of memory; the limit is", "misbehave::"]),
        ("recurse", FaultKind::Stack, ["512 KiB of stack", "recurse"]),
        ("log", FaultKind::Log, ["more than 65536 bytes to `log`", "judge"]),
    ] {
        assert!(admitted(act, false).is_ok(), "{act} must only happen in live rounds");
        let findings = admitted(act, true).unwrap_err();
        let text = findings.to_string();
        assert!(text.starts_with(&format!("self-test: with a population of 15: {}: ", kind.name())), "{act}: {text}");
        for words in words {
            assert!(text.contains(words), "{act}: {text}\nlacks: {words}");
        }
    }
}

#[test]
fn policy_that_bans_all_members_is_admitted() {
    let admitted = admitted("ban", true).unwrap();
    let judgement = judge(&admitted.policy, r#"{"act":"ban","always":true,"memory":1}"#).unwrap();
    assert_eq!((judgement.standing, judgement.until, judgement.memory), (vec![3; 15], vec![1_000; 15], vec![1; 15]));
}

#[test]
fn slow_policy_within_its_fuel_hits_the_timeout() {
    let admitted = admitted("slow", true).unwrap();
    let config = r#"{"act":"slow","always":true,"memory":1}"#;
    judge(&admitted.policy, config).unwrap();
    let with_short_timeout = admitted.policy.with_limits(LimitSettings { deadline_ms: 1, ..guests::limits() });
    let fault = judge(&with_short_timeout, config).unwrap_err();
    assert_eq!(fault.kind, FaultKind::Deadline, "{fault}");

    // A validator has no time limit.
    let limits = policy::Purpose::Signing.limits(LimitSettings { deadline_ms: 1, ..guests::limits() });
    judge(&admitted.policy.with_limits(limits), config).unwrap();
}

#[test]
fn unknown_act_is_rejected_with_the_valid_ones() {
    let text = admitted("hide", false).unwrap_err().to_string();
    assert!(
        text.starts_with("config: the policy rejects its config: `act` is `hide`; it may be one of nothing, ban"),
        "{text}"
    );
}
