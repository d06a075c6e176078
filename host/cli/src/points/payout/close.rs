//! `payout close`: shows what would be paid, asks, and closes the payout.

use api::kinds::PayoutWarningCode;
use api::op;
use api::points::{ClosePayoutBody, MembersAndPoints, PayoutAnswer, PayoutPreview, PayoutRowView};
use api::problem::{Code, Problem};
use clap::{ArgGroup, Args};
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::AcceptOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::values::{reason, time_text};
use commands::points::earnings::local_zone;
use commands::text::{Columns, field, pairs, pluralize, sentence, time, write_note};
use kernel::model::points::PayoutError;
use kernel::model::points::amounts::MAX_DECIMALS;
use serde_json::Value;

use super::{
    PREVIEW_ROWS, first_rows_text, known_pairs, payout_name, points_to_nodes, repeatable, row_name, rows_text,
    terms_pairs, warnings_text,
};

/// How often a command that asks nobody starts again because its preview is outdated.
const RETRIES: usize = 4;
const MAX_ANSWER_BYTES: u64 = 1_024;
const ALL_ROWS: &str = "; --all-rows shows them";

/// Move earned points into a payout, and store its rows and price permanently
///
/// Each node with a payout address gets a row. The command shows a preview first, and closes nothing if a row changes
/// before you answer. You can safely repeat the command: a name is closed only once.
///
/// While points wait for an address, --budget is refused, because it would go to the other nodes alone. The error names
/// the --rate that covers all points.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("price").args(["rate", "budget"]).requires("decimals"), after_help = "Examples:
  pingward payout close 2027-01 --after none --until 2027-01 --rate 0.002 --decimals 2
  pingward payout close 2027-02 --after 2027-01 --minimum 1000 --dry-run")]
