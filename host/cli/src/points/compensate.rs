//! The command `compensate`: pays the lines of a file or gives deductions back, or shows what it would pay.

mod deductions;
pub mod file;
mod table;

use std::path::PathBuf;

use api::json::to_json;
use api::op;
use api::points::{CompensateBody, CompensateLine, Compensated, CompensationDryRun, DryRunLine};
use api::problem::Code;
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::resolve::Lookup;
use commands::options::values::reason;
use commands::text::sentences;
use commands::text::{Columns, NONE, field, pluralize, short};
use kernel::base::limits::APPROVAL_RECEIVERS;
use kernel::rules::points::compensate::content_key;
use kernel::{Compensation, Points, RoundId};
use serde_json::{Value, json};

use self::deductions::Refund;
use crate::members::list_file::names;
use crate::options::start::{Start, start};
use file::Line;

const PAID_BEFORE: &str = "paid before";
/// `--again` pays all lines of a file, also those that an earlier run of the same file has paid.
const AGAIN_ADVICE: &str =
    "`--dry-run` marks such lines. To pay one again, put it into a file of its own, and add `--again`";

/// Pay nodes from the treasury, to compensate for wrong decisions
///
/// FILE has one line per node: a table with the columns `node,points,round,reason`, as spreadsheet programs export it, or
/// TOML tables [[line]] with these four keys. `round` is the round of the wrong decision. A header may have the columns
/// in another order, and further columns, which are ignored. All lines are paid, or none.
///
/// No later file pays a node for the same round, unless you add --again. A line that was paid before is left out, so you can
/// add lines to a file and repeat the command. A line with other points than were paid is refused.
///
/// With --policy instead of a file, the command gives back the points that this reward policy has taken. It leaves out
/// what was given back before, and exits with 1 if nothing is left.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward compensate lost.csv --dry-run
  pingward compensate --policy 8a88e3dd --from 2h --reason \"the check was wrong\"

Example of a CSV file:
  node,points,round,reason
  follower-1,30,120,banned by mistake
  8a88e3dd,10,121,\"our network, not theirs\"

Example of a TOML file:
  [[line]]
  node = \"follower-1\"
  points = 30
  round = 120
  reason = \"banned by mistake\"")]
pub struct Compensate {
    /// The file: TOML if its name ends in .toml, otherwise CSV
    #[arg(value_name = "FILE|-", required_unless_present = "policy")]
    file: Option<PathBuf>,
    /// Give back the deductions of this reward policy: its digest, or at least 8 digits of it
    #[arg(long, value_name = "DIGEST", value_parser = deductions::digest_or_digits, conflicts_with_all = ["file", "again"])]
    policy: Option<String>,
    /// Only the deductions from this round or time on, or those of the last minutes, hours or days, such as 2h
    #[arg(long = "from", value_name = "ROUND|DURATION|TIME", value_parser = start, conflicts_with = "file")]
    since: Option<Start>,
    /// Reason for the change log, which anybody can read; each line also has its own reason
    #[arg(long, value_parser = reason, default_value = "compensation")]
    reason: String,
    /// Pay all lines, also those that were paid before; use a file that has only the lines to repeat
    #[arg(long)]
    again: bool,
    /// Pay nothing: show what would be paid, and which lines would be refused; a refusal exits with 1
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Compensate {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { file, policy, since, reason, again, dry_run, confirm, connection } = self;
        match (file, policy) {
            (Some(file), _) => FilePayment { file, reason, again, dry_run, confirm, connection }.run().await,
            (None, Some(policy)) => {
                Box::pin(Refund { policy, since, reason, dry_run, confirm, connection }.run()).await
            }
            (None, None) => unreachable!("clap requires a file or a policy"),
        }
    }
}

/// The options for paying the lines of a file.
struct FilePayment {
    file: PathBuf,
    reason: String,
    again: bool,
    dry_run: bool,
    confirm: ConfirmOptions,
    connection: ConnectionOptions,
}

