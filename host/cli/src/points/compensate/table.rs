//! Reads the payments in a table. Without a header, its columns have the order of [`COLUMNS`].

use std::cmp::Reverse;

use commands::files::unify_line_ends;
use commands::spreadsheet::{self, EXTRA_CELLS_HINT, Row, Sheet, TableError, is_number, key, whole_number};

use super::file::{COLUMNS, Line, Payments, Problem, collect, validate_line};

/// A line above the header is a payment if it has this many values. Its reason may be missing.
const PAYMENT_VALUES: usize = 3;

pub(super) fn read(text: &str) -> Result<Payments, Vec<Problem>> {
    let text = unify_line_ends(text);
    let sheet = Sheet::open(text.as_bytes()).map_err(|error| vec![unreadable(&error)])?;
    let header = find_header(&sheet);
    let has_header = header.is_some();
    let first = header.unwrap_or_else(|| default_header(&sheet));
    let positions = positions(&first.cells).map_err(|message| vec![Problem::new(first.number, message)])?;

    let mut results = Vec::new();
    for line in sheet.lines_above(&first).iter().filter(|line| line.is_like_row(PAYMENT_VALUES)) {
        let message = "this line is above the header: delete it if it is a title, otherwise move it";
        results.push(Err(Problem::new(line.number, message)));
    }

    let mut rows = sheet.rows(&first, has_header);
    loop {
        match rows.next_row() {
            Ok(Some(row)) => results.extend(read_row(&row, positions, first.cells.len()).transpose()),
            Ok(None) => break,
            Err(error) => {
                results.push(Err(unreadable(&error)));
                break;
            }
        }
    }

    let is_ignored = |name: &String| !key(name).is_empty() && !COLUMNS.contains(&key(name).as_str());
    let ignored_columns = first.cells.into_iter().filter(is_ignored).collect();
    Ok(Payments { lines: collect(results.into_iter())?, ignored_columns })
}

fn unreadable(error: &TableError) -> Problem {
    Problem::new(error.line, error.failure().message)
}

/// The line that names the most columns. An incomplete header counts too, because its table could be misread.
fn find_header(sheet: &Sheet<&[u8]>) -> Option<spreadsheet::Line> {
    let headers = sheet.lines().filter_map(|line| {
        let keys: Vec<String> = line.cells.iter().map(|name| key(name)).collect();
        let known = COLUMNS.into_iter().filter(|column| keys.iter().any(|key| key == column)).count();
        let is_header = known == COLUMNS.len() || known > 1 && !line.is_comment() && !line.is_like_row(0);
        is_header.then_some((known, line))
    });
    headers.min_by_key(|(known, line)| (line.is_comment(), Reverse(*known))).map(|(_, line)| line)
}

/// Stands in for a missing header. Its separator is the one that gives numbers for the points and the round.
fn default_header(sheet: &Sheet<&[u8]>) -> spreadsheet::Line {
    let best = sheet.lines().min_by_key(|line| {
        let numbers = line.cells.iter().skip(1).take(2).filter(|cell| is_number(cell)).count();
        (line.is_comment(), Reverse(numbers))
    });
    let separator = best.map_or(',', |line| line.separator);
    spreadsheet::Line { number: 1, separator, cells: COLUMNS.map(String::from).into() }
}

/// The position of each of [`COLUMNS`].
fn positions(names: &[String]) -> Result<[usize; 4], String> {
    let mut positions = [0; 4];
    for (position, column) in positions.iter_mut().zip(COLUMNS) {
        let mut found = names.iter().enumerate().filter(|(_, name)| key(name) == column);
        *position = match (found.next(), found.next()) {
            (Some((at, _)), None) => at,
            (Some(_), Some(_)) => return Err(format!("the header has the column `{column}` twice")),
            (None, _) => return Err(format!("the header has no column `{column}`; it needs {}", COLUMNS.join(", "))),
        };
    }
    Ok(positions)
}