pub struct Close {
    /// A name for the payout, such as 2027-01
    #[arg(value_parser = payout_name)]
    name: String,
    /// The last payout in your own books, or `none`; a cluster that has lost it closes nothing. A terminal asks for it
    #[arg(long, value_name = "NAME", value_parser = payout_name)]
    after: Option<String>,
    /// Pay only what was earned through this month or day, such as 2027-01, or before a time such as
    /// 2027-01-31T12:00:00Z; the default is everything
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    until: Option<String>,
    /// The time zone of that month or day, such as Europe/Berlin or UTC; the default is this machine's
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true, requires = "until")]
    tz: Option<String>,
    /// The price of one point, such as 0.002; an address whose amount is rounded down to 0 keeps its points
    #[arg(long, value_name = "TOKENS")]
    rate: Option<String>,
    /// Instead of a rate: an amount that the paid points share, such as 5000; an address whose share is 0 keeps its points
    #[arg(long, value_name = "TOKENS")]
    budget: Option<String>,
    /// The decimals of the currency, which a price needs: 2 for euros, 6 for USDC, 18 for ether
    #[arg(long, value_name = "N", requires = "price", value_parser = clap::value_parser!(u8).range(..=i64::from(MAX_DECIMALS)))]
    decimals: Option<u8>,
    /// The nodes of an address with fewer points keep them for a later payout, unless one of them has left
    #[arg(long, value_name = "POINTS", value_parser = clap::value_parser!(i64).range(0..))]
    minimum: Option<i64>,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: Option<String>,
    /// Only show the preview
    #[arg(long)]
    dry_run: bool,
    /// Show every row and every changed address in the preview
    #[arg(long)]
    all_rows: bool,
    #[command(flatten)]
    accept: AcceptOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Close {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let mut retries = if self.accept.confirm().is_asking() { 0 } else { RETRIES };
        let answer = loop {
            match self.preview_and_close(&api).await {
                Err(failure) if failure.has_code(Code::Changed) && retries > 0 => retries -= 1,
                answer => break answer?,
            }
        };

        self.connection
            .output
            .show(&answer, |answer| answer_text(answer, self.limit(), &self.connection.as_typed()))?;

        // A dry run fails where the close would.
        decode::<PayoutAnswer>(&answer)?.preview.map_or(Ok(()), |preview| self.check_budget(&preview))
    }

    /// Gives the super's refusal of a budget, before anybody is asked to confirm it.
    fn check_budget(&self, preview: &PayoutPreview) -> Result<(), Failure> {
        let Some(rate) = preview.covering_rate.as_ref().filter(|_| !self.accept.accepts_concerns()) else {
            return Ok(());
        };
        let open_ms = preview.terms.until_ms.is_none().then_some(preview.time_ms);
        let problem = Problem::addresses_missing(preview.without_address.points, rate, open_ms);

        let failure = Failure::new(&problem.detail, problem.effective_hint().to_string()).with_code(problem.code);
        Err(problem.more.into_iter().fold(failure, |failure, (name, value)| failure.with(&name, value)))
    }

    /// The rows of each list in the preview.
    const fn limit(&self) -> usize {
        if self.all_rows { usize::MAX } else { PREVIEW_ROWS }
    }

    /// The time zone of the cut-off. A time has its own offset, and needs none.
    fn zone(&self) -> Result<Option<String>, Failure> {
        let is_date = self.until.as_deref().is_some_and(|until| api::text::parse_time(until.trim()).is_none());
        if is_date && self.tz.is_none() { local_zone().map(Some) } else { Ok(self.tz.clone()) }
    }

    /// Suggests no name, because the cluster's own answer would prove nothing.
    fn ask_for_last_payout(&self) -> Result<String, Failure> {
        let code = Code::AfterMissing;
        let missing = Failure::usage(PayoutError::AfterMissing.to_string(), code.hint().to_string()).with_code(code);
        if !self.accept.confirm().is_asking() {
            return Err(missing);
        }

        write_note("Which is the last payout in your own books? Type its name, or `none`: ");
        let line =
            config::input::read_line(&mut std::io::stdin().lock(), MAX_ANSWER_BYTES).map_err(anyhow::Error::new)?;
        match line.trim() {
            "" => Err(missing),
            name => Ok(name.into()),
        }
    }

    async fn preview_and_close(&self, api: &ApiClient) -> Result<Value, Failure> {
        let mut body = ClosePayoutBody {
            name: self.name.clone(),
            after: self.after.clone(),
            minimum: self.minimum,
            until: self.until.clone(),
            tz: self.zone()?,
            rate: self.rate.clone(),
            budget: self.budget.clone(),
            accept_warnings: false,
            decimals: self.decimals,
            preview_digest: None,
            dry_run: true,
            all_rows: self.all_rows,
            reason: self.reason.clone().unwrap_or_default(),
        };
        let mut answer = api.send(op::ClosePayout, &body).await?;
        // The question comes before the preview, which can name earlier payouts.
        if !self.dry_run && lacks_after(&decode(&answer)?) {
            body.after = Some(self.ask_for_last_payout()?);
            answer = api.send(op::ClosePayout, &body).await?;
        }
        let preview = decode::<PayoutAnswer>(&answer)?.preview;

        if preview.is_some()
            && self.tz.is_none()
            && let Some(zone) = &body.tz
        {
            let text = format!("the period ends at midnight in {zone}, this machine's time zone; --tz names another");
            self.accept.confirm().preview(self.connection.output, &sentence(&text, 0))?;
        }
        let preview = match preview {
            Some(preview) if !self.dry_run => preview,
            Some(_) | None => return Ok(answer),
        };

        self.accept
            .confirm()
            .preview(self.connection.output, &format!("{}\n", preview_text(&preview, self.limit())))?;
        self.check_budget(&preview)?;
        // An earlier release knows neither the rate nor this field.
        body.accept_warnings = preview.covering_rate.is_some();
        self.accept.confirm().ask(&format!("Close the payout {}? Its name and rows are permanent.", self.name))?;

        let body = ClosePayoutBody {
            dry_run: false,
            all_rows: false,
            preview_digest: preview.preview_digest.map(Into::into),
            ..body
        };
        api.send(op::ClosePayout, &body).await.map_err(|failure| {
            let hint = Some("repeat this command, and check its new preview".into());
            if failure.has_code(Code::Changed) { Failure { hint, ..failure } } else { repeatable(failure) }
        })
    }
}