impl FilePayment {
    async fn run(self) -> Result<(), Failure> {
        let file::Payments { lines, ignored_columns } = file::read(&self.file)?;
        if !ignored_columns.is_empty() {
            let note = format!("note: these columns are ignored: {}\n", names(&ignored_columns));
            self.confirm.preview(self.connection.output, &note)?;
        }

        let api = self.connection.operator_api()?;
        let nodes = Lookup::of(&api, lines.iter().map(|line| line.node.clone()).collect()).await?;
        if self.dry_run {
            return self.show(&api, &nodes, &lines).await;
        }

        let mut payments = Vec::with_capacity(lines.len());
        for line in &lines {
            payments.push(payment(&api, &nodes, line).await.map_err(|failure| failure.at(self.location(line)))?);
        }

        let repeated = if self.again {
            self.show_repeated_lines(&api, &lines, &payments).await?
        } else {
            payments = self.without_paid_lines(&api, payments).await?;
            String::new()
        };

        let points: i128 = payments.iter().map(|payment| i128::from(payment.points.0)).sum();
        let points = pluralize(&points, "point", "points");
        let count = pluralize(&payments.len(), "line", "lines");
        self.confirm.ask(&format!("Pay {points} in {count}{repeated}? This cannot be undone."))?;

        let answer = api.send(op::Compensate, &self.body(payments)).await.map_err(Self::with_payment_hint)?;
        self.connection.output.show(&answer, |paid: &Compensated| {
            let points = pluralize(&paid.points, "point", "points");
            sentences(&format!("paid {points} in {}", pluralize(&paid.lines, "line", "lines")))
        })
    }

    /// A compensation that the cluster refuses as a whole stays as it is, because fewer lines would have another key.
    async fn without_paid_lines(&self, api: &ApiClient, all: Vec<Compensation>) -> Result<Vec<Compensation>, Failure> {
        let preview = self.preview(api, &all, Some(content_key(&all))).await?;
        let paid = preview.lines.iter().filter(|line| line.paid_before).count();
        if paid == 0 || preview.refused.is_some() {
            return Ok(all);
        }
        if paid == all.len() {
            let hint = format!("nothing was paid; {AGAIN_ADVICE}");
            return Err(Failure::new("all lines were paid before", hint).at(self.file.display().to_string()));
        }

        let text = format!(
            "leaving out {} paid before; {AGAIN_ADVICE}\n",
            pluralize(&paid, "line that was", "lines that were")
        );
        self.confirm.preview(self.connection.output, &text)?;
        Ok(all
            .into_iter()
            .zip(preview.lines)
            .filter(|(_, checked)| !checked.paid_before)
            .map(|(line, _)| line)
            .collect())
    }

    /// Lists the lines that only `--again` pays. Returns the part of the question about them.
    async fn show_repeated_lines(
        &self,
        api: &ApiClient,
        lines: &[Line],
        all: &[Compensation],
    ) -> Result<String, Failure> {
        let unguarded = self.preview(api, all, None).await?;
        let warnings = self.repeat_warnings(api, all, &unguarded).await?;

        let describe = |(line, warning): (&Line, Option<String>)| {
            Some(format!("{}: {}: {}\n", self.location(line), field(&line.node), field(&warning?)))
        };
        let repeated: Vec<String> = lines.iter().zip(warnings).filter_map(describe).collect();
        if repeated.is_empty() {
            return Ok(String::new());
        }

        self.confirm
            .preview(self.connection.output, &format!("--again also pays these lines:\n{}", repeated.concat()))?;
        Ok(format!(", of which {} may be paid twice", repeated.len()))
    }

    /// For each line, why only `--again` pays it. The cluster looks for paid lines only in a request with their key.
    async fn repeat_warnings(
        &self,
        api: &ApiClient,
        all: &[Compensation],
        unguarded: &CompensationDryRun,
    ) -> Result<Vec<Option<String>>, Failure> {
        let guarded = self.preview(api, all, Some(content_key(all))).await?;
        Ok(overridden_refusals(guarded, unguarded))
    }

    async fn preview(
        &self,
        api: &ApiClient,
        all: &[Compensation],
        key: Option<String>,
    ) -> Result<CompensationDryRun, Failure> {
        let body = CompensateBody { key, dry_run: true, ..self.body(all.to_vec()) };
        decode(&api.send(op::Compensate, &body).await.map_err(Self::with_payment_hint)?)
    }

    /// Adds advice to the refusals that the operator can do something about.
    fn with_payment_hint(failure: Failure) -> Failure {
        let hint = if failure.has_code(Code::UnknownNode) {
            "only members can be compensated. To credit another key, compensate a node of your own, and \
             run `pingward claim --amount POINTS --to KEY` with that node's config"
                .into()
        } else if failure.has_code(Code::PaidBefore) || failure.has_code(Code::LinePaid) {
            format!("nothing was paid; {AGAIN_ADVICE}")
        } else {
            return failure;
        };
        Failure { hint: Some(hint), ..failure }
    }

