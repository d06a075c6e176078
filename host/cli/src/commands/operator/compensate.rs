//! The command `compensate`: pays the lines of a file, or shows what it would pay.

mod file;

use std::path::PathBuf;

use clap::Args;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::admin::AdminOptions;
use commands::options::resolve;
use commands::options::values::reason;
use commands::text::{Columns, field, list, pluralize};
use file::Line;
use http::Method;
use kernel::base::id::Digest;
use serde_json::{Value, json};

const ROUTE: &str = "/v1/compensations";

/// Pay nodes from the treasury, to compensate for wrong decisions
///
/// FILE has one line per node: a table with the columns `node,points,round,reason`, as spreadsheet programs export it, or
/// TOML tables [[line]] with these four keys. `round` is the round of the wrong decision. A header may have the columns
/// in another order. All lines are paid, or none. The same lines are paid only once, unless you add --again.
#[derive(Debug, Args)]
#[command(after_help = "Example of a CSV file:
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
    file: PathBuf,
    /// Reason for the change log; each line also has its own reason
    #[arg(long, value_parser = reason, default_value = "compensation")]
    reason: String,
    /// Pay the same lines again
    #[arg(long)]
    again: bool,
    /// Pay nothing: show what would be paid, and which lines would be refused
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    admin: AdminOptions,
}

impl Compensate {
    pub async fn run(self) -> Result<(), Failure> {
        let lines = file::read(&self.file)?;
        let api = self.admin.client()?;
        if self.dry_run {
            return self.show(&api, &lines).await;
        }
        let mut payments = Vec::with_capacity(lines.len());
        for line in &lines {
            payments.push(payment(&api, line).await.map_err(|failure| failure.at(self.location(line)))?);
        }
        let message = |answer: &Value| {
            let points = pluralize(&field(answer, "points"), "point", "points");
            format!("paid {points} in {}", pluralize(&field(answer, "lines"), "line", "lines"))
        };
        let paid = self.admin.send_change(&api, (Method::POST, ROUTE), &self.body(payments), message).await;
        paid.map_err(|failure| {
            let hint = "nothing was paid; to pay the same lines again, add `--again`";
            if failure.code.as_deref() == Some("paid_before") {
                Failure { hint: Some(hint.into()), ..failure }
            } else {
                failure
            }
        })
    }

    /// Shows what would be paid, and all lines that would be refused.
    async fn show(&self, api: &ApiClient, lines: &[Line]) -> Result<(), Failure> {
        let (mut payments, mut shown, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        for line in lines {
            match payment(api, line).await {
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
            json!({ "points": 0, "refused": null, "lines": [] })
        } else {
            let mut body = self.body(payments);
            if let Some(body) = body.as_object_mut() {
                body.insert("dry_run".into(), true.into());
            }
            api.send(Method::POST, ROUTE, &body).await?
        };
        let checked = list(&answer, "lines").iter().cloned().zip(&shown);
        let mut rows: Vec<Value> = checked.map(|(row, line)| with_place(row, line, &self.location(line))).collect();
        rows.extend(refused.into_iter().map(|(line, why)| {
            let row =
                json!({ "node": null, "name": line.node, "points": line.points, "round": line.round, "refused": why });
            with_place(row, line, &self.location(line))
        }));
        rows.sort_by_key(|row| row.get("line").and_then(Value::as_u64));
        let accepted = answer.get("refused").is_none_or(Value::is_null)
            && rows.iter().all(|row| row.get("refused").is_none_or(Value::is_null));
        if let Some(answer) = answer.as_object_mut() {
            answer.insert("accepted".into(), accepted.into());
            answer.insert("lines".into(), rows.into());
        }
        self.admin.output.print(&answer, dry_run_text)
    }

    fn location(&self, line: &Line) -> String {
        format!("{}:{}", self.file.display(), line.number)
    }

    fn body(&self, payments: Vec<Value>) -> Value {
        let key = (!self.again).then(|| compensation_key(&payments));
        let mut body = json!({ "lines": payments, "reason": self.reason });
        if let (Some(key), Some(body)) = (key, body.as_object_mut()) {
            body.insert("key".into(), key.into());
        }
        body
    }
}

/// A line for the API, with the key of its node.
async fn payment(api: &ApiClient, line: &Line) -> Result<Value, Failure> {
    let node = resolve::node(api, &line.node).await?;
    Ok(json!({ "node": node.to_string(), "points": line.points, "round": line.round, "reason": line.reason }))
}

/// Adds a line's place in the file to a row of the answer.
fn with_place(mut row: Value, line: &Line, location: &str) -> Value {
    if let Some(row) = row.as_object_mut() {
        row.insert("line".into(), line.number.into());
        row.insert("where".into(), location.into());
    }
    row
}

/// What a compensation would pay, as text.
fn dry_run_text(answer: &Value) -> String {
    let rows = list(answer, "lines");
    let mut columns = Columns::new(&["line", "name", "key", "points", "round", "refused"]);
    for row in rows {
        let key = field(row, "node").chars().take(8).collect();
        let [line, name, points, round, refused] =
            ["line", "name", "points", "round", "refused"].map(|column| field(row, column));
        columns.row([line, name, key, points, round, refused]);
    }
    let refused = rows.iter().filter(|row| row.get("refused").is_some_and(|why| !why.is_null())).count();
    let whole = answer.get("refused").and_then(Value::as_str);
    let summary = match (refused, whole) {
        (0, None) => {
            let points = pluralize(&field(answer, "points"), "point", "points");
            format!("would pay {points} in {}", pluralize(&rows.len(), "line", "lines"))
        }
        (0, Some(why)) => format!("would pay nothing: {why}"),
        (count, _) => {
            format!("would pay nothing: {} would be refused", pluralize(&count, "line", "lines"))
        }
    };
    format!("{}{summary}\n", columns.text("no lines"))
}

/// The key that prevents a double payment. It depends on the nodes, points, rounds and reasons, not on the file's name
/// or the order of its lines.
fn compensation_key(lines: &[Value]) -> String {
    let mut lines: Vec<String> = lines.iter().map(Value::to_string).collect();
    lines.sort();
    Digest::of(lines.join("\n").as_bytes()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_lines_does_not_change_the_compensation_key() {
        let line = |node: &str, points: i64| json!({ "node": node, "points": points, "round": 1, "reason": "ours" });
        let key = compensation_key(&[line("a", 1), line("b", 2)]);
        assert_eq!(compensation_key(&[line("b", 2), line("a", 1)]), key);
        assert_ne!(compensation_key(&[line("a", 1), line("b", 3)]), key);
        assert_ne!(compensation_key(&[line("a", 1)]), key);
    }

    #[test]
    fn a_dry_run_shows_the_total_or_why_nothing_would_be_paid() {
        let row = |line: u64, refused: Value| json!({ "line": line, "name": "a", "node": "8a88e3dd00", "points": 5, "round": 1, "refused": refused });
        let text = |rows: Vec<Value>, refused: Value| {
            let text = dry_run_text(&json!({ "points": 10, "lines": rows, "refused": refused }));
            text.lines().last().unwrap().to_string()
        };
        let (fine, bad) = (row(1, Value::Null), row(2, "no such node".into()));
        assert_eq!(text(vec![fine.clone(), fine.clone()], Value::Null), "would pay 10 points in 2 lines");
        assert_eq!(text(vec![fine.clone(), bad], Value::Null), "would pay nothing: 1 line would be refused");
        assert_eq!(text(vec![fine], "paid before".into()), "would pay nothing: paid before");
    }
}
