use clap::Parser;

use super::*;

mod exports;
mod fuzzing;
mod large;
mod misreads;
mod values;

/// Reads a file with the options of a command line.
fn read_with(text: &str, arguments: &str) -> Result<TraceFile, Failure> {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: TraceOptions,
    }
    read_csv(text, &Line::parse_from(["backtest"].into_iter().chain(arguments.split_whitespace())).options)
}

/// A table in which `a` is always up, and `b` is down in the second and third of five minutes. `row` gets the node, the
/// minute, and 1 for up or 0 for down.
fn table(header: &str, row: impl Fn(char, u64, u8) -> String) -> String {
    let checks = (0..5).flat_map(|minute| [('a', minute, 1), ('b', minute, u8::from(!(1..3).contains(&minute)))]);
    header.to_string() + &checks.map(|(node, minute, up)| format!("\n{}", row(node, minute, up))).collect::<String>()
}

const UP: &str = "+++++";
const OUTAGE: &str = "+--++";

const fn unix(minute: u64) -> u64 {
    1_772_618_400 + 60 * minute
}

/// Checks that the trace has the content of [`table`], with these names, and that it has no notes.
#[track_caller]
fn assert_table(file: &TraceFile, a: &str, b: &str) {
    assert_eq!(letters(file), format!("{a}:{UP} {b}:{OUTAGE}"));
    assert_eq!((file.trace.start_ms, file.trace.interval_ms), (unix(0) * 1_000, 60_000));
    assert_eq!(file.summary.notes, [""; 0]);
}

#[track_caller]
fn assert_rejected(text: &str, arguments: &str, message: &str, hint: &str) {
    let failure = read_with(text, arguments).unwrap_err();
    assert!(failure.message.contains(message) && failure.hint.as_ref().unwrap().contains(hint), "{failure}");
}

fn read_csv(text: &str, options: &TraceOptions) -> Result<TraceFile, Failure> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("t.csv"), text).unwrap();
    read(folder.path(), options, &RoundFilter::default())
}

/// Each node with one letter for each round.
fn letters(file: &TraceFile) -> String {
    let mut rows: Vec<(String, char)> = file.trace.names.iter().map(|name| (format!("{name}:"), '?')).collect();
    for round in file.rounds.iter().map(Result::unwrap) {
        for (node, presence) in &round.changes {
            rows[*node as usize].1 = ['-', '+', '?'][usize::from(presence.code())];
        }
        rows.iter_mut().for_each(|(row, letter)| row.push(if round.is_unknown { '?' } else { *letter }));
    }
    rows.into_iter().map(|(row, _)| row).collect::<Vec<_>>().join(" ")
}

#[test]
fn every_layout_is_read() {
    for (text, expected) in [
        ("node,round,status\nb,1,up\na,1,1\na,2,0\na,2,1\na,4,DOWN\nb,2,ok\nb,4,1\n", "a:++?- b:++?+"),
        ("Uptime\r\n\r\nMinute;a;b\r\n0;1;\r\n;;\r\n1;0;1\r\n", "a:+- b:?+"),
        ("hour\thost\n0\ta\n1\ta\n1\tb\n2\tb\n", "a:++- b:?++"),
        ("node,up_from_hour,down_at_hour\na,0,2\na,1,3\nb,1,2\nb,2,4\n", "a:+++- b:?+++"),
        ("node,up_from_hour,down_at_hour\na,0,\nb,0,2\n", "a:+++ b:++-"),
        ("node,down_from_day,up_at_day\na,0,1\nb,1,3\n", "b:+--+ a:-+++"),
        (
            "Date,Time,Host,Up,ms\n2026-01-31,0:00:01,a,1,5\n2026-01-31,0:01:00,a,1,5\n2026-01-31,0:02:01,a,0,\n",
            "a:++-",
        ),
    ] {
        assert_eq!(letters(&read_csv(text, &TraceOptions::default()).unwrap()), expected, "{text}");
    }
}

#[test]
fn times_have_many_formats() {
    let options = TraceOptions { interval_ms: Some(1_000), ..TraceOptions::default() };
    for time in [
        "2022-03-01T06:00:00Z",
        "2022-03-01 07:00:00+01:00",
        "2022-03-01 07:00:00 +0100",
        "2022-03-01 06:00 UTC",
        "2022/3/1 6:00 AM",
        "01.03.2022 06:00:00",
        "Mar 1, 2022 06:00",
        "2022-03-01 07:00:00.000 +0100 CET",
        "202203010600",
        "1646114400",
        "1646114400.0",
        "1646114400000",
    ] {
        let file = read_csv(&format!("time;a\n{time};1"), &options).unwrap();
        assert_eq!(file.trace.start_ms, 1_646_114_400_000, "{time}");
    }
}

