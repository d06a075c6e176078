//! The sentences about the checks of services.

use std::fmt;

use api::action::ActionKind::*;
use api::action::{Action, Hint, Machine};
use api::hint;
use api::status::Alert;
use kernel::base::format::pluralize;
use kernel::model::checks::pool::PASS_ROUNDS;
use kernel::model::checks::{CheckMode, HostReason, Verdict};

use super::Wording;
use crate::checks::facts::{CheckProblem, OutcomeCounts, Reason};

/// The reasons for a void check that have nothing to do with the node's address.
const OWN_TROUBLES: [HostReason; 6] = [
    HostReason::Busy,
    HostReason::WrongClock,
    HostReason::Inconclusive,
    HostReason::TimeJumped,
    HostReason::NoAuthorities,
    HostReason::NoSecret,
];

impl Wording for CheckProblem {
    fn alert(&self) -> Alert {
        self.identity().0.alert(summary(self), advice(self))
    }
}

/// The end of a summary.
impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.text.is_empty() { Ok(()) } else { write!(f, "; commonest reason: {}", self.text) }
    }
}

fn summary(problem: &CheckProblem) -> String {
    match problem {
        CheckProblem::ChecksOff { listed, .. } => {
            format!("checks.mode is off, so nothing checks the {} from lists", pluralize(listed, "node", "nodes"))
        }
        CheckProblem::NoComponent(mode) => {
            let effect = if *mode == CheckMode::Enforce { "no node counts as up" } else { "nothing is checked" };
            format!("checks.mode is {mode}, but the slot `check` has no component, so {effect}")
        }
        CheckProblem::Ungraded { names, count, reason } => {
            let more = if *count > names.len() { format!(" and {} more", count - names.len()) } else { String::new() };
            format!("no super can judge the service of {}{more}{reason}", names.join(", "))
        }
        CheckProblem::ManyVoid { name, void, all, reason } => {
            format!("{void} of {all} checks by {name} do not count{reason}")
        }
        CheckProblem::Disagreement { name, failed, shared, reason, .. } => {
            format!("{failed} of {shared} services that pass at other supers fail at {name}{reason}")
        }
        CheckProblem::RefusedSuper { name } => format!("most mirrors refuse {name} the files that other supers get"),
        CheckProblem::ChangedFile(path) => format!("most mirrors lack or have replaced {path}"),
        CheckProblem::FurtherFiles(count) => {
            format!("most mirrors lack or have replaced {}", pluralize(count, "further file", "further files"))
        }
        CheckProblem::CommonCause { count, all, reason } => {
            format!(
                "{count} of {all} services fail without a strike, because most services changed in the same way{reason}"
            )
        }
        CheckProblem::Faults(count) => {
            format!("the check component fails on some replies; checks that did not count in the last round: {count}")
        }
        CheckProblem::EmptyPool(OutcomeCounts { passed, failed, unknown }) => {
            format!("the pool is empty; nodes in the last round: {passed} passed, {failed} failed, {unknown} unknown")
        }
        CheckProblem::OldPool(old) => format!("the pool is old, from round {}: {}", old.since_round, old.text),
    }
}

