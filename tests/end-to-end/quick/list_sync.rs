//! `nodes sync` over a connection that loses an answer, and with files whose columns change or whose rows have typos.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;

use cluster::kit::{find_member, get, program, run_err, start_super, until};
use serde_json::{Value, json};

/// Starts a proxy that closes a connection instead of forwarding an answer with this text. Returns its address.
fn start_losing_proxy(to: &str, lost: &'static str) -> String {
    let (listener, to) = (TcpListener::bind("127.0.0.1:0").unwrap(), to.to_string());
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let Ok(mut server) = TcpStream::connect(&to) else { return };
            let (mut requests, mut upstream) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut requests, &mut upstream));
            std::thread::spawn(move || {
                let (mut answer, mut piece) = (Vec::new(), [0; 4096]);
                while let Ok(size @ 1..) = server.read(&mut piece) {
                    answer.extend_from_slice(&piece[..size]);
                    if String::from_utf8_lossy(&answer).contains(lost) || client.write_all(&piece[..size]).is_err() {
                        break;
                    }
                }
                let _closed = client.shutdown(Shutdown::Both);
            });
        }
    });
    address
}

#[test]
fn a_sync_whose_answer_is_lost_reports_what_it_applied() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    std::fs::write(site.folder.join("list"), "http://127.0.0.1/a\nhttp://127.0.0.1/b\n").unwrap();
    let proxy = start_losing_proxy(site.api.trim_start_matches("http://"), r#""dry_run":false,"repeated":false"#);
    let line = format!("nodes sync list --yes --json --api {proxy} --token-file data/admin.token");
    let synced: Value = serde_json::from_str(&site.run_ok(&line.split(' ').collect::<Vec<_>>())).unwrap();
    let changes = synced["changes"].as_array().unwrap().len();
    assert_eq!(json!([synced["repeated"], synced["added"], changes]), json!([true, 2, 2]));
}

#[test]
fn a_later_sync_keeps_the_labels_of_its_list_or_fails() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let write = |header: &str, row: &str| {
        std::fs::write(site.folder.join("list.csv"), format!("id,url,{header}\none,http://127.0.0.1/,{row}\n"))
            .unwrap();
    };
    let sync = ["nodes", "sync", "list.csv", "--yes"];
    let labels = || find_member(&site.api, "one").unwrap()["labels"].take();

    write("tier,weight", "gold,0");
    assert!(site.run_ok(&sync).contains("not published: `tier`"));
    assert_eq!(labels(), json!({ "weight": "0" }));
    let preview = site.run_ok(&[&sync[..], &["--labels", "tier,weight"]].concat());
    assert!(preview.contains("labels: tier (such as gold), weight (such as 0)"));

    write("tier,weight,a,b,c,d,e,f,notes", "gold,0,1,1,1,1,1,1,moves in May");
    assert!(site.run_ok(&sync).contains("nothing changed"));

    std::fs::write(site.folder.join("list.csv"), "id,url,tier,weight\none,http://127.0.0.1/,gold").unwrap();
    let (code, error) = run_err(&site.folder, &sync);
    assert!(code == 1 && error.contains("ends within its last row, which has no cell for `weight`"), "{error}");

    write("level,weight", "gold,5");
    let (code, error) = run_err(&site.folder, &sync);
    assert!(code == 1 && error.contains("`tier`") && error.contains("--labels weight"), "{error}");
    assert_eq!(labels(), json!({ "tier": "gold", "weight": "0" }));

    let preview = site.run_ok(&[&sync[..], &["--labels", "level,weight"]].concat());
    assert!(preview.contains("1 node loses the label `tier`: one (gold)"), "{preview}");
    assert_eq!(labels(), json!({ "level": "gold", "weight": "5" }));
    assert!(site.run_ok(&sync).contains("nothing changed"));
}

#[test]
fn a_list_that_breaks_off_in_its_last_cell_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let write = |text: &str| std::fs::write(site.folder.join("list.csv"), text).unwrap();

    for (list, text) in [
        ("urls", "id,url\none,http://127.0.0.1/a/linux"),
        ("labels", "id,url,country\ntwo,http://127.0.0.1/b,DE"),
        ("ids", "url,id\nhttp://127.0.0.1/c,three"),
        ("lines", "http://127.0.0.1/d/linux"),
    ] {
        let sync = ["nodes", "sync", "list.csv", "--yes", "--list", list];
        write(text);
        site.run_ok(&sync);

        let cut = &text[..text.len() - 1];
        write(cut);
        let (code, error) = run_err(&site.folder, &sync);
        assert!(code == 1 && error.contains("ends within its last cell"), "{list}: {error}");

        write(&format!("{cut}\n"));
        assert!(!site.run_ok(&sync).contains("nothing changed"), "{list}");
    }
}

#[test]
fn a_spoilt_row_keeps_its_node_and_fails_the_sync_even_if_nobody_reads_the_output() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let write = |row: &str| {
        let text = format!("id,url,enabled,country\nm1,@1,yes,DE\n{row}\nm3,@3,yes,DE\n");
        std::fs::write(site.folder.join("list.csv"), text.replace('@', "http://127.0.0.1/p")).unwrap();
    };
    let sync = ["nodes", "sync", "list.csv", "--yes"];
    let sync_into_closed_pipe = || {
        let (_, pipe) = std::io::pipe().unwrap();
        let mut command = Command::new(program());
        command.args(sync).args(["--config", "node.toml"]).current_dir(&site.folder);
        command.stdout(pipe).output().unwrap().status.code()
    };

    write("m2,@2,yes,DE");
    assert_eq!(sync_into_closed_pipe(), Some(0));
    assert!(site.run_ok(&sync).contains("nothing changed"));

    for row in [
        "#N/A,@2,yes,DE",
        "#REF!,@2,yes,DE",
        "m3,@2,yes,DE",
        "m1,@2,yes,DE",
        "m2;@2;yes;DE",
        "m2 @2,yes,NO",
        ",@2,maybe,DE",
        "m2,@1,yes,DE",
        "m2,@3,yes,DE",
    ] {
        write(row);
        assert_eq!(sync_into_closed_pipe(), Some(1), "{row}");
        write("m2,@2,yes,DE");
        assert!(site.run_ok(&sync).contains("nothing changed"), "{row}");
    }
}

#[test]
fn a_column_is_published_once_an_active_policy_reads_it() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    std::fs::write(site.folder.join("list.csv"), "id,url,tier,phone\none,http://127.0.0.1/,gold,123\n").unwrap();
    let labels_after_sync = || {
        site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);
        find_member(&site.api, "one").unwrap()["labels"].take()
    };
    let config = r#"{"rules":[{"labels":{"tier":"gold"},"points":30}]}"#;
    let stage = ["policy", "stage", "reward", "builtin:reward-table", "--policy-config", config];

    site.run_ok(&stage);
    assert_eq!(labels_after_sync()["tier"], Value::Null, "a candidate chooses no column");

    site.run_ok(&[&stage[..], &["--activate", "--accept-warnings"]].concat());
    let is_active = || get(&site.api, "/v1/policies")["slots"]["reward"]["active"]["name"] == "reward-table";
    until("the activation", || is_active().then_some(()));
    assert_eq!(labels_after_sync(), json!({ "tier": "gold" }));
}