#[test]
fn hours_without_a_snapshot_are_unknown() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("m.intervals.csv"), "node,up_from_hour,down_at_hour\na,0,3\nb,0,5\n").unwrap();
    let snapshots = [0, 1, 3, 4].map(|hour| format!("{hour},{},2\n", 1_646_114_400 + hour * 3_600)).concat();
    std::fs::write(folder.path().join("m.snapshots.csv"), format!("hour,unix,listed\n{snapshots}")).unwrap();

    assert_eq!(
        letters(&read(folder.path(), &TraceOptions::default(), &RoundFilter::default()).unwrap()),
        "a:++?-- b:++?++"
    );

    let filter = RoundFilter { last_round: Some(4), span_ms: Some(3 * 3_600_000), ..RoundFilter::default() };
    let part = read(folder.path(), &TraceOptions::default(), &filter).unwrap();
    assert_eq!((letters(&part).as_str(), part.trace.start_ms), ("a:+?- b:+?+", 1_646_118_000_000));
}

#[test]
fn a_log_of_changes_is_not_taken_for_checks() {
    let text = "node,hour,event\na,0,up\na,3,down\na,5,up\n";
    assert!(read_csv(text, &TraceOptions::default()).unwrap_err().to_string().contains("--rows changes"));
    let options = TraceOptions { rows: Some(RowKind::Changes), ..TraceOptions::default() };
    assert_eq!(letters(&read_csv(text, &options).unwrap()), "a:+++--+");
}

#[test]
fn the_summary_names_the_columns_and_the_share_that_is_up() {
    let file = read_with(
        &table("Host,ms,ts,ok", |node, minute, up| format!("{node},7,{},{up}", unix(minute))),
        "--status-column ok",
    );
    let summary = file.unwrap().summary;
    assert_eq!(
        summary.facts().into_iter().map(|(name, value)| format!("{name}: {value}")).collect::<Vec<_>>(),
        [
            "trace: t.csv, read as checks",
            "columns: time = `ts`, node = `Host`, status = `ok`",
            "up: 80.00 % of 10 checks; up = `1`; down = `0`"
        ]
    );

    let json = summary.json();
    assert_eq!(json["columns"], serde_json::json!({ "node": ["Host"], "time": ["ts"], "status": "ok", "values": [] }));
    assert_eq!(json["up_basis_points"], 8_000);

    let periods = read_with("node,up_from_hour,down_at_hour\na,0,4\nb,0,1\n", "").unwrap();
    assert_eq!(periods.summary.share, Share { up: 5, down: 3 });
}

#[test]
fn options_name_columns_values_and_the_order_of_dates() {
    let text = table("Report\nwho,day,at,code", |node, minute, up| {
        format!("{node},3/4/26,10:0{minute} AM,{}", [503, 200 + minute][usize::from(up)])
    });
    for columns in [
        "--node-column Who --time-column at --status-column code",
        "--node-column 1 --time-column 2,3 --status-column 4",
    ] {
        assert_table(&read_with(&text, &format!("{columns} --up 200-299 --date-order mdy")).unwrap(), "a", "b");
        assert_rejected(&text, columns, "day or the month", "--date-order dmy or --date-order mdy");
        assert_rejected(&text, &format!("{columns} --date-order mdy"), "`200` is not a status", "--up");
    }

    assert_rejected(&text, "--node-column whom", "no column `whom`; line 2 has `who`, `day`, `at`, `code`", "number");
    assert_rejected(&text, "--node-column who", "column for the status", "--status-column");
    assert_rejected("node,time,up\na,3/21/2026 10:00,1", "", "day or the month", "add --date-order mdy");
    assert_rejected("node,time,up\na,3/21/2026 10:00,1", "--date-order dmy", "does not have the order", "mdy");

    let words = table("node,time,state", |node, minute, up| {
        format!(
            "{node},04/03/2026 10:0{minute},{}",
            ["CRITICAL", if minute == 4 { "Warning" } else { "OK" }][usize::from(up)]
        )
    });
    assert_table(&read_with(&words, "--up ok,warning --date-order dmy").unwrap(), "a", "b");
}

