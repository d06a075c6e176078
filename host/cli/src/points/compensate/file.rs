//! Reads the file of `compensate`: a table or TOML. The whole file is checked before any request, and all problems are
//! reported together, with their lines.

use std::path::Path;

use commands::failure::Failure;
use commands::files::read_text;
use config::json::whole_number;
use config::problem::with_syntax_hint;
use kernel::base::limits::{COMPENSATION_POINTS, COMPENSATIONS, REASON_CHARS};
use kernel::base::plain;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::table;

/// Maximum size of a file; enough for the maximum number of lines.
const FILE_BYTES: u64 = 8 << 20;
/// Maximum number of problems in an error message.
const MAX_LISTED: usize = 20;
pub(super) const COLUMNS: [&str; 4] = ["node", "points", "round", "reason"];

/// What a file contains.
#[derive(Debug)]
pub struct Payments {
    pub lines: Vec<Line>,
    /// The names of a table's further columns.
    pub ignored_columns: Vec<String>,
}

/// One payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Line number in the file, from 1.
    pub number: usize,
    /// Key, first digits of a key, or name.
    pub node: String,
    /// Points to pay, at least 1.
    pub points: i64,
    /// The round of the wrong decision.
    pub round: u64,
    /// Reason, shown in the node's account.
    pub reason: String,
}

/// Reads and checks a file.
pub fn read(file: &Path) -> Result<Payments, Failure> {
    let location = file.display().to_string();
    let hint = "see `pingward compensate --help` for the format";

    let text = read_text(file, "the file", FILE_BYTES, hint)?;
    let is_toml = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
    let parsed = if is_toml {
        from_toml(&text).map(|lines| Payments { lines, ignored_columns: Vec::new() })
    } else {
        table::read(&text)
    };

    let message = match parsed {
        Ok(Payments { lines, .. }) if lines.is_empty() => "the file has no lines".to_string(),
        Ok(Payments { lines, .. }) if lines.len() > COMPENSATIONS => {
            format!("the file has {} lines; the limit is {COMPENSATIONS}: split it", lines.len())
        }
        Ok(payments) => return Ok(payments),
        Err(problems) => list_problems(&problems, &location),
    };
    Err(Failure::new(message, hint).at(location))
}

/// Why a line of the file is invalid. Problems are ordered by their lines.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Problem {
    /// Line number in the file, from 1.
    pub line: usize,
    pub message: String,
}

impl Problem {
    pub fn new(line: usize, message: impl Into<String>) -> Self {
        Self { line, message: message.into() }
    }
}

fn list_problems(problems: &[Problem], location: &str) -> String {
    let mut text = String::from("nothing was paid, because some lines are invalid:");
    for Problem { line, message } in problems.iter().take(MAX_LISTED) {
        text.push_str(&format!("\n  {location}:{line}: {message}"));
    }
    if problems.len() > MAX_LISTED {
        text.push_str(&format!("\n  and {} more", problems.len() - MAX_LISTED));
    }
    text
}

pub(super) fn collect(results: impl Iterator<Item = Result<Line, Problem>>) -> Result<Vec<Line>, Vec<Problem>> {
    let mut lines = Vec::new();
    let mut problems = Vec::new();
    for result in results {
        match result {
            Ok(line) => lines.push(line),
            Err(problem) => problems.push(problem),
        }
    }

    if problems.is_empty() { Ok(lines) } else { Err(problems) }
}