fn lacks_after(answer: &PayoutAnswer) -> bool {
    let mut warnings = answer.preview.iter().flat_map(|preview| &preview.warnings);
    warnings.any(|warning| warning.code == PayoutWarningCode::NoAfter)
}

pub fn preview_text(preview: &PayoutPreview, limit: usize) -> String {
    let mut columns = Columns::new(&["payout", "nodes", "points"]);
    let worthless = if preview.terms.rate.is_some() || preview.terms.budget.is_some() { ", or worth 0" } else { "" };
    let below_minimum = format!("not paid: less than {}{worthless}", pluralize(&preview.minimum, "point", "points"));
    columns.row(["to be paid".into(), field(&preview.paid.members), field(&preview.paid.points)]);
    for (group, MembersAndPoints { members, points }) in [
        ("not paid: no address", preview.without_address),
        (below_minimum.as_str(), preview.below_minimum),
        ("not paid: expelled", preview.withheld),
        ("not paid: earned later", preview.later),
    ] {
        if members > 0 {
            columns.row([group.into(), field(&members), field(&points)]);
        }
    }

    let parts = [
        first_rows_text(&preview.largest_rows, preview.paid.members, limit, ALL_ROWS),
        changes_text(preview, limit),
        waiting_text(&preview.waiting_rows, limit),
        columns.text(""),
        known_pairs(terms_pairs(&preview.terms).into_iter().chain([("amount", preview.amount.clone())])),
    ];
    let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    format!("{}{}", parts.join("\n"), warnings_text(&preview.warnings))
}

fn waiting_text(rows: &[PayoutRowView], limit: usize) -> String {
    if rows.is_empty() {
        return String::new();
    }
    format!("not paid, because they have changed since the request\n{}", rows_text(rows.iter().take(limit)))
}

/// The rows whose address is not that of their node's last payment. Pairs, unlike a table, never cut an address.
fn changes_text(preview: &PayoutPreview, limit: usize) -> String {
    if preview.changed_addresses == 0 {
        return String::new();
    }

    let change = |row: &PayoutRowView| {
        let name = format!("{}, {}", row_name(row), pluralize(&row.points, "point", "points"));
        let Some(previous) = row.address_change.as_ref().and_then(|change| change.previous.clone()) else {
            return sentence(&format!("{name}: new, {}", row.address), 2);
        };
        sentence(&format!("{name}:"), 2) + &pairs(&[("  was", previous), ("  now", row.address.clone())])
    };

    let shown: Vec<String> = preview.changed_rows.iter().take(limit).map(change).collect();
    let more = preview.changed_addresses.saturating_sub(shown.len() as u64);
    let more = if more > 0 { format!("and {more} more{ALL_ROWS}\n") } else { String::new() };
    let nodes = pluralize(&preview.changed_addresses, "node", "nodes");
    format!("the address of {nodes} is changed or new since the last payment\n{}{more}", shown.concat())
}

