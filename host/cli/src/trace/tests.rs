use super::*;

fn read_csv(text: &str, options: &TraceOptions) -> Result<TraceFile, Failure> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("t.csv"), text).unwrap();
    read(folder.path(), options)
}

/// Each node with one letter for each round.
fn letters(file: &TraceFile) -> String {
    let mut rows: Vec<(String, char)> = file.trace.names.iter().map(|name| (format!("{name}:"), '?')).collect();
    for round in &file.trace.rounds {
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
    assert_eq!(letters(&read(folder.path(), &TraceOptions::default()).unwrap()), "a:++?-- b:++?++");
    let filter = RoundFilter { last_round: Some(4), span_ms: Some(3 * 3_600_000), ..RoundFilter::default() };
    let part = read(folder.path(), &TraceOptions { filter, ..TraceOptions::default() }).unwrap();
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
fn an_error_names_the_cause_and_the_line() {
    for (text, message, location) in [
        ("", "no header", "t.csv"),
        ("node,start,end\na,1,2\n", "no header", "t.csv"),
        ("node,hour,reachable\na,1,0\n", "no header", "t.csv"),
        ("hour,status\n1,up\n1,down\n", "no header", "t.csv"),
        ("node,hour,up\na,1,1\nTotal,1,1\n", "looks like a sum", ":3"),
        ("node,hour,up\na,1.000,1\n", "can be 1000 or a fraction", ":2"),
        ("node,hour,up\n", "no rows", "t.csv"),
        ("node,hour,up\r\na,1,1\r\n\r\na,2,maybe\r\n", "`maybe` is not a status", ":4"),
        ("node,time,up\na,01/02/2026 10:00,1\n", "day or the month", ":2"),
        ("node,time,up\na,46053.5,1\n", "is not a time", ":2"),
        ("node,day,up\na,1,1\na,2026-01-01,1\n", "mixed", ":3"),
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
