//! What the owner of a node can do, by the cause of its standing.
//!
//! Invariants: every standing but `good` has advice, and no advice names a request that the cluster would refuse.

use api::text::format_utc;
use api::view::CauseKind;
use api::view::explanation::{Advice, Explanation};
use kernel::Standing;
use kernel::round::Presence;
use kernel::settlement::grounds::Grounds;

use super::sentences::{enumerate, label};
use super::{Background, checks};

/// Number of other bans that are named.
const NAMED_BANS: usize = 5;

/// What the supers saw of a member in a round that counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Observation {
    Up,
    Down(CauseKind),
}

impl Observation {
    /// `None` if the member had no fair chance.
    pub fn of(grounds: &Grounds) -> Option<Self> {
        CauseKind::of(grounds).map(Self::Down).or((grounds.presence == Presence::Up).then_some(Self::Up))
    }
}

fn step(cause: &'static str, text: impl Into<String>, command: Option<&str>) -> Advice {
    let command = command.map(|command| format!("pingward {command} --config node.toml"));
    Advice { cause: cause.into(), text: text.into(), command, link: None, round: None }
}

fn linked(advice: Advice, page: &str) -> Advice {
    Advice { link: Some(format!("#/{page}")), ..advice }
}

pub(super) fn all(explanation: &Explanation, background: &Background) -> Vec<Advice> {
    let now = &explanation.now;
    // With an owner key, the node's own key cannot sign for its points.
    let signer = if now.owner.is_some() { " --owner-key FILE" } else { "" };
    let mut all = Vec::new();
    if now.retired {
        all.push(step("retired", "Disable the node's service, and keep its key. A new node needs a new key.", None));
    } else if now.expelled.is_some() {
        let text = "Stop the node, unless an admin admits its key again, and claim its points.";
        let claim = format!("claim --amount all{signer}");
        all.push(step("expelled", text, background.has_points.then_some(claim.as_str())));
    } else {
        all.extend(cause(explanation, background));
        let repair_service = repair(CauseKind::FailedCheck);
        if checks::has_failed(explanation) && all.iter().all(|advice| advice.cause != repair_service.cause) {
            all.push(repair_service);
        }
        all.extend(way_back(explanation, background));
    }
    all.extend(objections(explanation, background.standing));
    all.extend(history(explanation));
    if background.lacks_payout_address && !now.retired && now.expelled.is_none() {
        let text = "This network makes payouts, and the node has no address for them. Payouts leave its points out.";
        all.push(step("payout_address", text, Some(&format!("owner payout-address ADDRESS{signer}"))));
    }
    all
}

/// The advice for the cause of a bad standing, or of a miss that may lead to one.
fn cause(explanation: &Explanation, background: &Background) -> Option<Advice> {
    let (now, standing) = (&explanation.now, background.standing);
    let is_bad = !matches!(standing, Standing::Good | Standing::Probation);
    let incident = explanation.last_incident.as_ref().filter(|incident| incident.standing == now.standing);
    let is_in_maintenance = now.maintenance.as_ref().is_some_and(|window| window.is_active());
    Some(match (background.latest, background.at_cause) {
        _ if background.is_outdated => {
            step("outdated", "The cluster does not accept the node's protocol version. Update it.", Some("doctor"))
        }
        _ if incident.is_some_and(|incident| incident.by_operator) && now.until_ms.is_some() => {
            step("operator", "An operator made this decision, so no repair ends it. An operator can lift it.", None)
        }
        _ if now.refused.is_some() => {
            step("refused", "Keep the node running, and ask the operator to raise the limit or to add a super.", None)
        }
        _ if now.out && standing != Standing::Banned => {
            step("left", "The node earns nothing until it connects again. Run it, unless it runs already.", Some("run"))
        }
        (Some(Observation::Down(_)), _) if is_in_maintenance => {
            let text =
                "The node must be up when the window ends. If you end the window early, you keep the unused time.";
            linked(step("maintenance", text, Some("maintenance end")), "maintenance")
        }
        (Some(Observation::Down(fault)), _) | (None, Some(Observation::Down(fault))) => repair(fault),
        (_, Some(Observation::Up)) if incident.is_some_and(|incident| !incident.by_operator) => {
            let text = "The node was up, so the ban policy had another reason. Compare it with the network's rules.";
            linked(step("policy", text, None), "policies")
        }
        _ if !is_bad || standing == Standing::Banned => return None,
        (Some(Observation::Up), _) => {
            step("recovering", "The node is up again. Keep it running until its standing is good.", None)
        }
        (None, _) => step("recovering", "Keep the node running, and check that it reaches the supers.", Some("doctor")),
    })
}

fn repair(fault: CauseKind) -> Advice {
    step(fault.name(), fault.cure(), Some("doctor"))
}

/// How a member gets from a ban or a probation back to good standing.
fn way_back(explanation: &Explanation, background: &Background) -> Option<Advice> {
    Some(match background.standing {
        Standing::Banned if explanation.now.until_ms.is_some() || !background.is_missing_despite_ban => {
            step("banned", "Keep the node running: it connects when the ban ends, and returns on probation.", None)
        }
        Standing::Banned => {
            step("banned", "Nothing keeps the node out any more. Run it, unless it runs already.", Some("run"))
        }
        Standing::Probation => {
            step("probation", "Keep the node running. On probation, the ban policy may be stricter.", None)
        }
        Standing::Good | Standing::Warned | Standing::Suspended => return None,
    })
}

fn objections(explanation: &Explanation, standing: Standing) -> Vec<Advice> {
    let (now, mut all) = (&explanation.now, Vec::new());
    if let Some(status) = &now.objection {
        let pause = now.may_object_ms.map(|ms| format!(" The next one is possible from {}.", format_utc(ms)));
        let text = format!("The last objection is {status}.{}", pause.unwrap_or_default());
        let command = format!("objections {}", label(None, &explanation.node));
        all.push(linked(step("objection", text, Some(&command)), "objections"));
    }
    let is_excluded = standing == Standing::Suspended || standing == Standing::Banned && now.until_ms.is_some();
    if is_excluded && now.may_object && now.expelled.is_none() {
        let text = "To object to the decision, say what happened. An operator then answers.";
        all.push(step("object", text, Some("object --reason TEXT")));
    }
    all
}

/// The other rounds that have evidence.
fn history(explanation: &Explanation) -> Vec<Advice> {
    let see = |cause, text: String, round: u64| {
        let command = format!("explain {} --round {round}", label(None, &explanation.node));
        Advice { round: Some(round), ..step(cause, text, Some(&command)) }
    };
    let mut all = Vec::new();
    let incident = explanation.last_incident.as_ref().map(|incident| incident.round);
    let is_named = |round: &u64| *round == explanation.round || explanation.ban_rounds.contains(round);
    if let Some(round) = incident.filter(|round| !is_named(round)) {
        all.push(see("incident", format!("Round {round} shows what led to the last incident."), round));
    }
    let bans = explanation.ban_rounds.iter().rev().filter(|round| **round != explanation.round);
    if let Some(latest) = bans.clone().next() {
        let rounds = enumerate(bans.take(NAMED_BANS).map(|round| format!("round {round}")));
        all.push(see("earlier_ban", format!("The node was banned in {rounds}."), *latest));
    }
    all
}