fn from_toml(text: &str) -> Result<Vec<Line>, Vec<Problem>> {
    let (table, errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty() {
        let mut problems: Vec<Problem> = errors.iter().map(|error| syntax_problem(text, error)).collect();
        // A single character can cause several errors.
        problems.dedup();
        return Err(problems);
    }

    let mut problems = Vec::new();
    let mut items = Vec::new();
    for (key, value) in table.get_ref() {
        match value.get_ref().as_array().filter(|_| key.get_ref() == "line") {
            Some(array) => items.extend(array.iter()),
            None => {
                let message = format!("unknown key `{}`; write each line as a table [[line]]", key.get_ref());
                problems.push(Problem::new(line_of(text, key.span().start), message));
            }
        }
    }

    match collect(items.into_iter().map(|item| read_toml_line(text, item))) {
        Ok(lines) if problems.is_empty() => Ok(lines),
        Ok(_) => Err(problems),
        Err(more) => {
            problems.extend(more);
            problems.sort();
            Err(problems)
        }
    }
}

/// The number of the line that contains the byte `at`, from 1.
fn line_of(text: &str, at: usize) -> usize {
    text.get(..at).unwrap_or(text).matches('\n').count() + 1
}

fn syntax_problem(text: &str, error: &toml::de::Error) -> Problem {
    let line = line_of(text, error.span().map_or(0, |span| span.start));
    Problem::new(line, with_syntax_hint(error.message(), text, line))
}

fn read_toml_line(text: &str, item: &Spanned<DeValue<'_>>) -> Result<Line, Problem> {
    let number = line_of(text, item.span().start);
    let Some(table) = item.get_ref().as_table() else {
        return Err(Problem::new(number, "write each line as a table [[line]]"));
    };
    if let Some((key, _)) = table.iter().find(|(key, _)| !COLUMNS.contains(&key.get_ref().as_ref())) {
        let message = format!("unknown key `{}`; a line has {}", key.get_ref(), COLUMNS.join(", "));
        return Err(Problem::new(line_of(text, key.span().start), message));
    }

    let fields = TomlFields { file_text: text, number, table };
    let node = fields.text("node")?;
    let points = fields.integer("points")?;
    let round = fields.integer("round")?;
    let reason = fields.text("reason")?;
    validate_line(number, node, points, round, reason)
}

/// The fields of one table `[[line]]`.
struct TomlFields<'a, 'i> {
    file_text: &'a str,
    /// The line in which the table begins.
    number: usize,
    table: &'a DeTable<'i>,
}

impl<'i> TomlFields<'_, 'i> {
    fn get(&self, name: &str) -> Result<&Spanned<DeValue<'i>>, Problem> {
        match self.table.iter().find(|(key, _)| key.get_ref() == name) {
            Some((_, value)) => Ok(value),
            None => Err(Problem::new(self.number, format!("`{name}` is missing"))),
        }
    }

    fn text(&self, name: &str) -> Result<String, Problem> {
        let value = self.get(name)?;
        match value.get_ref().as_str() {
            Some(text) => Ok(text.to_string()),
            None => Err(self.problem_at(value, format!("`{name}` must be text in quotes"))),
        }
    }

    fn integer(&self, name: &str) -> Result<i128, Problem> {
        let value = self.get(name)?;
        let number = match value.get_ref() {
            DeValue::Integer(integer) => i128::from_str_radix(integer.as_str(), integer.radix()).ok(),
            DeValue::Float(float) => float.as_str().parse().ok().and_then(whole_number).map(i128::from),
            _ => None,
        };
        number.ok_or_else(|| self.problem_at(value, format!("`{name}` must be a whole number")))
    }

    fn problem_at(&self, value: &Spanned<DeValue<'_>>, message: String) -> Problem {
        Problem::new(line_of(self.file_text, value.span().start), message)
    }
}

