//! `compensate --policy`: gives back the points that a reward policy has taken.

use api::json::to_json;
use api::op;
use api::points::{Compensated, DeductionLine, Deductions};
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::text::{Columns, field, note, pluralize, short};
use kernel::base::limits::COMPENSATIONS;
use kernel::rules::points::compensate::content_key;
use kernel::{Compensation, Digest, IdPrefix, Points, RoundId};
use serde_json::json;

use super::request_body;
use crate::options::start::Start;
use crate::policies::find::find_policy;

pub struct Refund {
    pub policy: String,
    pub since: Option<Start>,
    pub reason: String,
    pub dry_run: bool,
    pub confirm: ConfirmOptions,
    pub connection: ConnectionOptions,
}

/// A name would mean the policy that was staged last, which is often the correction of the one that is meant.
pub fn digest_or_digits(text: &str) -> Result<String, &'static str> {
    let is_valid = text.parse::<Digest>().is_ok() || IdPrefix::parse(text).is_some();
    if is_valid {
        Ok(text.into())
    } else {
        Err("use the policy's digest from `pingward policy list`, or at least 8 digits of it")
    }
}

impl Refund {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        // The cluster may have dropped the policy, so a whole digest is not looked up.
        let policy = match self.policy.parse::<Digest>() {
            Ok(digest) => digest.to_string(),
            Err(_) => find_policy(&api, &self.policy).await?.1,
        };
        let first_round = match self.since {
            Some(start) => Some(start.first_round(&api).await?),
            None => None,
        };

        let mut found = read_deductions(&api, &policy, first_round).await?;
        if found.compensated_points > 0 && !found.lines.is_empty() {
            let points = pluralize(&found.compensated_points, "point that was", "points that were");
            self.confirm.preview(self.connection.output, &format!("leaving out {points} given back before\n"))?;
        }
        if self.dry_run {
            let answer = json!({ "points": total(&found.lines), "lines": to_json(&found.lines) });
            self.connection.output.print(&answer, |_| lines_text(&found.lines))?;
            return require_all_reached(&found);
        }

        // While a person thinks, another one may give the same points back, or the policy may take more.
        let mut confirmed = 0;
        while total(&found.lines) > confirmed {
            confirmed = total(&found.lines);
            self.confirm.ask(&format!("Give back {}? This cannot be undone.", amount_text(&found.lines)))?;
            if self.confirm.is_asking() {
                found = read_deductions(&api, &policy, first_round).await?;
            }
        }

        let paid = self.pay(&api, &policy, &found.lines).await?;
        self.connection.output.print(&to_json(&paid), |_| format!("gave back {}\n", amount_text(&found.lines)))?;
        require_all_reached(&found)
    }

    /// One compensation is one entry of the log, which limits its number of lines.
    async fn pay(&self, api: &ApiClient, policy: &str, lines: &[DeductionLine]) -> Result<Compensated, Failure> {
        let reason = format!("gives back the deductions of the policy {}", short(&policy.to_owned()));
        let mut paid = Compensated { lines: 0, points: 0 };
        for part in lines.chunks(COMPENSATIONS) {
            let payments = part.iter().map(|line| payment(line, &reason)).collect::<Result<Vec<_>, _>>()?;
            let key = content_key(&payments);

            let sent = api.send(op::Compensate, &request_body(payments, &self.reason, Some(key))).await;
            if sent.is_err() && paid.lines > 0 {
                note(&format!("note: {} points were given back; repeat the command for the rest", paid.points));
            }
            let answer: Compensated = decode(&sent?)?;
            paid.lines += answer.lines;
            paid.points += answer.points;
        }
        Ok(paid)
    }
}

/// The deductions of all periods together. Fails if there is nothing to give back, which may mean a wrong policy.
async fn read_deductions(api: &ApiClient, policy: &str, first_round: Option<u64>) -> Result<Deductions, Failure> {
    let mut all = read_period(api, policy, first_round).await?;
    while let Some(next) = all.next_round {
        let period = read_period(api, policy, Some(next)).await?;
        all.next_round = period.next_round;
        all.decided_rounds += period.decided_rounds;
        all.lines.extend(period.lines);
        all.compensated_points += period.compensated_points;
        all.removed_points += period.removed_points;
    }

    if !all.lines.is_empty() || all.removed_points > 0 {
        return Ok(all);
    }
    let other_policy = "`pingward rounds ROUND` shows the reward policy of a round";
    let (finding, hint) = match (all.decided_rounds, all.compensated_points) {
        (0, _) => ("has decided no pay", other_policy),
        (_, 0) => ("has taken no points", other_policy),
        (_, _) => (
            "has taken only points that were given back",
            "if no other policy needs a refund, `pingward policy accept reward` ends the alert",
        ),
    };
    let policy = short(&policy.to_owned());
    Err(Failure::new(
        format!("nothing was paid: from round {} on, the policy {policy} {finding}", all.first_round),
        hint,
    ))
}

async fn read_period(api: &ApiClient, policy: &str, first_round: Option<u64>) -> Result<Deductions, Failure> {
    let first_round = first_round.map(|round| format!("&first_round={round}")).unwrap_or_default();
    api.read(op::Deductions.with(&format!("policy={policy}{first_round}"))).await
}

fn payment(line: &DeductionLine, reason: &str) -> Result<Compensation, Failure> {
    let node = line.node.known().ok_or_else(|| Failure::plain("the super sent an invalid key"))?;
    Ok(Compensation { node, points: Points(line.points), round: RoundId(line.round), reason: reason.into() })
}

fn require_all_reached(found: &Deductions) -> Result<(), Failure> {
    if found.removed_points == 0 {
        return Ok(());
    }
    let points = pluralize(&found.removed_points, "point", "points");
    let message = format!("{points} cannot be given back, because the nodes that lost them were removed");
    Err(Failure::new(message, "`pingward changes` names the removed nodes; pay their owners in another way"))
}

fn total(lines: &[DeductionLine]) -> i64 {
    lines.iter().fold(0, |sum, line| sum.saturating_add(line.points))
}

fn amount_text(lines: &[DeductionLine]) -> String {
    format!("{} in {}", pluralize(&total(lines), "point", "points"), pluralize(&lines.len(), "line", "lines"))
}

fn lines_text(lines: &[DeductionLine]) -> String {
    let mut columns = Columns::new(&["name", "key", "points", "round"]);
    for DeductionLine { node, name, points, round } in lines {
        columns.row([field(name), short(node), field(points), field(round)]);
    }
    format!("{}would give back {}\n", columns.whole_text("no lines"), amount_text(lines))
}
