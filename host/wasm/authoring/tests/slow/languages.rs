//! Policies in C and JavaScript return the same results as in Rust, over random rounds with memory.

use std::sync::OnceLock;

use authoring::{BuildError, BuildOptions, Language, build, project};
use guests::random_replies::compare_with_native;
use guests::random_rounds::{admitted, check_ban_policy, check_reward_policy, rounds};
use kernel::model::policies::{Description, Policy as _, Slot};
use kernel::model::records::{Review, ReviewedRecord};
use policy::Admitted;
use proptest::prelude::*;

const COSMOS_WINDOW: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/cosmos-window.wasm");
const RIPE_ATLAS: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/ripe-atlas.wasm");
const COSMOS_WINDOW_C: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/cosmos-window-c.wasm");
const RIPE_ATLAS_JS: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/ripe-atlas-js.wasm");

/// The policy in JavaScript, admitted with each of two configs. All tests share it, because compiling the interpreter
/// takes seconds.
fn ripe_atlas_js() -> &'static [(&'static str, Admitted)] {
    static ADMITTED: OnceLock<Vec<(&str, Admitted)>> = OnceLock::new();
    ADMITTED.get_or_init(|| {
        let configs = ["{}", r#"{"anchor_class":2,"anchor_factor":4,"credits_per_minute":600,"post_secs":0}"#];
        configs.map(|config| (config, admitted(Slot::Reward, RIPE_ATLAS_JS, config))).into()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    fn cosmos_window_in_c_matches_rust(
        rounds in rounds(),
        window in 1..30_u16,
        min_signed_bp in 0..=10_000_u16,
        jail_secs in 0..60_u8,
    ) {
        let config = format!(r#"{{"jail_secs":{jail_secs},"min_signed_bp":{min_signed_bp},"window":{window}}}"#);
        for config in [&config, "{}"] {
            let component = admitted(Slot::Ban, COSMOS_WINDOW_C, config);
            check_ban_policy::<cosmos_window::Window>(&component, config, &rounds)?;
        }
    }

    #[test]
    fn ripe_atlas_in_javascript_matches_rust(rounds in rounds()) {
        for (config, component) in ripe_atlas_js() {
            check_reward_policy::<ripe_atlas::Credits>(component, config, &rounds)?;
        }
    }
}

#[test]
fn descriptions_match_except_for_the_name() {
    let renamed = |description: &Description, name: &str| Description { name: name.into(), ..description.clone() };
    let hub = r#"{"jail_secs":600,"min_signed_bp":500,"window":10000}"#;
    for config in ["{}", hub] {
        let rust = admitted(Slot::Ban, COSMOS_WINDOW, config);
        let c = admitted(Slot::Ban, COSMOS_WINDOW_C, config);
        assert_eq!(c.description, renamed(&rust.description, "cosmos-window-c"));
    }

    for (config, js) in ripe_atlas_js() {
        let rust = admitted(Slot::Reward, RIPE_ATLAS, config);
        assert_eq!(js.description, renamed(&rust.description, "ripe-atlas-js"));
    }
}

#[test]
fn invalid_configs_are_rejected_with_the_same_message() {
    let refusal = |slot: Slot, component: &[u8], config: &str| {
        let limits = guests::limits();
        policy::admit(guests::engine(), slot, component, config, &limits).unwrap_err().to_string()
    };

    for config in [
        r#"{"window":0}"#,
        r#"{"window":-1}"#,
        r#"{"window":1.5}"#,
        r#"{"window":18446744073709551616}"#,
        r#"{"window":"9"}"#,
        r#"{"window":null}"#,
        r#"{"window":true}"#,
        r#"{"window":[1,{"a":"\u00fc\ud83d\ude00"}]}"#,
        r#"{"window":{}}"#,
    ] {
        let message = refusal(Slot::Ban, COSMOS_WINDOW_C, config);
        assert!(message.contains("`window` is"), "{message}");
        assert_eq!(message, refusal(Slot::Ban, COSMOS_WINDOW, config), "{config}");
    }

    let message = refusal(Slot::Ban, COSMOS_WINDOW_C, r#"{"windw":9}"#);
    assert!(message.contains("unknown key `windw`; it knows `window`, `min_signed_bp`, `jail_secs`"), "{message}");
    let message = refusal(Slot::Reward, RIPE_ATLAS_JS, r#"{"credits_per_minute":7}"#);
    assert_eq!(message, refusal(Slot::Reward, RIPE_ATLAS, r#"{"credits_per_minute":7}"#));
}

fn template_in_c(slot: Slot) -> Option<Admitted> {
    build_template_in_c(slot).map(|component| admitted(slot, &component, "{}"))
}

/// `None` if clang is not installed.
fn build_template_in_c(slot: Slot) -> Option<Vec<u8>> {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("rule");
    project(&dir, "rule", slot, Language::C).unwrap();
    match build(&dir, &BuildOptions::default()) {
        Ok(built) => Some(built.bytes),
        Err(error @ BuildError::NoTool { .. }) => {
            test_support::skip(&format!("the template in C was not compared with the one in Rust: {error}"));
            None
        }
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn templates_in_c_match_rust() {
    let (Some(ban), Some(reward)) = (template_in_c(Slot::Ban), template_in_c(Slot::Reward)) else { return };
    proptest!(ProptestConfig::with_cases(12), |(rounds in rounds())| {
        check_ban_policy::<my_ban_rule::Rule>(&ban, "{}", &rounds)?;
        check_reward_policy::<my_reward_rule::Rule>(&reward, "{}", &rounds)?;
    });
}

#[test]
fn signing_template_in_c_validates_utf8_as_in_rust() {
    let Some(signing) = template_in_c(Slot::Signing) else { return };
    let (context, sample) = kernel::model::records::review::sample();

    // First and last bytes of each UTF-8 sequence class, and their neighbours.
    let firsts =
        [0x00, 0x41, 0x7f, 0x80, 0xbf, 0xc1, 0xc2, 0xdf, 0xe0, 0xe1, 0xec, 0xed, 0xee, 0xef, 0xf0, 0xf1, 0xf4, 0xf5];
    let seconds = [0x00_u8, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0];
    let mut bodies = vec![Vec::new(), b"more than eight".to_vec()];
    for first in firsts {
        for second in seconds {
            bodies.extend([
                vec![first],
                vec![first, second],
                vec![first, second, 0x80],
                vec![first, second, 0xbf, 0x80],
            ]);
        }
    }

    for bodies in bodies.chunks(100) {
        let records: Vec<_> = bodies.iter().map(|body| ReviewedRecord { body, ..sample[0] }).collect();
        for config in ["{}", r#"{"limit":3}"#] {
            let review = Review { config, context, records: &records };
            let codes = signing.policy.review(&review).result.unwrap();
            assert_eq!(codes, native::review::<my_signing_rule::Rule>(&review).unwrap(), "{bodies:02x?}");
        }
    }
}

#[test]
fn check_template_in_c_matches_rust() {
    let Some(component) = build_template_in_c(Slot::Check) else { return };
    for config in ["{}", r#"{"path":"/health","text":"ö1"}"#] {
        compare_with_native::<my_check::Rule>(&component, config);
    }
}