#[test]
fn a_file_without_a_header_is_read_if_its_columns_are_clear() {
    let plain = table("# checks", |node, minute, up| format!("2026-03-04;10:0{minute}:00;{node};{up}"));
    assert_table(&read_with(&plain, "").unwrap(), "a", "b");
    let numbers = table("", |node, minute, up| format!("{},{},{up},35", u8::from(node == 'b'), unix(minute)));
    assert_rejected(&numbers, "", "does not show which column has the status", "--status-column 3");
    assert_table(&read_with(&numbers, "--node-column 1 --time-column 2 --status-column 3").unwrap(), "0", "1");
    let errors = table("who,when,error", |node, minute, up| format!("{node},{},{}", unix(minute), 1 - up));
    assert_rejected(&errors, "", "column for the time", "--time-column");
}

#[test]
fn long_lines_and_other_data_are_rejected() {
    let long = "x".repeat(source::ROW_BYTES as usize + (64 << 10));
    assert_rejected(&long, "", "the line has more than 8388608 bytes", "8 MiB");
    assert_rejected(&",".repeat(1_000_001), "", "more than 1000000 columns", "line of its own");
    let open_quote = format!("node,hour,up\n\"a,1,1\n{}", format!("{}\n", &long[..9_999]).repeat(900));
    assert_rejected(&open_quote, "", "the row has more than", "quote");
    assert_rejected(&format!("{{\"status\":\"{long}"), "", "a value has more than", "8 MiB");
    let endless = read(Path::new("/dev/zero"), &TraceOptions::default(), &RoundFilter::default()).unwrap_err();
    assert!(endless.message.contains("line 1 is not UTF-8"), "{endless}");
}

#[test]
fn lines_are_counted_across_pieces_with_any_line_end() {
    for (end, shift) in [("\r\n", 0), ("\r\n", 1), ("\r", 0)] {
        let text = format!("node,hour,up{}{}a,1,maybe", " ".repeat(shift), end.repeat(70_000));
        assert!(read_with(&text, "").unwrap_err().location.unwrap().ends_with(":70001"), "{end:?}");
    }
}

#[test]
fn an_error_names_the_cause_and_the_line() {
    for (text, message, location) in [
        ("", "no header", "t.csv"),
        ("node,start,end\na,1,2\n", "no header", "t.csv"),
        ("node,hour,reachable\na,1,0\n", "no header", "t.csv"),
        ("hour,status\n1,up\n1,down\n", "no header", "t.csv"),
        ("node,hour,up\na,1,1\nTotal,,1\n", "looks like a sum", ":3"),
        ("node,hour,up\na,1.000,1\n", "can be 1000 or a fraction", ":2"),
        ("node,hour,up\n", "no rows", "t.csv"),
        ("node,hour,up\r\na,1,1\r\n\r\na,2,maybe\r\n", "`maybe` is not a status", ":4"),
        ("node,time,up\na,01/02/2026 10:00,1\n", "day or the month", ":2"),
        ("node,time,up\na,46053.5,1\n", "is not a time", ":2"),
        ("node,day,up\na,1,1\na,2026-01-01,1\n", "mixed", ":3"),
        ("node,hour,up\na,1,1\n\"b,2,1\na,3,1\n", "a quote is not closed", ":3"),
        ("a,2026-01-01,1\nnode,time,up\nz,2026-01-01,1\n", "above the header", ":1"),
        ("node,hour,up\na,b,1,1\n", "4 cells", ":2"),
        ("node,hour,up\n\u{1b}[2J,1,1\n", "not the name", ":2"),
        ("node,hour,up\na,1,0\n", "no node is up", "t.csv"),
        ("node,up_from_hour,down_at_hour\na,5,2\n", "ends before", ":2"),
        ("node,up_from_hour,down_at_hour\na,0,9000000\n", "the limit is", "t.csv"),
        ("node,up_from,down_at\na,2026-01-01,2026-01-02\n", "how long a round is", "t.csv"),
    ] {
        let failure = read_csv(text, &TraceOptions::default()).unwrap_err();
        assert!(
            failure.message.contains(message) && failure.location.as_ref().unwrap().ends_with(location),
            "{text}: {failure}"
        );
    }
}
