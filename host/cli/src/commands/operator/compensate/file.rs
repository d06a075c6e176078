//! Reads the file of `compensate`: a table or TOML. The whole file is checked before any request, and all problems are
//! reported together, with their lines.

use std::path::Path;

use commands::failure::Failure;
use commands::files::read_text;
use commands::spreadsheet::{Table, whole_number};
use kernel::base::limits::{COMPENSATION_POINTS, COMPENSATIONS, REASON_CHARS};
use kernel::base::plain;
use kernel::base::text::lookalike_in_line;
use toml::de::DeTable;

/// Maximum size of a file; enough for the maximum number of lines.
const FILE_BYTES: u64 = 8 << 20;
/// Maximum number of problems in an error message.
const MAX_LISTED: usize = 20;
const COLUMNS: [&str; 4] = ["node", "points", "round", "reason"];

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
pub fn read(file: &Path) -> Result<Vec<Line>, Failure> {
    let location = file.display().to_string();
    let hint = "see `pingward compensate --help` for the format";
    let failed = |message: String| Failure::new(message, hint).at(location.clone());

    let text = read_text(file, "the file", FILE_BYTES, hint)?;
    let is_toml = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
    let parsed = if is_toml { from_toml(&text) } else { from_csv(&text) };

    match parsed {
        Ok(lines) if lines.is_empty() => Err(failed("the file has no lines".into())),
        Ok(lines) if lines.len() > COMPENSATIONS => {
            Err(failed(format!("the file has {} lines; the limit is {COMPENSATIONS}: split it", lines.len())))
        }
        Ok(lines) => Ok(lines),
        Err(problems) => {
            let mut message = String::from("nothing was paid, because some lines are invalid:");
            for (line, problem) in problems.iter().take(MAX_LISTED) {
                message.push_str(&format!("\n  {location}:{line}: {problem}"));
            }
            if problems.len() > MAX_LISTED {
                message.push_str(&format!("\n  and {} more", problems.len() - MAX_LISTED));
            }
            Err(failed(message))
        }
    }
}

type Problems = Vec<(usize, String)>;