    /// Shows what would be paid, and all lines that would be refused.
    async fn show(&self, api: &ApiClient, nodes: &Lookup, lines: &[Line]) -> Result<(), Failure> {
        let mut payments = Vec::new();
        let mut shown = Vec::new();
        let mut refused = Vec::new();
        for line in lines {
            match payment(api, nodes, line).await {
                Ok(payment) => {
                    payments.push(payment);
                    shown.push(line);
                }
                // The name or key in the file is wrong. Any other failure has a location, the route.
                Err(failure) if failure.location.is_none() => refused.push((line, failure.message)),
                Err(failure) => return Err(failure),
            }
        }

        let mut answer = if payments.is_empty() {
            to_json(&CompensationDryRun::default())
        } else {
            api.send(op::Compensate, &CompensateBody { dry_run: true, ..self.body(payments.clone()) }).await?
        };
        let preview: CompensationDryRun = decode(&answer)?;
        let warnings = if self.again && !payments.is_empty() {
            self.repeat_warnings(api, &payments, &preview).await?
        } else {
            vec![None; payments.len()]
        };

        let CompensationDryRun { refused: all_refused, lines: checked, .. } = preview;
        let unpaid = payments.into_iter().zip(&checked).filter(|(_, checked)| !checked.paid_before);
        let unpaid: Vec<Compensation> = unpaid.map(|(payment, _)| payment).collect();
        let points = unpaid.iter().fold(Points::ZERO, |sum, payment| sum.plus(payment.points)).0;

        // A request for approvals names only some of these lines, so approvers compare the digest.
        let is_long = unpaid.len() > APPROVAL_RECEIVERS;
        let digest = if is_long { format!("digest of the lines: {}\n", content_key(&unpaid)) } else { String::new() };

        let sent = answer.get("lines").and_then(Value::as_array).into_iter().flatten().cloned();
        let mut rows: Vec<Row> = shown
            .into_iter()
            .zip(checked)
            .zip(sent)
            .zip(warnings)
            .map(|(((line, checked), json), repeat_warning)| Row { line, checked, json, repeat_warning })
            .collect();
        rows.extend(refused.into_iter().map(|(line, why)| Row::unknown_node(line, why)));
        rows.sort_by_key(|row| row.line.number);

        let accepted = all_refused.is_none() && !unpaid.is_empty() && !rows.iter().any(Row::is_refused);
        let text = digest + &dry_run_text(&rows, points, all_refused.as_deref());
        if let Some(answer) = answer.as_object_mut() {
            let lines = rows.iter().map(|row| row.to_json(&self.location(row.line)));
            answer.insert("accepted".into(), accepted.into());
            if accepted {
                answer.insert("points".into(), points.into());
            }
            answer.insert("lines".into(), lines.collect());
        }

        // A closed output must not hide the refusal.
        let printed = self.connection.output.print(&answer, |_| text);
        if all_refused.is_some() || rows.iter().any(Row::is_refused) {
            let failure =
                Failure::new("the compensation would be refused", "correct what the dry run shows, and repeat it");
            return Err(failure.at(self.file.display().to_string()));
        }
        printed
    }

    fn location(&self, line: &Line) -> String {
        format!("{}:{}", self.file.display(), line.number)
    }

    fn body(&self, payments: Vec<Compensation>) -> CompensateBody {
        let key = if self.again { None } else { Some(content_key(&payments)) };
        request_body(payments, &self.reason, key)
    }
}

fn request_body(payments: Vec<Compensation>, reason: &str, key: Option<String>) -> CompensateBody {
    let line = |Compensation { node, points, round, reason }| CompensateLine {
        node: node.into(),
        points: points.0,
        round: round.0,
        reason: Some(reason),
    };
    CompensateBody { lines: payments.into_iter().map(line).collect(), reason: reason.into(), key, dry_run: false }
}

/// A line of the file, with the result of the dry run.
struct Row<'a> {
    line: &'a Line,
    checked: DryRunLine,
    /// The result as the super sent it.
    json: Value,
    /// Why only `--again` pays the line.
    repeat_warning: Option<String>,
}

impl<'a> Row<'a> {
    /// Whether it prevents the payment of the other lines.
    const fn is_refused(&self) -> bool {
        self.checked.refused.is_some() && !self.checked.paid_before
    }

    /// A line that was not sent, because it names no node.
    fn unknown_node(line: &'a Line, why: String) -> Self {
        let Line { node: name, points, round, .. } = line;
        let json = json!({ "node": null, "name": name, "points": points, "round": round, "refused": why, "paid_before": false });
        let checked = DryRunLine {
            node: NONE.into(),
            name: Some(name.clone()),
            points: *points,
            round: *round,
            refused: Some(why),
            paid_before: false,
        };
        Self { line, checked, json, repeat_warning: None }
    }

