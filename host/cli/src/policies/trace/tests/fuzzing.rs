//! Damaged traces.

use super::*;

fn fuzz_files(samples: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("t.csv");

    fuzz::check(samples, |bytes| {
        std::fs::write(&path, bytes).unwrap();
        let Ok(file) = read(&path, &TraceOptions::default(), &RoundFilter::default()) else { return false };
        let mut changes = file.rounds.iter().flat_map(|round| round.unwrap().changes);
        assert!(changes.all(|(node, _)| (node as usize) < file.trace.names.len()));
        true
    });
}

#[test]
fn fuzz_traces_in_csv() {
    fuzz_files(&[
        "node,round,status\nb,1,up\na,1,1\na,2,0\na,2,1\na,4,DOWN\nb,2,ok\nb,4,1\n",
        "Uptime\r\n\r\nMinute;a;b\r\n0;1;\r\n;;\r\n1;0;1\r\n",
        "node,round,reading.temp,data\na,1,-3.5,0xff\nb,1,,7\na,2,1e3,\n",
        "hour\thost\n0\ta\n1\ta\n1\tb\n2\tb\n",
        "node,up_from_hour,down_at_hour\na,0,2\na,1,3\nb,1,2\nb,2,4\n",
        "Date,Time,Host,Up,ms\n2026-01-31,0:00:01,a,1,5\n2026-01-31,0:01:00,a,1,5\n2026-01-31,0:02:01,a,0,\n",
        ",result,table,_time,a\n,,0,2026-03-04T10:00:00Z,1\n,,0,2026-03-04T10:01:00Z,0\n",
        &table("name,time,url,success", |node, minute, up| format!("ping,{}000000000,{node},{up}", unix(minute))),
    ]);
}

#[test]
fn fuzz_traces_in_json() {
    let series = r#"[{"metric":{"instance":"a"},"values":[[1772618400,"1"],[1772618460,"1"],[1772618520,"0"]]}]"#;
    fuzz_files(&[series, &format!(r#"{{"status":"success","data":{{"resultType":"matrix","result":{series}}}}}"#)]);
}