fn collect(results: impl Iterator<Item = Result<Line, (usize, String)>>) -> Result<Vec<Line>, Problems> {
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

fn from_csv(text: &str) -> Result<Vec<Line>, Problems> {
    collect(Table::read(text, COLUMNS).rows.into_iter().map(|(number, cells)| {
        let [node, points, round, reason] = cells.map_err(|problem| (number, problem.to_string()))?;
        let integer =
            |name: &str, text: &str| whole_number(text).map_err(|problem| (number, format!("{name} {problem}")));
        validate_line(number, node, integer("points", &points)?, integer("round", &round)?, reason)
    }))
}

fn from_toml(text: &str) -> Result<Vec<Line>, Problems> {
    let line_of = |at: usize| text.get(..at).unwrap_or(text).matches('\n').count() + 1;
    let (table, errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty() {
        let mut syntax_errors: Problems = Vec::new();
        for error in errors {
            let at = error.span().map_or(0, |span| span.start);
            let message = match lookalike_in_line(text, at) {
                Some(found) => format!("{found} is only allowed within quotes: {}", found.hint()),
                None => error.message().into(),
            };
            syntax_errors.push((line_of(at), message));
        }
        // A single character can cause several errors.
        syntax_errors.dedup();
        return Err(syntax_errors);
    }

    let mut problems = Problems::new();
    let mut tables = Vec::new();
    for (key, value) in table.get_ref() {
        match value.get_ref().as_array().filter(|_| key.get_ref() == "line") {
            Some(items) => tables.extend(items.iter()),
            None => problems.push((
                line_of(key.span().start),
                format!("unknown key `{}`; write each line as a table [[line]]", key.get_ref()),
            )),
        }
    }

    let read = collect(tables.into_iter().map(|item| {
        let number = line_of(item.span().start);
        let table =
            item.get_ref().as_table().ok_or_else(|| (number, "write each line as a table [[line]]".to_string()))?;
        if let Some((key, _)) = table.iter().find(|(key, _)| !COLUMNS.contains(&key.get_ref().as_ref())) {
            return Err((
                line_of(key.span().start),
                format!("unknown key `{}`; a line has {}", key.get_ref(), COLUMNS.join(", ")),
            ));
        }

        let get = |name: &str| {
            let found = table.iter().find(|(key, _)| key.get_ref() == name).map(|(_, value)| value);
            found.ok_or_else(|| (number, format!("`{name}` is missing")))
        };
        let text_field = |name: &str| {
            let value = get(name)?;
            let text = value
                .get_ref()
                .as_str()
                .ok_or_else(|| (line_of(value.span().start), format!("`{name}` must be text in quotes")))?;
            Ok(text.to_string())
        };
        let integer_field = |name: &str| {
            let value = get(name)?;
            let integer = value.get_ref().as_integer();
            let number = integer.and_then(|integer| i128::from_str_radix(integer.as_str(), integer.radix()).ok());
            number.ok_or_else(|| (line_of(value.span().start), format!("`{name}` must be a whole number")))
        };

        validate_line(
            number,
            text_field("node")?,
            integer_field("points")?,
            integer_field("round")?,
            text_field("reason")?,
        )
    }));

    match read {
        Ok(lines) if problems.is_empty() => Ok(lines),
        Ok(_) => Err(problems),
        Err(more) => {
            problems.extend(more);
            problems.sort();
            Err(problems)
        }
    }
}

fn validate_line(
    number: usize,
    node: String,
    points: i128,
    round: i128,
    reason: String,
) -> Result<Line, (usize, String)> {
    let wrong = |message: String| Err((number, message));
    let points = i64::try_from(points).ok().filter(|points| (1..=COMPENSATION_POINTS).contains(points));
    let (Some(points), Ok(round)) = (points, u64::try_from(round)) else {
        return wrong(format!("points must be 1 to {COMPENSATION_POINTS}, and the round 0 or more"));
    };

    if node.is_empty() {
        return wrong("the node is missing".into());
    }
    if reason.is_empty() {
        return wrong("the reason is missing".into());
    }
    if let Err(error) = plain::check_chars(&reason, REASON_CHARS) {
        return wrong(format!("the reason: {error}"));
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
        assert_eq!(from_csv(csv).unwrap(), expected);
        let toml = "[[line]]\nnode = \"a\"\npoints = 5\nround = 1\nreason = \"x\"\n\n[[line]]\nnode = \"b\"\npoints = 6\nround = 2\nreason = \"y\"\n";
        assert_eq!(from_toml(toml).unwrap(), [line(1, "a", 5, 1, "x"), line(7, "b", 6, 2, "y")]);
    }

    #[test]
    fn a_file_of_a_spreadsheet_program_is_read_as_meant() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("lines.csv");
        std::fs::write(&file, "\u{feff}Reason;Node;Points;Round\r\n=1+1, \"sic\";a;1 250;7,0\r\n;;;\r\n").unwrap();
        assert_eq!(read(&file).unwrap(), [line(2, "a", 1_250, 7, "=1+1, \"sic\"")]);

        std::fs::write(&file, "a;1.250;7;x\n").unwrap();
        let failure = read(&file).unwrap_err();
        assert!(
            failure.message.ends_with("lines.csv:1: points `1.250` can be 1250 or a fraction: write it without `.`")
        );

        std::fs::write(&file, "a,\"12,500\",7,x\n#N/A,30,120,x\n").unwrap();
        let failure = read(&file).unwrap_err();
        assert!(failure.message.contains("lines.csv:1: points `12,500` can be 12500 or a fraction"), "{failure}");
        assert!(failure.message.contains("lines.csv:2: this line begins with `#`"), "{failure}");

        std::fs::write(&file, b"PK\x03\x04").unwrap();
        assert!(read(&file).unwrap_err().hint.unwrap().contains("CSV"));

        let curly = from_toml("[[line]]\nnode = “a”\n").unwrap_err();
        let expected = "a curly quote “ (U+201C) is only allowed within quotes: replace it with the straight quote \"";
        assert_eq!(curly, [(2, expected.to_string())]);
    }

    #[test]
    fn every_invalid_line_is_reported_with_its_number() {
        let csv = "a,1,1,x\nb,one,1,x\nc,1,1\nd,0,1,x\ne,1,-1,x\n,1,1,x\nf,1,1,\ng,1,1,\"x\n";
        let problems = from_csv(csv).unwrap_err();
        let messages: Vec<String> = problems.iter().map(|(line, message)| format!("{line} {message}")).collect();
        let bounds = "points must be 1 to 1000000000000, and the round 0 or more";
        assert_eq!(
            messages,
            [
                "2 points `one` is not a whole number",
                "3 expected 4 columns (node, points, round, reason), found 3; put text with `,` in quotes",
                &format!("4 {bounds}"),
                &format!("5 {bounds}"),
                "6 the node is missing",
                "7 the reason is missing",
                "8 a quote is not closed on this line",
            ]
        );

        let toml =
            "x = 1\n[[line]]\nnode = \"a\"\npoint = 5\n[[line]]\nnode = 1\npoints = 5\nround = 1\nreason = \"x\"\n";
        let problems = from_toml(toml).unwrap_err();
        let messages: Vec<String> = problems.iter().map(|(line, message)| format!("{line} {message}")).collect();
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

        // With a declared separator, the long file is split only once.
        std::fs::write(&file, format!("sep=,\n{}", "a,1,1,x\n".repeat(COMPENSATIONS + 1))).unwrap();
        assert!(read(&file).unwrap_err().message.contains("split it"));

        assert!(read(&dir.path().join("none")).unwrap_err().message.starts_with("the file cannot be read"));
    }
}
