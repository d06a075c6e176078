//! Traces with the columns `data` and `reading.NAME`.

use kernel::model::members::readings::{self, MISSING};
use kernel::replay::backtest::ReportedValue;

use super::*;

/// For each round, the values that change with it.
fn values(file: &TraceFile) -> Vec<String> {
    let mut rounds = Vec::new();
    for round in file.rounds.iter().map(Result::unwrap) {
        let texts = round.values.iter().map(|(node, value)| {
            let node = &file.trace.names[*node as usize];
            match value {
                ReportedValue::Data(data) => format!("{node}:{data:#x}"),
                ReportedValue::Reading(name, MISSING) => format!("{node}:{name}="),
                ReportedValue::Reading(name, value) => format!("{node}:{name}={}", readings::format(*value)),
            }
        });
        rounds.push(texts.collect::<Vec<_>>().join(" "));
    }
    rounds
}

#[test]
fn readings_and_all_bits_of_data_reach_their_node_and_round() {
    let text = "node,round,status,reading.temp,data\nb,3,up,1e10,0x100000000\nb,2,up,-3.5,18446744073709551615\n\
                a,1,up,21.4,7.0\na,2,down,99,\na,3,up,,\n";
    let file = read_with(text, "--rows checks").unwrap();

    assert_eq!(letters(&file), "a:+-+ b:?++");
    assert_eq!(
        values(&file),
        ["a:temp=21.4 a:0x7", "b:temp=-3.5 b:0xffffffffffffffff", "b:temp= a:temp= b:0x100000000 a:0x0"]
    );
    assert_eq!(file.trace.settings().reading_names.to_string(), "temp");
    assert_eq!(file.summary.json()["columns"]["values"], serde_json::json!(["reading.temp", "data"]));
    assert_eq!(file.summary.notes, [""; 0]);
}

#[test]
fn a_table_of_readings_needs_no_status_and_a_round_has_the_last_one() {
    let rows = ["a,3,4", "a,0,9", "a,1,1", "a,2,3", "a,5,5"].join("\n");
    let file = read_with(&format!("node,minute,reading.temp\n{rows}\n"), "--interval 3m").unwrap();
    assert_eq!(letters(&file), "a:++");
    assert_eq!(values(&file), ["a:temp=3", "a:temp=5"]);
}

#[test]
fn the_first_selected_round_has_the_values_of_earlier_changes() {
    let text = "node,round,status,reading.temp\na,1,up,1\na,2,up,2\na,4,up,4\n";
    let mut file = read_with(text, "--rows changes").unwrap();
    let filter = RoundFilter { first_round: Some(3), ..RoundFilter::default() };
    file.rounds.select(&mut file.trace, &filter).unwrap();
    assert_eq!(values(&file), ["a:temp=2", "a:temp=4"]);
}

#[test]
fn a_cell_that_is_no_number_is_reported() {
    assert_rejected("node,round,reading.temp\na,1,21.4C\n", "", "the reading `temp` is `21.4C`", "decimal point");
    assert_rejected("node,round,reading.temp\na,1,\u{2013}3.5\n", "", "the reading `temp` is", "decimal point");
    assert_rejected("node,round,reading.pm2.5\na,1,7\n", "", "`pm2.5` is not a name", "rename");
    assert_rejected("node,time,data\na,2600-01-01 00:00:00,7\n", "", "after the year 2526", "time");

    let file = read_with("node,round,status,data\na,1,up,21.4\na,2,up,22.5\n", "").unwrap();
    assert!(file.summary.notes[0].contains("`21.4`, which are no whole numbers"), "{:?}", file.summary.notes);
}

#[test]
fn a_column_named_data_can_have_another_meaning() {
    for (text, arguments) in [
        ("node,data,status\na,2026-03-04 10:00:00,up\na,2026-03-04 10:01:00,up\n", "--time-column data"),
        ("node,round,data\na,1,up\na,2,up\n", "--status-column data"),
        ("round,data\n1,1\n2,1\n", ""),
    ] {
        let file = read_with(text, arguments).unwrap();
        assert_eq!(values(&file), ["", ""], "{text}");
    }
}

#[test]
fn an_unknown_column_gets_the_names_that_it_could_have() {
    assert_rejected("node,round,temp\na,1,21.4\n", "", "column for the status", "`reading.NAME`");
    assert_rejected("node,round,alive\na,1,up\n", "--status-column alvie", "no column `alvie`", "did you mean `alive`");
}

#[test]
fn a_file_of_measurements_may_have_odd_values_and_further_columns() {
    let rows = ["-.5", "+21.4", "3,5", "NaN", "#DIV/0!"]
        .into_iter()
        .zip(1..)
        .map(|(temp, round)| format!("a;DHT22;{round};{temp};87\n"));
    let file =
        read_with(&format!("node;sensor_type;round;reading.temp;humidity\n{}", rows.collect::<String>()), "").unwrap();

    assert_eq!(letters(&file), "a:+++++");
    assert_eq!(values(&file), ["a:temp=-0.5", "a:temp=21.4", "a:temp=3.5", "a:temp=", "a:temp="]);
    assert!(file.summary.notes[0].contains("ignored: `sensor_type`, `humidity`"), "{:?}", file.summary.notes);
    assert_rejected("node,round,reading.temp\na,1,\"1,000\"\n", "", "is `1,000`", "decimal point");
}