pub(super) fn validate_line(
    number: usize,
    node: String,
    points: i128,
    round: i128,
    reason: String,
) -> Result<Line, Problem> {
    let points = i64::try_from(points).ok().filter(|points| (1..=COMPENSATION_POINTS).contains(points));
    let (Some(points), Ok(round)) = (points, u64::try_from(round)) else {
        let message = format!("points must be 1 to {COMPENSATION_POINTS}, and the round 0 or more");
        return Err(Problem::new(number, message));
    };

    if node.is_empty() {
        return Err(Problem::new(number, "the node is missing"));
    }
    if reason.is_empty() {
        return Err(Problem::new(number, "the reason is missing"));
    }
    if let Err(error) = plain::check_chars(&reason, REASON_CHARS) {
        return Err(Problem::new(number, format!("the reason: {error}")));
    }

    Ok(Line { number, node, points, round, reason })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(number: usize, node: &str, points: i64, round: u64, reason: &str) -> Line {
        Line { number, node: node.into(), points, round, reason: reason.into() }
    }

    #[test]
    fn csv_and_toml_give_the_same_lines() {
        let csv = "# why\nnode,points,round,reason\n\nfollower-1, 1_000,120,banned by mistake\n8a88e3dd,10,0,\"ours, not \"\"theirs\"\"\"\n";
        let expected = [
            line(4, "follower-1", 1_000, 120, "banned by mistake"),
            line(5, "8a88e3dd", 10, 0, "ours, not \"theirs\""),
        ];
        assert_eq!(table::read(csv).unwrap().lines, expected);
        let toml = "[[line]]\nnode = \"a\"\npoints = 5\nround = 1\nreason = \"x\"\n\n[[line]]\nnode = \"b\"\npoints = 6.0\nround = 2\nreason = \"y\"\n";
        assert_eq!(from_toml(toml).unwrap(), [line(1, "a", 5, 1, "x"), line(7, "b", 6, 2, "y")]);
    }

    #[test]
    fn a_file_of_a_spreadsheet_program_is_read_as_meant() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("lines.csv");
        std::fs::write(&file, "\u{feff}Reason;Node;Points;Round\r\n=1+1, \"sic\";a;1 250;7,0\r\n;;;\r\n").unwrap();
        assert_eq!(read(&file).unwrap().lines, [line(2, "a", 1_250, 7, "=1+1, \"sic\"")]);

        std::fs::write(&file, "a;1.250;7;x\n").unwrap();
        let failure = read(&file).unwrap_err();
        assert!(
            failure.message.ends_with("lines.csv:1: points `1.250` can be 1250 or a fraction: write it without `.`")
        );

        std::fs::write(&file, "a,\"12,500\",7,x\n#N/A,30,120,x\n").unwrap();
        let failure = read(&file).unwrap_err();
        assert!(failure.message.contains("lines.csv:1: points `12,500` can be 12500 or a fraction"), "{failure}");
        assert!(failure.message.contains("lines.csv:2: this line begins with `#`"), "{failure}");

        std::fs::write(&file, b"PK\x03\x04\x14\0").unwrap();
        assert_eq!(read(&file).unwrap_err().hint.unwrap(), "save it as UTF-8");
        assert_eq!(from_toml("[[line]]\nnode = “a”\n").unwrap_err()[0].line, 2);
    }

    #[test]
    fn every_invalid_line_is_reported_with_its_number() {
        let csv = "a,1,1,x\nb,one,1,x\nc,1,1\nd,0,1,x\ne,1,-1,x\n,1,1,x\nf,1,1,\ng,1,1,\"x\n";
        let problems = table::read(csv).unwrap_err();
        let messages: Vec<String> =
            problems.iter().map(|Problem { line, message }| format!("{line} {message}")).collect();
        let bounds = "points must be 1 to 1000000000000, and the round 0 or more";
        assert_eq!(
            messages,
            [
                "2 points `one` is not a whole number",
                "3 expected 4 columns, found 3; add the missing cells",
                &format!("4 {bounds}"),
                &format!("5 {bounds}"),
                "6 the node is missing",
                "7 the reason is missing",
                "8 a quote is not closed",
            ]
        );

        let toml =
            "x = 1\n[[line]]\nnode = \"a\"\npoint = 5\n[[line]]\nnode = 1\npoints = 5\nround = 1\nreason = \"x\"\n";
        let problems = from_toml(toml).unwrap_err();
        let messages: Vec<String> =
            problems.iter().map(|Problem { line, message }| format!("{line} {message}")).collect();
        assert_eq!(
            messages,
            [
                "1 unknown key `x`; write each line as a table [[line]]",
                "4 unknown key `point`; a line has node, points, round, reason",
                "6 `node` must be text in quotes",
            ]
        );
    }

    #[test]
    fn a_file_with_an_invalid_line_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("lines.csv");
        std::fs::write(&file, "a,1,1,x\nb,one,1,x\n").unwrap();
        let failure = read(&file).unwrap_err();
        assert!(failure.message.contains("lines.csv:2: points `one`"), "{failure}");

        std::fs::write(&file, "node,points,round,reason\n").unwrap();
        assert_eq!(read(&file).unwrap_err().message, "the file has no lines");

        std::fs::write(&file, "a,1,1,x\n".repeat(COMPENSATIONS + 1)).unwrap();
        assert!(read(&file).unwrap_err().message.contains("split it"));

        assert!(read(&dir.path().join("none")).unwrap_err().message.starts_with("the file cannot be read"));
    }
}