/// `None` for a comment.
fn read_row(row: &Row<'_>, positions: [usize; 4], columns: usize) -> Result<Option<Line>, Problem> {
    let cells = row.cells();
    let is_complete = positions.iter().all(|at| *at < cells.len());

    // A payment must not pass for a comment. Its first cell can be a failed formula, or a reason such as `#812 outage`.
    if row.cell(0).starts_with('#') {
        if !is_complete || !cells.iter().skip(1).any(|cell| is_number(cell) || cell.starts_with('#')) {
            return Ok(None);
        }
        let message = "this line begins with `#` like a comment, but has the columns of a row: delete the line, or \
                       correct its first cell";
        return Err(Problem::new(row.line, message));
    }

    if row.has_extra_cells || !is_complete {
        let fix = if is_complete { EXTRA_CELLS_HINT } else { "add the missing cells" };
        return Err(Problem::new(row.line, format!("expected {columns} columns, found {}; {fix}", cells.len())));
    }

    // Points such as `1,200` move the reason into a further column, whose own empty cell then exceeds the header.
    let mut further_cells = cells.iter().skip(positions.into_iter().max().unwrap_or_default() + 1);
    if row.has_unnamed_values || cells.len() > columns && further_cells.any(|cell| !cell.is_empty()) {
        let message = format!("the row has more cells than the header has names; {EXTRA_CELLS_HINT}");
        return Err(Problem::new(row.line, message));
    }

    let [node, points, round, reason] = positions.map(|at| row.cell(at));
    let points = whole_number(points).map_err(|error| Problem::new(row.line, format!("points {error}")))?;
    let round = whole_number(round).map_err(|error| Problem::new(row.line, format!("round {error}")))?;
    validate_line(row.line, node.into(), points, round, reason.into()).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The payments, or the problems.
    fn shown(text: &str) -> Vec<String> {
        match read(text) {
            Ok(file) => {
                file.lines.iter().map(|line| format!("{} {} {}", line.node, line.points, line.reason)).collect()
            }
            Err(problems) => problems.iter().map(|problem| format!("{} {}", problem.line, problem.message)).collect(),
        }
    }

    #[test]
    fn a_table_needs_no_header() {
        assert_eq!(shown("a;1;7;one, two, three, four, five\n"), ["a 1 one, two, three, four, five"]);
        assert_eq!(shown("# by \"hand, in March, 3 nodes\nsep=:\n#b\na:1:7:x;y,z\n"), ["a 1 x;y,z"]);
        assert_eq!(shown("# why\n\n"), [""; 0]);
    }

    #[test]
    fn further_columns_are_ignored_and_named() {
        let file = read(",node,Ticket,points,round,reason,\n0,a,812,30,1,x,\n").unwrap();
        assert_eq!((file.lines[0].points, file.ignored_columns), (30, vec!["Ticket".to_owned()]));
    }

    #[test]
    fn lines_that_could_be_misread_are_problems() {
        for (text, problem) in [
            ("a,1,7,x,y", "1 expected 4 columns, found 5; put text"),
            (
                "a,1,200,7,x",
                "1 expected 4 columns, found 5; put text with a separator in quotes, and write numbers without",
            ),
            ("node,points,round,reason,\na,1,200,7,x", "2 the row has more cells than the header has names"),
            ("node,points,round,reason,ticket\na,1,200,7,x,", "2 the row has more cells than the header has names"),
            ("node,points,round,why\na,1,7,x", "1 the header has no column `reason`"),
            ("node,points,points,round,reason\na,1,2,7,x", "1 the header has the column `points` twice"),
            ("a,1,7,x\nnode,points,round,reason", "1 this line is above the header"),
            ("node,points,round,reason\n#N/A,#N/A,7,x", "2 this line begins with `#`"),
            ("reason;node;points;round\n#812 outage;a;1 250;7", "2 this line begins with `#`"),
            ("reason,node,points,round\n\"#812, outage\",a,\"1\",7", "2 this line begins with `#`"),
        ] {
            let shown = shown(text);
            assert!(shown.len() == 1 && shown[0].starts_with(problem), "{text}: {shown:?}");
        }
    }
}
