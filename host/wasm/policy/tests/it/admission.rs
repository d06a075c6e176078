use guests::{BAN_STRIKES, REWARD_FLAT, SIGN_BASIC, WIT, admit_ban, engine, judge, logging_guest, valid_guest};
use kernel::Digest;
use kernel::model::policies::{LimitSettings, Policy as _, Slot, WasiAnswers};
use policy::{CHECKS, Environment, Findings, Purpose, admit, inspect, prepare};
use test_support::seeds;

/// Asserts that this check rejects the component with exactly one finding, which contains all `words`.
#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, Findings>, check: &str, words: &[&str]) {
    let findings = result.expect_err("it was admitted");
    assert_eq!(findings.0.len(), 1, "{findings}");
    let finding = &findings.0[0];
    assert!(CHECKS.contains(&finding.check), "{}", finding.check);
    assert_eq!(finding.check, check, "{finding}");
    for word in words {
        assert!(finding.to_string().contains(word), "{finding}\nlacks: {word}");
    }
}

#[test]
fn default_policies_are_admitted() {
    let limits = guests::limits();
    for (slot, bytes, name) in [
        (Slot::Reward, REWARD_FLAT, "reward-flat"),
        (Slot::Ban, BAN_STRIKES, "ban-strikes"),
        (Slot::Signing, SIGN_BASIC, "sign-basic"),
    ] {
        let admitted = admit(engine(), slot, bytes, "{}", &limits).unwrap();
        assert_eq!(admitted.description.name, name);
        assert_eq!(admitted.component, Digest::of(bytes));
        assert_eq!(admitted.digest, Digest::of_policy(Digest::of(bytes), Digest::of(b"{}")));
        assert!(bytes.len() < 100 << 10, "{name} has {} bytes", bytes.len());
    }
}

#[test]
fn admitted_policy_is_prepared_again_with_lowered_limits() {
    let limits = guests::limits();
    for (slot, bytes) in [(Slot::Reward, REWARD_FLAT), (Slot::Ban, BAN_STRIKES), (Slot::Signing, SIGN_BASIC)] {
        let before = admit(engine(), slot, bytes, "{}", &limits).unwrap().description;
        let lowered = LimitSettings { state_bytes: 0, fuel_base: 1, memory_base_bytes: 1, ..limits };
        assert!(admit(engine(), slot, bytes, "{}", &lowered).is_err());
        let again = prepare(engine(), slot, bytes, "{}", Purpose::Live, Environment::unstaged(lowered)).unwrap();
        assert_eq!(*again.description(), before);
    }

    let other = prepare(engine(), Slot::Ban, REWARD_FLAT, "{}", Purpose::Live, Environment::unstaged(limits));
    assert_rejected(other, "world", &["reward-policy"]);
}

