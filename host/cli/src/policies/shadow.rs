//! `policy shadow`: runs a staged policy without effect, and shows how its decisions differ.

use api::change::EffectiveFrom;
use api::op;
use api::policies::{ShadowBody, ShadowOf, ShadowView};
use clap::Args;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::values::{reason, require_round_slot, slot};
use commands::text::{Columns, field, pluralize, sentences, short};
use kernel::model::policies::Slot;

use super::activate::handover_text;
use super::find::find_policy;
use super::status::policies_of_slot;

/// Number of nodes in the table of differences. More would push the totals off the screen.
const SHOWN_NODES: usize = 20;

/// Run a staged policy beside the active one, without effect, and compare their decisions
///
/// With a digest, the shadow starts in the next round, with its own points and standings. With a slot, this command
/// shows how the shadow's decisions have differed so far.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy shadow 8a88e3dd --reason \"before we activate it\"
  pingward policy shadow ban
  pingward policy shadow ban --end")]
pub struct ShadowPolicy {
    /// A staged policy's digest, at least 8 digits of it, or a name, which means the one staged last; or a slot
    #[arg(value_name = "DIGEST|SLOT")]
    what: String,
    /// End the slot's shadow
    #[arg(long)]
    end: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "by hand")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ShadowPolicy {
    pub async fn run(self) -> Result<(), Failure> {
        let named_slot = slot(&self.what);
        if let Ok(slot) = named_slot {
            require_round_slot(slot)?;
        }

        let api = self.connection.operator_api()?;
        match (named_slot, self.end) {
            (Ok(slot), true) => {
                let body = ShadowBody { digest: None, reason: self.reason };
                let message = |_: &EffectiveFrom| format!("the {slot} slot has no shadow policy any more");
                self.connection.send_change(&api, op::SetShadow(slot), &body, message).await
            }
            (Ok(slot), false) => {
                let answer = api.get(op::Shadow(slot)).await?;
                self.connection.output.show(&answer, |answer: &ShadowOf| shadow_text(slot, answer.shadow.as_ref()))
            }
            (Err(_), true) => Err(Failure::usage(
                "--end takes a slot",
                "`pingward policy shadow ban --end` ends the shadow of that slot",
            )),
            (Err(_), false) => {
                let (slot, digest) = find_policy(&api, &self.what).await?;
                require_round_slot(slot)?;
                let policies = api.read(op::Policies).await?;
                let policy =
                    policies_of_slot(&policies, slot).into_iter().find(|policy| policy.digest.as_str() == digest);

                let body = ShadowBody { digest: Some(digest.clone().into()), reason: self.reason };
                let message = |answer: &EffectiveFrom| {
                    let from = field(&answer.round);
                    format!(
                        "{digest} runs beside the active {slot} policy from round {from} on, without effect{}\n\
                         `pingward policy shadow {slot}` shows where its decisions differ",
                        handover_text(policy.and_then(|policy| policy.handover.as_ref()))
                    )
                };
                self.connection.send_change(&api, op::SetShadow(slot), &body, message).await
            }
        }
    }
}

pub fn shadow_text(slot: Slot, shadow: Option<&ShadowView>) -> String {
    let Some(shadow) = shadow else {
        return format!("the {slot} slot has no shadow policy; start one with `pingward policy shadow DIGEST`\n");
    };

    let mut columns = Columns::new(&["", "points", "warned", "suspended", "banned", "paused", "clamped", "faults"]);
    for (name, sums) in [("active", &shadow.active), ("shadow", &shadow.shadow)] {
        let counts = [sums.warned, sums.suspended, sums.banned, sums.held, sums.clamped, sums.faults];
        columns.row([name.into(), field(&sums.points)].into_iter().chain(counts.iter().map(field)));
    }

    let first = shadow.first_difference.map(|round| format!(", first in round {round}")).unwrap_or_default();
    let mut text = format!(
        "{} ({} to {}): {} with different decisions{first}\n{}",
        pluralize(&shadow.rounds, "round", "rounds"),
        shadow.since_round + 1,
        field(&shadow.round),
        field(&shadow.rounds_otherwise),
        columns.text("")
    );

    if let Some(fault) = &shadow.fault {
        let round = field(&fault.round);
        let kind = field(&fault.kind);
        let message = field(&fault.message);
        text.push_str(&format!("last fault of the shadow, in round {round}: {kind}: {message}\n"));
    }
    if let Some(stop) = &shadow.stopped {
        text.push_str(&format!("the comparison ends with round {}: {}\n", stop.round, field(&stop.message)));
    }
    if shadow.late {
        text.push_str("the first rounds of the shadow are missing: this super's history does not go back that far\n");
    }
    if shadow.waits {
        text.push_str("the shadow waits for a policy that is not compiled on this super; see its log\n");
    }

    text + &members_text(shadow)
}