fn advice(problem: &CheckProblem) -> Hint {
    let stage = StageAndActivate.of(["check", "builtin:check-http"]);
    let try_on = |name: &str| hint![Action::from(CheckUrl).on_node(Machine::Super, name), " there tries a service"];
    match problem {
        CheckProblem::ChecksOff { has_component, .. } => {
            let first =
                if *has_component { Hint::default() } else { hint!["choose a check, as with ", stage, ", and "] };
            hint![first, "run ", SetSetting.of(["checks.mode", "observe"])]
        }
        CheckProblem::NoComponent(_) => {
            hint!["choose one, as with ", stage, ", or run ", SetSetting.of(["checks.mode", "off"])]
        }
        CheckProblem::Ungraded { reason, .. } => {
            let cure = if OWN_TROUBLES.iter().any(|own| own.code() == reason.verdict.reason) {
                hint!["the cause lies with the super that checked it: ", cure_of_super(reason.verdict)]
            } else {
                hint!["correct its address, or let a super reach it"]
            };
            hint!["such a node gets neither traffic nor strikes. ", Explain, " shows its checks; ", cure]
        }
        CheckProblem::ManyVoid { reason, .. } => hint![
            cure_of_super(reason.verdict),
            format!(
                ". The results of other supers still count. A node without any result does not pass, gets no strike, and \
                 leaves the pool after {PASS_ROUNDS} rounds if others work"
            )
        ],
        CheckProblem::Disagreement { is_by_address: true, .. } => hint![
            "the nodes connect to that super from other addresses, as with IPv4 and IPv6, and the pool lists those that \
             pass. Owners can serve at both, or set `follower.connect_from`. If they serve at both, check that super's firewall"
        ],
        CheckProblem::Disagreement { name, .. } => {
            hint!["check that super's clock, firewall, `checks.allow_ports` and `checks.secret_file`; ", try_on(name)]
        }
        CheckProblem::RefusedSuper { name } => hint![
            "check that super's `checks.secret_file`, and whether the mirrors or a proxy block its address; ",
            try_on(name)
        ],
        CheckProblem::ChangedFile(_) | CheckProblem::FurtherFiles(_) => hint![
            "the origin has probably changed. Remove each such path from `files` in the check's config, or correct its \
             hash, and activate that config with ",
            StagePolicy.of(["check"]),
            ". Until then, only the mirrors that lost the file before most others get strikes. They leave the pool, and so \
             do mirrors with other content while any mirror passes"
        ],
        CheckProblem::CommonCause { reason, .. } => hint![
            // Only a reply can show that an origin has stopped.
            if reason.verdict.is_by_component() {
                "check the origin of the services"
            } else {
                "check that the services run"
            },
            ", and the supers' clocks, network and certificate authorities. If the owners are at fault, run ",
            AcceptRounds
        ],
        CheckProblem::Faults(_) => {
            hint!["the supers' logs have the fault; correct the component, so that it judges every reply"]
        }
        CheckProblem::EmptyPool(_) => hint![Explain, " shows why a node is not in the pool"],
        CheckProblem::OldPool(_) => hint![
            "clients may be sent to stale or dead services. ",
            ShowPool,
            " marks the old entries, and ",
            Explain,
            " shows their checks"
        ],
    }
}

/// What helps a super whose checks end with this verdict.
fn cure_of_super(verdict: Verdict) -> Hint {
    match HostReason::from_code(verdict.reason) {
        Some(HostReason::AddressNotAllowed) => hint![
            "if the nodes are in a private network, add it to `checks.allow_networks` in that super's config, and reload it"
        ],
        Some(HostReason::NoRoute) => hint!["give that super a route to the nodes' addresses, also for IPv6"],
        Some(HostReason::Unresolved) => hint!["check that super's resolver, and the names of the approved endpoints"],
        Some(HostReason::Busy) => hint![
            "give that super more CPU time and open files, or run ",
            SetSetting,
            " for a longer round.interval_ms or a shorter checks.timeout_ms"
        ],
        Some(HostReason::WrongClock) => {
            hint![Action::from(ShowStatus).on(Machine::Super), " on that super shows which time is wrong"]
        }
        Some(HostReason::Inconclusive) => hint!["check the load of that super's uplink, and its clock"],
        Some(HostReason::TimeJumped) => {
            hint!["set the supers' clocks, or confirm the time as the alert `time_jumped` describes"]
        }
        Some(HostReason::NoAuthorities) => {
            hint!["install `ca-certificates` on that super, or correct its SSL_CERT_FILE"]
        }
        Some(HostReason::NoSecret) => hint![
            "set `checks.secret_file` on that super, and reload it; ",
            Action::from(Doctor).on(Machine::Super),
            " there tests the file"
        ],
        _ if verdict.is_by_component() => hint![
            "the replies permit no judgement: check that super's clock and the load of its uplink, and the clock of the \
             services' origin"
        ],
        _ => hint!["see the log of that super"],
    }
}