#[test]
fn digest_depends_on_the_config() {
    let limits = guests::limits();
    let digest = |config| admit(engine(), Slot::Ban, BAN_STRIKES, config, &limits).unwrap().digest;
    assert_ne!(digest(r#"{"ban":5}"#), digest(r#"{"ban":6}"#));
    assert_eq!(digest(r#"{"ban":5}"#), digest(r#"{"ban":5}"#));
}

#[test]
fn config_error_contains_the_policys_message() {
    let admit = |config| admit(engine(), Slot::Ban, BAN_STRIKES, config, &guests::limits());
    assert_rejected(
        admit(r#"{"wran":1}"#),
        "config",
        &["unknown key `wran`; did you mean `warn`?", "which is {\"wran\":1}"],
    );
    assert_rejected(admit(r#"{"warn":9}"#), "config", &["`warn` (9) is above `suspend` (3)"]);
    assert_rejected(admit(&format!("{{\"a\":\"{}\"}}", "x".repeat(65_536))), "config", &["the limit is 65536"]);
}

#[test]
fn other_files_are_identified() {
    assert_rejected(admit_ban(b""), "size", &["the file is empty"]);
    assert_rejected(admit_ban(&vec![0; (32 << 20) + 1]), "size", &["33554433 bytes", "the limit is 33554432"]);
    assert_rejected(
        admit_ban(b"fn main() {}\x1b[31m"),
        "component",
        &["not a WebAssembly file", r"`fn main() {}\u001b[31`"],
    );
    assert_rejected(
        admit_ban(&valid_guest().module()),
        "component",
        &["a core module, not a component", "pingward policy build"],
    );
    assert_rejected(
        admit_ban(&BAN_STRIKES[..BAN_STRIKES.len() / 2]),
        "decode",
        &["does not decode", "copy the file again"],
    );
}

#[test]
fn flipped_bytes_never_crash_the_host() {
    // Each copy of a real policy takes seconds to compile.
    let small = valid_guest().build();
    let component = seeds(small.as_slice(), BAN_STRIKES, BAN_STRIKES);
    for at in (8..component.len()).step_by(component.len() / 24) {
        let mut bytes = component.to_vec();
        bytes[at] ^= 0x55;
        // A flipped byte in a name or a string gives another valid policy.
        if let Err(findings) = admit_ban(&bytes) {
            assert!(!findings.0.is_empty());
        }
    }
    assert!(admit_ban(BAN_STRIKES).is_ok());
}

#[test]
fn component_of_another_world_is_rejected() {
    assert_rejected(admit_ban(REWARD_FLAT), "world", &["world `reward-policy`", "load it into the slot `reward`"]);
    let nothing = wat::parse_str("(component)").unwrap();
    assert_rejected(admit_ban(&nothing), "world", &["does not export `pingward:policy/ban`", "ban-policy"]);
}

#[test]
fn an_import_of_wasi_is_admitted_and_the_wall_clock_was_a_fault_that_names_it() {
    let mut guest = valid_guest();
    guest.imports = "import wasi:clocks/wall-clock@0.2.6;";
    guest.head = r#"(import "wasi:clocks/wall-clock@0.2.6" "now" (func $now (param i32)))"#.into();
    guest.admit().unwrap();

    guest.before = "(call $now (i32.const 256))".into();
    assert!(guest.admit().unwrap().description.answers_clock);
    let earlier = WasiAnswers::Runtime;
    assert_rejected(
        policy::admit_for_cluster(engine(), Slot::Ban, &guest.build(), "{}", &guests::limits(), earlier),
        "self-test",
        &["trap: it called `wasi:clocks/wall-clock@0.2.6#now`", "no wall clock"],
    );
}

#[test]
fn other_imports_are_rejected_by_name() {
    let mut guest = valid_guest();
    guest.imports = "import secret: func() -> u32;";
    guest.head = r#"(import "$root" "secret" (func $secret (result i32)))"#.into();
    assert_rejected(guest.admit(), "imports", &["`secret`", "`pingward:policy/log` and WASI, and nothing else"]);

    assert!(logging_guest().admit().is_ok());
}

#[test]
fn other_major_version_is_rejected_and_other_minor_version_admitted() {
    let mut guest = valid_guest();
    guest.version = "2.0.0";
    guest.wit = WIT.replace("policy@1.0.0", "policy@2.0.0");
    assert_rejected(guest.admit(), "version", &["version 2.0.0", "runs 1.0.x"]);

    let mut guest = valid_guest();
    guest.version = "1.7.0";
    guest.wit = WIT.replace("policy@1.0.0", "policy@1.7.0");
    let admitted = guest.admit().unwrap();
    assert_eq!(judge(&admitted.policy, "{}").unwrap().standing, [0; 15]);
}

#[test]
fn mismatched_types_are_rejected_at_start() {
    let mut guest = valid_guest();
    guest.wit = WIT.replace("memory-bytes: u32,", "memory-bytes: u32, colour: u32,");
    assert_rejected(
        guest.admit(),
        "start",
        &["expected record of 6 fields, found 7 fields", "types must match exactly"],
    );
}

#[test]
fn excessive_initial_resources_are_rejected() {
    let mut guest = valid_guest();
    guest.pages = 1_025;
    assert_rejected(guest.admit(), "resources", &["67174400 bytes of memory", "the limit is 67108864"]);

    let mut guest = valid_guest();
    guest.more = "(table 10001 funcref)".into();
    assert_rejected(guest.admit(), "resources", &["10001", "10000"]);

    let mut guest = valid_guest();
    guest.more = "(table 1 funcref)".repeat(17);
    assert_rejected(guest.admit(), "resources", &["17", "16"]);

    assert_rejected(admit_ban(&with_instances(&valid_guest().build(), 70)), "resources", &["instances", "64"]);
}

/// Appends an empty module, and `instances` instances of it.
fn with_instances(component: &[u8], instances: u8) -> Vec<u8> {
    let modules = wasmparser::Parser::new(0).parse_all(component);
    let modules = modules.filter(|part| matches!(part, Ok(wasmparser::Payload::ModuleSection { .. }))).count() as u8;

    let mut bytes = component.to_vec();
    bytes.extend([1, 8]);
    bytes.extend(b"\0asm\x01\0\0\0");
    bytes.extend([2, 0x80 | (1 + 3 * u16::from(instances)) as u8 & 0x7f, ((1 + 3 * u16::from(instances)) >> 7) as u8]);
    bytes.push(instances);
    for _ in 0..instances {
        bytes.extend([0, modules, 0]);
    }
    bytes
}

#[test]
fn invalid_descriptions_are_rejected() {
    let describe = |body: &str| {
        let mut guest = valid_guest();
        guest.describe = body.into();
        guest.admit()
    };
    let set = |offset: u32, value: u32| format!("(i32.store offset={offset} (local.get $out) (i32.const {value}))");

    assert_rejected(describe(&set(8, 0)), "description", &["`name` is empty"]);
    assert_rejected(describe(&set(8, 65)), "description", &["`name`", "64 printable characters"]);
    assert_rejected(describe(&set(16, 2)), "description", &[r"`version` is `1\u0000`", "32 printable characters"]);
    assert_rejected(describe(&set(20, 1)), "description", &["`memory-schema` is empty"]);
    let schema = set(24, 48) + &set(28, 1);
    assert_rejected(describe(&(set(20, 257) + &schema)), "description", &["`memory-bytes` is 257; the limit is 256"]);

    // A list with one string, which has the address and length of the name.
    let list = |at: u32| {
        format!(
            "(i32.store (i32.const 256) (i32.const 16)) (i32.store (i32.const 260) (i32.const 5)) {}{}",
            set(at, 256),
            set(at + 4, 1)
        )
    };
    assert_rejected(describe(&list(40)), "description", &["extra column `guest`", "observer.N.rtt-us"]);
    assert_eq!(describe(&list(32)).unwrap().description.reasons, ["guest"]);
    assert_rejected(
        describe(&(list(32) + &set(260, 201).replace("(local.get $out)", "(i32.const 0)"))),
        "description",
        &["reason 1"],
    );

    // `describe` returns an error.
    let refusal = "(i32.store8 (local.get $out) (i32.const 1)) (call $list (i32.add (local.get $out) (i32.const 4)) (i32.const 64) (i32.const 12))";
    assert_rejected(describe(refusal), "config", &["the policy rejects its config: no such luck"]);
}

#[test]
fn inspect_shows_components_that_admission_would_reject() {
    let limits = guests::limits();
    let inspection = inspect(engine(), BAN_STRIKES, "{}", &limits).unwrap();
    assert_eq!((inspection.slot, inspection.world().as_deref()), (Some(Slot::Ban), Some("ban-policy")));
    assert_eq!((inspection.wit_version.as_deref(), inspection.wit_versions), (Some("1.0.0"), "1.0.x"));
    assert_eq!((inspection.name.as_deref(), inspection.version.as_deref()), (Some("ban-strikes"), Some("0.2.0")));
    assert!(inspection.description.unwrap().starts_with("Misses in a row"));
    assert_eq!(inspection.imports, ["pingward:policy/log@1.0.0#write"]);
    assert_eq!(
        (inspection.size, inspection.digest, inspection.revision),
        (BAN_STRIKES.len(), Digest::of(BAN_STRIKES), None)
    );
    assert_eq!(inspection.describe_result.unwrap().reasons.len(), 12);

    let inspection = inspect(engine(), BAN_STRIKES, "[]", &limits).unwrap();
    assert!(inspection.describe_result.unwrap_err().to_string().contains("no JSON object"));

    let mut guest = valid_guest();
    guest.imports = "import wasi:clocks/wall-clock@0.2.6;";
    guest.head = r#"(import "wasi:clocks/wall-clock@0.2.6" "now" (func $now (param i32)))"#.into();
    let inspection = inspect(engine(), &guest.build(), "{}", &limits).unwrap();
    assert_eq!(inspection.imports, ["wasi:clocks/wall-clock@0.2.6#now"]);
    assert!(inspection.describe_result.is_ok());
    assert!(inspect(engine(), b"", "{}", &limits).is_err());
}