/// `connection` has the options for the export, which needs an operator's rights to read the addresses.
fn answer_text(answer: &PayoutAnswer, limit: usize, connection: &str) -> String {
    let Some(payout) = &answer.payout else {
        let preview = answer.preview.as_ref().map(|preview| preview_text(preview, limit));
        return format!("{}\nnothing was changed\n", preview.unwrap_or_default());
    };

    let name = field(&payout.name);
    let paid = points_to_nodes(payout.points, payout.rows);
    let result = if answer.repeated {
        let returned =
            (payout.returned.members > 0).then(|| points_to_nodes(payout.returned.points, payout.returned.members));
        let facts = [("minimum", Some(field(&payout.minimum))), ("returned", returned)];
        [
            sentence(&format!("the payout {name} was closed before, at {}: {paid}", time(payout.time_ms)), 0),
            sentence("nothing was changed; newer points or other terms need another name", 0),
            known_pairs(terms_pairs(&payout.terms).into_iter().chain(facts)),
        ]
        .concat()
    } else {
        let MembersAndPoints { members, points } = payout.returned;
        let paid = points_to_nodes(payout.points - points, payout.rows - members);
        let waiting =
            format!("; {} changed since the request, and not paid", pluralize(&members, "row was", "rows were"));
        sentence(&format!("closed the payout {name}: {paid}{}", if members > 0 { &waiting } else { "" }), 0)
    };

    format!("{result}next: pingward payout export {name}{connection}\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::priced_payout;
    use super::*;
    use crate::testing::{KEY, check};

    fn preview(paid: usize) -> PayoutPreview {
        let share = |members: usize, points: usize| json!({ "members": members, "points": points });
        let row = json!({ "node": KEY, "name": "home-1", "address": "account 7", "points": 20, "returned": false });
        let preview = json!({ "name": "march", "minimum": 15, "paid": share(paid, 20 * paid), "withheld": share(0, 0),
            "without_address": share(3, 90), "below_minimum": share(1, 10), "largest_rows": vec![row; paid.min(20)],
            "later": share(0, 0), "waiting_rows": [], "changed_addresses": 0, "changed_rows": [], "warnings": [] });
        decode(&preview).unwrap()
    }

    #[test]
    fn a_preview_says_who_is_not_paid_and_fits_a_terminal() {
        check(
            &preview_text(&preview(1), PREVIEW_ROWS),
            "
node    points  address
home-1  20      account 7

payout                         nodes  points
to be paid                     1      20
not paid: no address           3      90
not paid: less than 15 points  1      10
",
        );

        let long = preview_text(&preview(500), PREVIEW_ROWS);
        assert!(long.contains("and 490 more") && long.lines().count() < 22, "{long}");
        assert!(!preview_text(&preview(20), usize::MAX).contains("more"));
    }

    #[test]
    fn a_preview_shows_changed_addresses_terms_and_warnings() {
        let row = |name: &str, previous: Option<&str>| {
            json!({ "node": KEY, "name": name, "address": "account 7", "points": 20, "amount": "5",
                "returned": false, "address_change": { "previous": previous } })
        };
        let rows: Vec<PayoutRowView> = decode(&json!([row("home-1", Some("account 1")), row("solo", None)])).unwrap();
        let preview = PayoutPreview {
            terms: priced_payout().terms,
            amount: Some("15".into()),
            later: MembersAndPoints { members: 2, points: 8 },
            largest_rows: rows.clone(),
            changed_addresses: 3,
            changed_rows: rows,
            warnings: decode(&json!([{ "code": "similar_name", "text": "The name looks like another." }])).unwrap(),
            ..preview(3)
        };

        check(
            &preview_text(&preview, PREVIEW_ROWS),
            "
node    points  amount  address    note
home-1  20      5       account 7  changed
solo    20      5       account 7  new
and 1 more, with at most as many points; --all-rows shows them

the address of 3 nodes is changed or new since the last payment
home-1, 20 points:
  was  account 1
  now  account 7
solo, 20 points: new, account 7
and 1 more; --all-rows shows them

payout                                     nodes  points
to be paid                                 3      60
not paid: no address                       3      90
not paid: less than 15 points, or worth 0  1      10
not paid: earned later                     2      8

earned before  1970-01-01 00:00:00Z
price          0.25 a point
decimals       2
amount         15

warning: The name looks like another.
",
        );
    }

    #[test]
    fn a_repeat_says_that_nothing_was_moved_and_shows_the_first_terms() {
        let text = |repeated| {
            answer_text(&PayoutAnswer { repeated, payout: Some(priced_payout()), preview: None }, 1, " --config a")
        };
        let closed = "closed the payout march: 20 points to 1 node; 1 row was changed since the request, and not paid";
        assert_eq!(text(false), format!("{closed}\nnext: pingward payout export march --config a\n"));
        let repeat = text(true);
        assert!(["nothing was changed", "0.25 a point", "minimum"].iter().all(|it| repeat.contains(it)), "{repeat}");
    }
}