    /// The super's result, with the line's place in the file and its warning.
    fn to_json(&self, location: &str) -> Value {
        let mut json = self.json.clone();
        if let Some(fields) = json.as_object_mut() {
            fields.insert("line".into(), self.line.number.into());
            fields.insert("where".into(), location.into());
            fields.insert("repeat_warning".into(), json!(self.repeat_warning));
            if self.repeat_warning.as_deref() == Some(PAID_BEFORE) {
                fields.insert("paid_before".into(), true.into());
            }
        }
        json
    }
}

/// A line for the API, with the key of its node.
async fn payment(api: &ApiClient, nodes: &Lookup, line: &Line) -> Result<Compensation, Failure> {
    let node = nodes.node(api, &line.node).await?;
    Ok(Compensation { node, points: Points(line.points), round: RoundId(line.round), reason: line.reason.clone() })
}

/// For each line, the refusal that only the preview with a key has.
fn overridden_refusals(guarded: CompensationDryRun, unguarded: &CompensationDryRun) -> Vec<Option<String>> {
    // A cluster that does not know the paid lines can still recognise the whole file.
    let of_file = guarded.refused.filter(|_| unguarded.refused.is_none());
    let refusal = |(line, unguarded): (DryRunLine, &DryRunLine)| {
        let why = if line.paid_before { Some(PAID_BEFORE.into()) } else { line.refused.or_else(|| of_file.clone()) };
        why.filter(|_| unguarded.refused.is_none())
    };
    guarded.lines.into_iter().zip(&unguarded.lines).map(refusal).collect()
}

/// What a compensation would pay, as text.
fn dry_run_text(rows: &[Row], points: i64, all_refused: Option<&str>) -> String {
    let mut columns = Columns::new(&["line", "name", "key", "points", "round", "refused"]);
    for Row { line, checked: DryRunLine { node, name, points, round, refused, paid_before }, repeat_warning, .. } in
        rows
    {
        let refused = match repeat_warning {
            Some(why) => format!("only without --again: {}", field(why)),
            None if *paid_before => PAID_BEFORE.into(),
            None => field(refused),
        };
        columns.row([field(&line.number), field(name), short(node), field(points), field(round), refused]);
    }

    let refused = rows.iter().filter(|row| row.is_refused()).count();
    let unpaid = rows.iter().filter(|row| !row.checked.paid_before).count();
    let summary = match (refused, all_refused) {
        (0, None) if unpaid == 0 => "would pay nothing: all lines were paid before".into(),
        (0, None) => {
            let points = pluralize(&points, "point", "points");
            format!("would pay {points} in {}", pluralize(&unpaid, "line", "lines"))
        }
        (0, Some(why)) => format!("would pay nothing: {why}"),
        (count, _) => format!("would pay nothing: {} would be refused", pluralize(&count, "line", "lines")),
    };
    format!("{}{summary}\n", columns.text("no lines"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dry_run_shows_the_total_or_why_nothing_would_be_paid() {
        let line = Line { number: 1, node: "a".into(), points: 5, round: 1, reason: String::new() };
        let bad = || Row::unknown_node(&line, "no such node".into());
        let fine = || Row { checked: DryRunLine { refused: None, ..bad().checked }, ..bad() };
        let text = |rows: &[Row], refused| dry_run_text(rows, 10, refused).lines().last().unwrap().to_string();
        assert_eq!(text(&[fine(), fine()], None), "would pay 10 points in 2 lines");
        assert_eq!(text(&[fine(), bad()], None), "would pay nothing: 1 line would be refused");
        assert_eq!(text(&[fine()], Some("paid before")), "would pay nothing: paid before");
    }

    #[test]
    fn again_warns_of_each_refusal_that_it_overrides() {
        let preview = |refused: Option<&str>, lines: &[(Option<&str>, bool)]| {
            let line = |&(refused, paid_before): &(Option<&str>, bool)| {
                let refused = refused.map(String::from);
                DryRunLine { node: "a".into(), name: None, points: 5, round: 1, refused, paid_before }
            };
            let lines = lines.iter().map(line).collect();
            CompensationDryRun { refused: refused.map(String::from), lines, ..CompensationDryRun::default() }
        };
        let valid = (None, false);
        let invalid = (Some("no such round"), false);

        let guarded = preview(None, &[(Some("got 5"), true), (Some("got 7"), false), valid, invalid]);
        let warnings = overridden_refusals(guarded, &preview(None, &[valid, valid, valid, invalid]));
        assert_eq!(warnings, [Some(PAID_BEFORE.to_owned()), Some("got 7".into()), None, None]);

        let warnings = overridden_refusals(preview(Some("same file"), &[valid]), &preview(None, &[valid]));
        assert_eq!(warnings, [Some("same file".to_owned())]);
    }
}
