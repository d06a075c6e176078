use api::kinds::ConcernKind;
use api::policies::{COMPONENT_KEY, PolicyConcern, PolicyVerdict, PolicyView, RemovedView, ReplicaView};
use api::typed::Typed;
use kernel::model::policies::Slot;
use kernel::rules::policies::IncomingMemory;

use super::*;
use crate::approvals::policy::tests::approvals;

fn whole_text(answer: &StagedView) -> String {
    staged_text(answer) + &next_steps(answer, "")
}

pub fn node(key: &str, name: Option<&str>, state: &'static str, why: Option<&str>) -> ReplicaView {
    ReplicaView {
        node: key.into(),
        name: name.map(Into::into),
        state: Typed::read(state.into()),
        why: why.map(Into::into),
    }
}

pub fn policy(digest: &str, state: &'static str) -> PolicyView {
    let replicas = vec![
        node("8a88e3dd00", Some("super-1"), "ready", None),
        node("9b99e3dd00", None, "failed", Some("compile: no memory")),
    ];
    let name = Some("strict".into());
    let version = Some("0.2.0".into());
    PolicyView {
        digest: digest.into(),
        name,
        version,
        state: Typed::read(state.into()),
        replicas,
        ..PolicyView::default()
    }
}

#[test]
fn staging_offers_one_next_step() {
    for slot in ["reward", "ban", "signing", "check"] {
        let text = whole_text(&StagedView { slot: Typed::read(slot.into()), ..StagedView::default() });
        assert_eq!(text.matches("pingward ").count(), 1, "{text}");
        assert!(text.contains("next: pingward policy activate"), "{text}");
    }
}

#[test]
fn a_difference_is_shown_with_its_short_text() {
    let short_text = Some("(component): first 1 → second 1".into());
    let difference = Difference { text: "with hashes".into(), short_text, ..Difference::default() };
    assert_eq!(changes_text(&[difference]), "compared with the active policy:\n  (component): first 1 → second 1\n");
}

#[test]
fn only_a_policy_with_memory_mentions_it() {
    assert!(!whole_text(&StagedView::default()).contains("memory"));
    let handover = Some(HandoverView { summary: Some("its memory starts empty".into()), ..HandoverView::default() });
    let with_memory =
        StagedView { incoming_memory: Some(IncomingMemory::Empty.into()), handover, ..StagedView::default() };
    assert!(whole_text(&with_memory).contains("if it is activated now, its memory starts empty"));
}

#[test]
fn staging_shows_which_candidate_was_removed() {
    let mut answer = StagedView { slot: Slot::Ban.into(), ..StagedView::default() };
    assert!(!staged_text(&answer).contains("removed"));
    answer.removed = Some(RemovedView { digest: "sha256:bbbbbbbb22".into(), name: Some("mild".into()) });
    let text = staged_text(&answer);
    assert!(text.contains("removed: mild (sha256:bbbbbbbb22), the oldest candidate; a slot has at most 4\n"), "{text}");
}

#[test]
fn staging_tells_concerns_from_warnings() {
    let concerns =
        vec![PolicyConcern::new(ConcernKind::Faults, "it fails"), PolicyConcern::new(ConcernKind::Other, "a fee")];
    let answer = StagedView { slot: Slot::Ban.into(), verdict: PolicyVerdict { concerns }, ..StagedView::default() };
    assert!(staged_text(&answer).contains("\nconcern: it fails\nwarning: a fee\n"));
}

#[test]
fn a_dry_run_says_if_the_active_policy_has_decided_few_rounds() {
    let sums = serde_json::json!({ "points": 0, "warned": 0, "suspended": 0, "banned": 0, "held": 0, "clamped": 0, "faults": 0 });
    let says_few = |rounds: u64, is_period_given| {
        let differences = serde_json::json!({
            "policy": "sha256:aa", "since_round": 0, "round": rounds, "rounds": rounds, "suspect_rounds": 0,
            "rounds_otherwise": 0, "members_otherwise": 0, "active": sums, "shadow": sums, "late": false, "waits": false,
            "members": [], "recent": [],
        });
        differences_text(Slot::Ban, Some(&decode(&differences).unwrap()), is_period_given).contains("few rounds")
    };

    assert_eq!([says_few(FEW_ROUNDS - 1, false), says_few(FEW_ROUNDS, false), says_few(1, true)], [true, false, false]);
    assert!(differences_text(Slot::Ban, None, false).contains("no past rounds of the active policy"));
}

#[test]
fn staging_names_the_approvers_and_their_command() {
    let text = |approvals| {
        whole_text(&StagedView {
            slot: Slot::Ban.into(),
            digest: "sha256:bb".into(),
            approvals,
            ..StagedView::default()
        })
    };
    let command = "approvers run: pingward policy approve ban sha256:bb --key FILE\n";
    assert!(text(approvals(1)).contains("by alice; missing: bob, carol\n") && text(approvals(1)).contains(command));
    assert!(text(approvals(2)).contains("approved by alice, bob\n") && !text(approvals(2)).contains(command));
    assert!(!text(None).contains("approv"));
}

#[test]
fn the_options_of_an_activation_need_activate() {
    let command = Stage::augment_args(clap::Command::new("stage"));
    let accepts =
        |options: &str| command.clone().try_get_matches_from(format!("stage ban {options}").split(' ')).is_ok();
    for option in ["--in 7d", "--round 9", "--emergency", "--reason tuning"] {
        assert!(accepts(&format!("--activate {option}")), "{option}");
        assert!(!accepts(option) && !accepts(&format!("--dry-run {option}")), "{option}");
    }
    assert!(accepts("--activate") && accepts("--dry-run") && !accepts("--activate --dry-run"));
}

#[test]
fn an_activation_is_followed_by_the_changes_without_the_digest_or_obsolete_keys() {
    let diff = vec![
        Difference { key: COMPONENT_KEY.into(), text: "(component): a → b".into(), ..Difference::default() },
        Difference { text: "json: false → none".into(), obsolete: true, ..Difference::default() },
        Difference { text: "ban: 40 → default".into(), ..Difference::default() },
        Difference { text: "warn: none → 1".into(), new: Value::from(1), ..Difference::default() },
    ];
    let text = activated_text(&StagedView { digest: "sha256:bb".into(), diff, ..StagedView::default() });
    assert_eq!(text, "compared with the active policy:\n  (component): a → b\n  ban: 40 → default\n  warn: none → 1\n");
}