/// The nodes for which the shadow decides differently.
fn members_text(shadow: &ShadowView) -> String {
    let members = shadow.members.get(..SHOWN_NODES).unwrap_or(&shadow.members);
    if members.is_empty() {
        return "no node would get other points or another standing\n".into();
    }

    let mut columns = Columns::new(&[
        "node",
        "name",
        "since round",
        "standing",
        "shadow standing",
        "points",
        "shadow points",
        "reason",
    ]);
    for member in members {
        // The last reason says little about a node that has recovered. If only points differ, there is no other.
        let worst = member.worst.as_ref().map(|worst| worst.text(["by the active policy", "by the shadow"]));
        columns.row([
            short(&member.node),
            field(&member.name),
            field(&member.first_difference),
            field(&member.standing),
            field(&member.shadow_standing),
            field(&member.points),
            field(&member.shadow_points) + if member.unseen_rounds > 0 { " + unknown" } else { "" },
            field(&worst.or_else(|| member.shadow_reason.clone())),
        ]);
    }
    let mut text = columns.text("");

    for member in members {
        let unseen = member.unseen_rounds;
        if unseen > 0 {
            text.push_str(&sentences(&format!(
                "{} {} was banned and so not pinged in {unseen} of these rounds: its shadow points are unknown\n",
                short(&member.node),
                field(&member.name),
            )));
        }
    }

    let all = shadow.members_otherwise;
    if all > members.len() as u64 {
        let listed = shadow.members.len();
        let hint = if listed > members.len() { format!("; --json lists {listed} nodes") } else { String::new() };
        text.push_str(&format!("and {} more{hint}\n", all - members.len() as u64));
    }
    text
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_shadows_differences_are_shown() {
        let sums = |points: i64, banned: u64| json!({ "points": points, "warned": 1, "suspended": 0, "banned": banned, "held": 0, "clamped": 0, "faults": 0 });
        let mut shadow = json!({
            "policy": "sha256:aa", "suspect_rounds": 0, "recent": [],
            "since_round": 9, "round": 12, "rounds": 3, "rounds_otherwise": 1, "first_difference": 11, "members_otherwise": 2,
            "active": sums(90, 0), "shadow": sums(60, 1), "fault": null, "returned": null, "late": false, "waits": false,
            "members": [{ "node": "8a88e3dd7409", "name": "follower-1", "first_difference": 11, "standing": "warned",
                "shadow_standing": "banned", "points": 20, "shadow_points": 0, "shadow_reason": "too many misses",
                "unseen_rounds": 0 }],
        });
        assert_eq!(
            shadow_text(Slot::Ban, Some(&decode(&shadow).unwrap())),
            "3 rounds (10 to 12): 1 with different decisions, first in round 11\n\
             \x20       points  warned  suspended  banned  paused  clamped  faults\n\
             active  90      1       0          0       0       0        0\n\
             shadow  60      1       0          1       0       0        0\n\
             node      name        since round  standing  shadow standing  points  shadow points  reason\n\
             8a88e3dd  follower-1  11           warned    banned           20      0              too many misses\n\
             and 1 more\n"
        );

        let mut same = shadow.clone();
        (same["rounds_otherwise"], same["first_difference"]) = (json!(0), json!(null));
        assert!(shadow_text(Slot::Ban, Some(&decode(&same).unwrap())).contains(": 0 with different decisions\n"));

        let mut long = shadow.clone();
        long["members"] = vec![shadow["members"][0].clone(); 800].into();
        long["members_otherwise"] = json!(900);
        let text = shadow_text(Slot::Ban, Some(&decode(&long).unwrap()));
        assert_eq!(text.lines().count(), SHOWN_NODES + 6);
        assert!(text.ends_with("and 880 more; --json lists 800 nodes\n"), "{text}");

        let mut recovered = shadow.clone();
        recovered["members"][0]["worst"] =
            json!({ "standing": "banned", "side": "candidate", "round": 11, "reason": "why" });
        let text = shadow_text(Slot::Ban, Some(&decode(&recovered).unwrap()));
        assert!(text.contains("  banned by the shadow in round 11: why\n"), "{text}");

        shadow["members"][0]["unseen_rounds"] = json!(40);
        let text = shadow_text(Slot::Ban, Some(&decode(&shadow).unwrap()));
        assert!(text.contains("8a88e3dd follower-1 was banned and so not pinged in 40 of these rounds"), "{text}");

        shadow["stopped"] = json!({ "round": 12, "reason": "time_limit", "message": "the time is over" });
        let text = shadow_text(Slot::Ban, Some(&decode(&shadow).unwrap()));
        assert!(text.contains("\nthe comparison ends with round 12: the time is over\n"), "{text}");

        shadow["members"] = json!([]);
        shadow["waits"] = json!(true);
        let text = shadow_text(Slot::Ban, Some(&decode(&shadow).unwrap()));
        assert!(
            text.contains("the shadow waits for")
                && text.ends_with("no node would get other points or another standing\n"),
            "{text}"
        );

        assert!(shadow_text(Slot::Ban, None).starts_with("the ban slot has no shadow policy"));
    }
}
