//! `payout close`: shows what would be paid, asks, and closes the payout.

use api::view::{ClosePayoutBody, MembersAndPoints, PayoutAnswer, PayoutPreview};
use clap::Args;
use commands::client::{decode, is_outcome_unknown};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::values::reason;
use commands::text::{Columns, field, pluralize, sentence, time};
use http::Method;

use super::{ROUTE, payout_name, points_to_nodes, rows_text};

/// The rows that a preview shows, so that it fits a terminal together with the question.
const PREVIEW_ROWS: usize = 10;

/// Move all earned points into a payout, and store its rows permanently
///
/// Each node with a payout address gets a row with the points that it has earned until now. The command shows a preview
/// first. You cannot undo a payout, but you can safely repeat the command: a name is closed only once.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward payout close 2027-01 --dry-run
  pingward payout close 2027-01 --minimum 1000")]
pub struct Close {
    /// A name for the payout, such as 2027-01
    #[arg(value_parser = payout_name)]
    name: String,
    /// Nodes with fewer points keep them for a later payout
    #[arg(long, value_name = "POINTS", value_parser = clap::value_parser!(i64).range(0..))]
    minimum: Option<i64>,
    /// Reason for the change log
    #[arg(long, value_parser = reason)]
    reason: Option<String>,
    /// Only show the preview
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Close {
    pub async fn run(self) -> Result<(), Failure> {
        let (api, output) = (self.connection.operator_api()?, self.connection.output);
        let (name, reason) = (self.name.clone(), self.reason.clone().unwrap_or_default());
        let body = ClosePayoutBody { name, minimum: self.minimum, dry_run: true, reason, ..ClosePayoutBody::default() };
        let mut answer = api.send(Method::POST, ROUTE, &body).await?;
        if let Some(preview) = decode::<PayoutAnswer>(&answer)?.preview.filter(|_| !self.dry_run) {
            self.confirm.preview(output, &format!("{}\n", preview_text(&preview)))?;
            self.confirm.ask(&format!("Close the payout {}? This cannot be undone.", self.name))?;
            let closed = api.send(Method::POST, ROUTE, &ClosePayoutBody { dry_run: false, ..body }).await;
            answer = closed.map_err(|failure| {
                let hint = Some("repeat this command with the same name: no point is paid twice".into());
                if is_outcome_unknown(&failure) { Failure { hint, ..failure } } else { failure }
            })?;
        }
        output.show(&answer, |answer| answer_text(answer, self.minimum))
    }
}

fn preview_text(preview: &PayoutPreview) -> String {
    let mut columns = Columns::new(&["payout", "nodes", "points"]);
    let below_minimum = format!("not paid: less than {}", pluralize(&preview.minimum, "point", "points"));
    columns.row(["to be paid".into(), field(&preview.paid.members), field(&preview.paid.points)]);
    for (group, MembersAndPoints { members, points }) in [
        ("not paid: no address", preview.without_address),
        (below_minimum.as_str(), preview.below_minimum),
        ("not paid: expelled", preview.withheld),
    ] {
        if members > 0 {
            columns.row([group.into(), field(&members), field(&points)]);
        }
    }
    if preview.paid.members == 0 {
        let remark = "nobody would be paid, and the name would still be used up; owners set their addresses with \
                      `pingward owner payout-address`";
        return format!("{}\n{}", columns.text(""), sentence(remark, 0));
    }
    let more = preview.paid.members.saturating_sub(PREVIEW_ROWS as u64);
    let more = if more > 0 { format!("and {more} more, with at most as many points\n") } else { String::new() };
    format!("{}{more}\n{}", rows_text(preview.largest_rows.iter().take(PREVIEW_ROWS)), columns.text(""))
}

/// `minimum` is that of the command line.
fn answer_text(answer: &PayoutAnswer, minimum: Option<i64>) -> String {
    let Some(payout) = &answer.payout else {
        return format!("{}\nnothing was changed\n", answer.preview.as_ref().map(preview_text).unwrap_or_default());
    };
    let (name, paid) = (field(&payout.name), points_to_nodes(payout.points, payout.rows));
    let mut lines = if answer.repeated {
        vec![
            format!("the payout {name} was closed before, at {}: {paid}", time(payout.time_ms)),
            "no further points were moved; newer points need a payout with another name".into(),
        ]
    } else {
        vec![format!("closed the payout {name}: {paid}")]
    };
    if answer.repeated && minimum.is_some_and(|minimum| minimum != payout.minimum) {
        lines.push(format!("--minimum has no effect: the payout keeps its minimum of {}", payout.minimum));
    }
    lines.push(format!("next: pingward payout export {name}"));
    lines.iter().map(|line| sentence(line, 0)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::payout;
    use super::*;
    use crate::testing::{KEY, check};

    fn preview(paid: usize) -> PayoutPreview {
        let share = |members: usize, points: usize| json!({ "members": members, "points": points });
        let row = json!({ "node": KEY, "name": "home-1", "address": "account 7", "points": 20 });
        let preview = json!({ "name": "march", "minimum": 15, "paid": share(paid, 20 * paid), "withheld": share(0, 0),
            "without_address": share(3, 90), "below_minimum": share(1, 10), "largest_rows": vec![row; paid.min(20)] });
        decode(&preview).unwrap()
    }

    #[test]
    fn a_preview_says_who_is_not_paid_and_fits_a_terminal() {
        check(
            &preview_text(&preview(1)),
            "
node    points  address
home-1  20      account 7

payout                         nodes  points
to be paid                     1      20
not paid: no address           3      90
not paid: less than 15 points  1      10
",
        );
        let long = preview_text(&preview(500));
        assert!(long.contains("and 490 more") && long.lines().count() < 22, "{long}");
        assert!(preview_text(&preview(0)).contains("nobody would be paid"));
    }

    #[test]
    fn a_repeat_says_that_nothing_was_moved() {
        let text =
            |repeated, minimum| answer_text(&PayoutAnswer { repeated, payout: Some(payout()), preview: None }, minimum);
        assert_eq!(
            text(false, None),
            "closed the payout march: 30 points to 2 nodes\nnext: pingward payout export march\n"
        );
        check(
            &text(true, Some(50)),
            "
the payout march was closed before, at 1970-01-01 00:00:00Z: 30 points to 2 nodes
no further points were moved; newer points need a payout with another name
--minimum has no effect: the payout keeps its minimum of 1
next: pingward payout export march
",
        );
        assert!(!text(true, Some(1)).contains("--minimum"));
    }
}
