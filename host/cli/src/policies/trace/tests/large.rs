//! Traces with more marks than the sorter has in memory.

use std::io::Write as _;
use std::os::fd::AsRawFd as _;

use super::*;

const NODES: u64 = 30;
const MINUTES: u64 = 2_400;

/// All nodes are up in the first minute. Then they change in every minute, so the changes do not fit into memory either.
const fn is_up(node: u64, minute: u64) -> bool {
    minute == 0 || (node + minute).is_multiple_of(2)
}

fn expected() -> String {
    let letters = |node| (0..MINUTES).map(|minute| if is_up(node, minute) { '+' } else { '-' }).collect::<String>();
    (0..NODES).map(|node| format!("n{node:02}:{}", letters(node))).collect::<Vec<_>>().join(" ")
}

fn read_from_pipe(text: &str) -> Result<TraceFile, Failure> {
    let (reader, mut writer) = std::io::pipe().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(move || writer.write_all(text.as_bytes()));
        let path = format!("/dev/fd/{}", reader.as_raw_fd());
        let file = read(Path::new(&path), &TraceOptions::default(), &RoundFilter::default());
        drop(reader);
        file
    })
}

fn checks() -> Vec<String> {
    let row = |(minute, node)| format!("n{node:02},{},{minute},{}\n", node % 7, u8::from(is_up(node, minute)));
    (0..MINUTES).flat_map(|minute| (0..NODES).map(move |node| (minute, node))).map(row).collect()
}

#[test]
fn checks_are_read_from_a_pipe_in_any_order() {
    let mut rows = checks();
    for _ in 0..2 {
        let file = read_from_pipe(&format!("node,port,minute,up\n{}", rows.concat())).unwrap();
        assert!(letters(&file) == expected());
        assert_eq!((file.summary.share.up + file.summary.share.down, file.summary.notes.len()), (NODES * MINUTES, 0));
        rows.sort_by_cached_key(|row| kernel::Digest::of(row.as_bytes()));
    }
}

#[test]
fn the_last_rows_count_as_much_as_the_first() {
    let text = format!("node,port,minute,up\n{}", checks().concat());
    let failure = read_from_pipe(&format!("{text}n00,0,7,maybe\n")).unwrap_err();
    assert!(failure.location.unwrap().ends_with(&format!(":{}", NODES * MINUTES + 2)));
    let failure = read_from_pipe(&format!("{text}n00,99,1,1\nn00,99,2,1\n")).unwrap_err();
    assert!(failure.message.contains("in round 2 (1 contradiction in all), and `n00` has several values in `port`"));
}

#[test]
fn series_with_the_same_name_are_one_node() {
    let series = |node: u64, minutes: std::ops::Range<u64>| {
        let values = minutes.map(|minute| format!(r#"[{},"{}"]"#, unix(minute), u8::from(is_up(node, minute))));
        format!(r#"{{"metric":{{"instance":"n{node:02}"}},"values":[{}]}}"#, values.collect::<Vec<_>>().join(","))
    };
    let halves = [MINUTES / 2..MINUTES, 0..MINUTES / 2];
    let all = halves.iter().flat_map(|half| (0..NODES).map(|node| series(node, half.clone())));
    let file = read_from_pipe(&format!("[{}]", all.collect::<Vec<_>>().join(","))).unwrap();
    assert!(letters(&file) == expected());
}
