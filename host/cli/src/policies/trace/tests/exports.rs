//! The exports of well-known programs.

use serde_json::{Value, json};

use super::*;

#[test]
fn prometheus_is_read_as_csv_and_as_json() {
    let csv = table("__name__,instance,job,node,timestamp,value", |node, minute, up| {
        format!("up,{node},app,worker,{},{up}", unix(minute))
    });
    assert_table(&read_with(&csv, "").unwrap(), "worker a", "worker b");

    let series = |labels: Value, letters: &str| {
        let values =
            (0..).zip(letters.chars()).map(|(minute, c)| json!([unix(minute), u8::from(c == '+').to_string()]));
        json!({ "metric": labels, "values": values.collect::<Value>() })
    };
    let list = |a: Value, b: Value| json!([series(a, UP), series(b, OUTAGE)]);
    let answer = |result: &Value| json!({ "status": "success", "data": { "resultType": "matrix", "result": result } });

    let two = list(json!({ "instance": "a", "zone": "x" }), json!({ "instance": "b", "zone": "y" }));
    for text in [answer(&two).to_string(), format!("{:#}", answer(&two)), two.to_string()] {
        assert_table(&read_with(&text, "").unwrap(), "a", "b");
        assert_table(&read_with(&text, "--node-column zone").unwrap(), "x", "y");
        assert_rejected(&text, "--node-column pod", "the series have `instance`, `zone`", "one of these");
        assert_rejected(&text[..text.len() - 9], "", "EOF", "query_range");
    }

    let jobs = list(json!({ "instance": "a", "job": "dns" }), json!({ "instance": "a", "job": "web" })).to_string();
    assert_table(&read_with(&jobs, "").unwrap(), "a dns", "a web");
    assert!(read_with(&jobs, "--node-column instance").unwrap().summary.notes[0].contains("both up and down"));

    let metrics = list(json!({ "__name__": "up", "instance": "a" }), json!({ "__name__": "busy", "instance": "a" }));
    assert_rejected(&metrics.to_string(), "", "several metrics: `busy`, `up`", "only one");

    let instant = answer(&json!([{ "metric": { "instance": "a" }, "value": [unix(0), "1"] }]));
    assert_rejected(&instant.to_string(), "", "without checks", "query_range");
    assert_rejected(r#"{"status":"error","error":"parse error"}"#, "", "the query failed: `parse error`", "query");
}

#[test]
fn influxdb_1_names_the_measurement_and_not_the_node() {
    let plain =
        table("name,time,url,success", |node, minute, up| format!("ping,{}000000000,{node},{up}", unix(minute)));
    assert_table(&read_with(&plain, "").unwrap(), "a", "b");

    let grouped = table("name,tags,time,result_code", |node, minute, up| {
        format!("ping,url={node},{}000000000,{}", unix(minute), [2, 0][usize::from(up)])
    });
    assert_table(&read_with(&grouped, "").unwrap(), "url=a", "url=b");

    let by_hand = table("name,time,ip,status", |node, minute, up| format!("{node},{},10.0.0.1,{up}", unix(minute)));
    assert_table(&read_with(&by_hand, "").unwrap(), "a", "b");
}

#[test]
fn influxdb_2_is_read_one_field_at_a_time() {
    let header = "#group,false,false,true,false,false,true,true,true,true\n\
        #datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,long,string,string,string,string\n\
        #default,_result,,,,,,,,\n\
        ,result,table,_start,_time,_value,_field,_measurement,host,url";
    let field = |name: &str, values: [u8; 2]| {
        table(header, |node, minute, up| {
            let value = values[usize::from(up)];
            format!(",,0,2026-03-01T00:00:00Z,2026-03-04T10:0{minute}:00Z,{value},{name},ping,agent,{node}")
        })
    };

    assert_table(&read_with(&field("success", [0, 1]), "").unwrap(), "agent a", "agent b");

    let pivoted = ",result,table,_time,a\n,,0,2026-03-04T10:00:00Z,1\n,,0,2026-03-04T10:01:00Z,0\n";
    assert_eq!(letters(&read_with(pivoted, "").unwrap()), "a:+-");

    let both = format!("{}\n\n{}", field("packets_received", [0, 1]), field("result_code", [1, 0]));
    assert_rejected(&both, "", "different fields: `packets_received` and `result_code`", "--status-column");
    assert_table(&read_with(&both, "--status-column result_code --node-column url").unwrap(), "a", "b");
    assert_rejected(&both, "--status-column code", "no row of the field `code`", "name");
}

#[test]
fn gatus_is_read_as_csv_and_as_json() {
    let csv = table("endpoint_result_id,endpoint_id,success,status,hostname,timestamp", |node, minute, up| {
        format!("{node}{minute},{node},{up},200,example.org,2026-03-04 11:0{minute}:00 +0100 CET")
    });
    assert_table(&read_with(&csv, "").unwrap(), "a", "b");

    let endpoint = |key: &str, letters: &str| {
        let results = letters.chars().enumerate().map(
            |(minute, c)| json!({ "status": 200, "success": c == '+', "timestamp": format!("2026-03-04T10:0{minute}:00Z") }),
        );
        json!({ "name": "web", "key": key, "results": results.collect::<Value>() })
    };
    let statuses = json!([endpoint("eu_web", UP), endpoint("us_web", OUTAGE), { "key": "new", "results": null }]);
    assert_table(&read_with(&statuses.to_string(), "").unwrap(), "eu_web", "us_web");
}

#[test]
fn uptime_kuma_has_pending_checks_and_maintenance() {
    let rows = [1, 2, 0, 3, 1]
        .into_iter()
        .zip(0..)
        .map(|(status, minute)| format!("{minute},0,7,{status},{}\n", unix(minute)));
    let file = read_with(&format!("id,important,monitor_id,status,time\n{}", rows.collect::<String>()), "").unwrap();
    assert_eq!(letters(&file), "7:+--?+");
}
