//! A fire drill: each test gives a real cluster one ordinary fault, and asks every super that answers.
//!
//! 1. Is its verdict on records true?
//! 2. Does it name the cause, and the machine?
//! 3. Does it say nothing false, and advise no removal first?
//! 4. Does it agree with the other supers?
//! 5. Does the first command of its hint lead to the cause, and does everything resolve after the cure?

mod causes;
mod lab;
mod nodes;
mod web;

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use api::status::{ClusterAlert, ClusterAlerts, GroupStatus};
use cluster::kit::{
    Site, TIMEOUT, in_own_network, run_ok, seal_record, try_get, try_until, wait_for_rounds, wait_until_paid_again,
};

use lab::{Lab, Role};

/// A cause, and what a person needs to be told.
struct Cause {
    inject: fn(&mut Lab),
    /// The verdict on records begins with this.
    records: &'static str,
    /// The machine that the alert must name, or on which it is raised; `None` for a fault of the whole cluster.
    machine: Option<Role>,
    /// The alert's code, and words of its summary.
    alert: (&'static str, &'static str),
    /// The codes of further alerts that are true.
    also: &'static [&'static str],
    /// Where a person runs the first command of the hint, and what it must show. `None` if the hint needs no command.
    clue: Option<(Role, &'static str)>,
    cure: fn(&mut Lab),
}

macro_rules! drills {
    ($($test:ident: $cause:ident,)+) => {$(
        #[test]
        fn $test() {
            crate::drill::drill(&crate::drill::causes::$cause);
        }
    )+};
}

drills! {
    a_link_between_supers_is_cut: CUT_LINK,
    nodes_cannot_reach_a_super: FIREWALL,
    the_port_of_the_leader_is_closed: CLOSED_PORT,
    the_disks_of_two_validators_are_full: FULL_VALIDATORS,
    the_webhook_is_dead: DEAD_HOOK,
    a_super_is_removed_while_it_is_down: REMOVED_SUPER,
    validators_cannot_reach_one_of_them: WALLED_VALIDATOR,
}

mod long {
    drills! {
        the_leader_is_killed: KILLED_LEADER,
        a_super_is_frozen: FROZEN_SUPER,
        a_clock_is_wrong: WRONG_CLOCK,
        the_disk_of_a_super_is_full: FULL_SUPER,
        a_config_has_a_typo: TYPO,
        a_validator_is_killed: KILLED_VALIDATOR,
        the_reward_policy_exceeds_a_guardrail: GUARDRAIL,
        the_quorum_is_lost_and_a_validator_is_removed: LOST_QUORUM,
        nodes_cannot_reach_the_leader: CUT_OFF_LEADER,
        mirrors_refuse_a_super: REFUSED_SUPER,
        a_super_cannot_call_the_others: MUTE_SUPER,
        a_validator_is_cloned: CLONED_VALIDATOR,
        the_state_of_the_leader_is_moved_away: MOVED_STATE,
        the_records_of_a_validator_are_deleted: DELETED_RECORDS,
        all_records_and_segments_of_a_validator_are_deleted: EMPTIED_VALIDATOR,
    }
}

/// The alert about a policy that pays nobody. It reports a recent fault, so it outlasts the cure by minutes.
const LINGERING: &str = "policy_failing";

fn drill(cause: &Cause) {
    in_own_network(lab::NETWORK, || {
        let mut lab = Lab::start();
        (cause.inject)(&mut lab);

        eventually(|| grade(&lab, cause));
        if cause.records == "ok" {
            seal_record(lab.site(Role::Validator), "during the fault");
        }
        if cause.alert.0 != LINGERING {
            wait_until_paid_again(&lab.site(Role::Witness).api, "f-1");
        }

        // The hook's last word must still be the alert, after the time in which a false recovery would show.
        wait_for_rounds(&lab.site(Role::Witness).api, 10);
        let alert = eventually(|| grade(&lab, cause));
        if let Some((role, shown)) = cause.clue {
            let output = lab.run_on(role, first_command(&alert).unwrap());
            assert!(output.contains(&lab.fill(shown)), "{alert:?} leads to:\n{output}");
        }

        (cause.cure)(&mut lab);
        eventually(|| is_resolved(&lab, cause.alert.0 == LINGERING));
        seal_record(lab.site(Role::Validator), "after the cure");
        wait_until_paid_again(&lab.site(Role::Witness).api, "f-1");
    });
}

/// Repeats a check until it passes, and fails with its last complaint.
#[track_caller]
fn eventually<T>(check: impl Fn() -> Result<T>) -> T {
    let mut last = check();
    let _timeout = try_until(TIMEOUT, "the drill", || {
        if last.is_err() {
            last = check();
        }
        Ok(last.is_ok())
    });
    last.unwrap()
}

/// A super's verdict on records, and the alerts of all supers.
fn view_of(site: &Site) -> Result<(String, ClusterAlerts)> {
    let status = try_get(&site.api, "/v1/status").with_context(|| format!("{} does not answer", site.name))?;
    let group: GroupStatus = serde_json::from_value(status)?;
    Ok((group.records, group.cluster_alerts))
}

/// Asks the first four questions. Returns the alert that names the cause.
fn grade(lab: &Lab, cause: &Cause) -> Result<ClusterAlert> {
    let views = lab.asked().map(view_of).collect::<Result<Vec<_>>>()?;
    let (records, all) = &views[0];
    ensure!(views.iter().all(|view| *view == views[0]), "the supers disagree: {views:#?}");
    ensure!(records.starts_with(cause.records), "the verdict is `{records}`");

    let (code, words) = cause.alert;
    let names_machine = |alert: &&ClusterAlert| match cause.machine.map(|role| &lab.site(role).name) {
        Some(name) => alert.summary.contains(name) || alert.supers.contains(name),
        None => true,
    };
    let mut named = all.alerts.iter().filter(|alert| alert.code == code && alert.summary.contains(&lab.fill(words)));
    let named = named.find(names_machine).with_context(|| format!("no alert names the cause: {all:#?}"))?;

    for alert in &all.alerts {
        let is_true = alert.code == code && names_machine(&alert) || cause.also.contains(&&*alert.code);
        ensure!(is_true, "this is false: {alert:#?}");
        ensure!(first_command(alert).is_none_or(|command| !command.contains("remove")), "this removes: {alert:#?}");
    }
    for site in lab.asked() {
        let text =
            run_ok(Path::new("/"), &["status", "--api", &site.api]).split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(text.contains(&lab.fill(words)), "`status` on {} lacks the cause: {text}", site.name);
    }

    if let Some(open) = lab.web.open_alerts() {
        ensure!(open.iter().any(|text| text.contains(&lab.fill(words))), "the hook's open alerts are {open:#?}");
    }
    Ok(named.clone())
}

fn first_command(alert: &ClusterAlert) -> Option<&str> {
    alert.hint.split('`').find_map(|text| text.strip_prefix("pingward "))
}

fn is_resolved(lab: &Lab, may_linger: bool) -> Result<()> {
    for site in lab.asked() {
        let (records, all) = view_of(site)?;
        let is_quiet = all.alerts.iter().all(|alert| may_linger && alert.code == LINGERING) && all.unheard.is_empty();
        ensure!(records == "ok" && is_quiet, "{} still says `{records}`, and {all:#?}", site.name);
    }

    let mut open = lab.web.open_alerts().context("the hook is dead")?;
    open.retain(|text| !may_linger || !text.contains("reward policy"));
    ensure!(open.is_empty(), "the hook got no end of {open:#?}");
    Ok(())
}
