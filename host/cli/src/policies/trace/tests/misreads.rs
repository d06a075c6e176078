//! Files that suggest a wrong meaning. Each is rejected or gets a note, and an option gives the right result.

use super::*;

fn note(text: &str, arguments: &str) -> String {
    read_with(text, arguments).unwrap().summary.notes.concat()
}

#[test]
fn nodes_with_the_same_name_are_not_merged() {
    let ports = table("host,port,time,status", |node, minute, up| format!("h,{node},{},{up}", unix(minute)));
    let message = "`h` is both up and down at 2026-03-04 10:01:00Z (2 contradictions in all), and `h` has several values in `port`";
    assert_rejected(&ports, "", message, "--node-column host,port");
    assert_table(&read_with(&ports, "--node-column host,port").unwrap(), "h a", "h b");
    assert!(note(&ports, "--node-column host").contains("counts as up"));

    let staggered = table("id,name,time,status", |node, minute, up| {
        format!("{node},web,{},{up}", unix(minute) + u64::from(node == 'b') * 30)
    });
    assert!(note(&staggered, "--rows checks").contains("add --node-column name,id"));
    let unexplained = table("node,time,status", |_, minute, up| format!("a,{},{up}", unix(minute)));
    assert!(note(&unexplained, "").starts_with("`a` is both up and down"));
    assert!(note("host,port,up_from_hour,down_at_hour\nh,1,0,9\nh,2,0,3\n", "").contains("--node-column host,port"));
}

#[test]
fn a_new_address_or_a_row_number_is_no_sign_of_two_nodes() {
    let text = table("id,node,ip,time,status", |node, minute, up| {
        format!("{node}{minute},{node},10.0.0.{},{},{up}", minute / 3, unix(minute))
    });
    assert_table(&read_with(&text, "").unwrap(), "a", "b");
}

#[test]
fn row_numbers_are_not_taken_for_nodes() {
    let text = table("id,service,checked_at,status", |node, minute, up| {
        format!("{node}{minute},{node},{},{up}", unix(minute))
    });
    assert_rejected(&text, "--interval 1m", "each row has another value in `id`", "--node-column service");
    assert_table(&read_with(&text, "--node-column service").unwrap(), "a", "b");
}

#[test]
fn stable_nodes_do_not_hide_a_log_of_changes() {
    let text = "node,hour,status\na,0,up\nb,0,up\nc,0,up\nb,1,down\nb,3,up\na,6,up\nb,6,up\nc,6,up\n";
    assert_rejected(text, "", "single checks, or changes", "--rows changes");
    assert_eq!(letters(&read_with(text, "--rows changes").unwrap()), "a:+++++++ b:+--++++ c:+++++++");
    assert!(note(text, "--rows checks").starts_with("1 of 1 failed checks"));
}

#[test]
fn dates_with_an_hour_are_not_taken_for_unix_times() {
    let text = "node,time,status\na,2026030410,1\na,2026030411,0\n";
    assert_rejected(text, "", "Unix times, or dates", "--date-order ymd");
    let trace = read_with(text, "--date-order ymd").unwrap().trace;
    assert_eq!((trace.start_ms, trace.interval_ms), (unix(0) * 1_000, 3_600_000));
    assert_eq!(read_with(&text.replace("0411", "0470"), "").unwrap().trace.start_ms, 2_026_030_410_000);
}

#[test]
fn zero_may_mean_up() {
    let text = |name: &str| {
        table(&format!("host,time,{name}"), |node, minute, up| format!("{node},{},{}", unix(minute), 1 - up))
    };
    assert_rejected(&text("state"), "", "only 20.00 % of the statuses are up", "--up 0 or --up 1");
    assert!(note(&text("status"), "").ends_with("add --up 0"));
    assert_eq!(note(&text("state"), "--up 1"), "");
    assert_table(&read_with(&text("state"), "--up 0").unwrap(), "a", "b");
}

#[test]
fn two_spellings_of_a_name_get_a_note() {
    let note = |one: &str, other: &str| note(&format!("node,up_from_hour,down_at_hour\n{one},0,2\n{other},2,4\n"), "");
    assert!(note("Beta", "beta").starts_with("`Beta` and `beta` count as two nodes"));
    assert_eq!(note("caf\u{e9}", "caf\u{e8}") + &note("cafe", "cafe\u{301}"), "");
}

#[test]
fn names_that_look_equal_are_one_node() {
    for (plain, other) in [("new york", "new\u{a0}york"), ("caf\u{e9}", "cafe\u{301}")] {
        let file = read_with(&format!("node,round,status\n{other},1,up\n{plain},2,up\n"), "").unwrap();
        assert_eq!(file.trace.names, [plain]);
    }
}
