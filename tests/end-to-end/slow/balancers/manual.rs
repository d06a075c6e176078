//! The manual's configs and its reload command, with a large pool.

use std::net::Ipv4Addr;
use std::process::Command;

use cluster::kit::{WebServer, find_program, program, repository};
use kernel::rules::members::list::key_of;
use serde_json::json;

use super::nginx_config;

const SERVERS: u32 = 10_000;

fn page(name: &str) -> String {
    std::fs::read_to_string(repository().join("host/docs").join(name)).unwrap()
}

/// Stands in for a super, which would take long to check a pool of this size.
fn serve_large_pool() -> WebServer {
    let entry = |n: u32| {
        let (node, host) = (key_of("large", &n.to_string()).to_string(), Ipv4Addr::from(0x7f01_0000 + n).to_string());
        json!({ "node": node, "class": 0, "address": format!("{host}:80"), "host": host, "port": 80,
            "old": false, "labels": {}, "origin": { "approved": false, "round": 0 } })
    };
    let entries: Vec<_> = (0..SERVERS).map(entry).collect();
    let pool = json!({ "state": "current", "round": 1, "transport": "http", "entries": entries });
    WebServer::with_body(Ipv4Addr::LOCALHOST, "200 OK\r\ncontent-type: application/json", &pool.to_string())
}

#[test]
fn nginx_takes_a_large_pool_and_a_failed_reload_is_reported() {
    let Some(nginx) = find_program(&["nginx"]) else {
        test_support::skip("the manual's configs were not tested, because nginx is missing: run .ci/install");
        return;
    };
    let (folder, api) = (tempfile::tempdir().unwrap(), serve_large_pool());
    let shell = |line: &str| {
        let output = Command::new("sh").args(["-c", line]).current_dir(folder.path()).output().unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let configure = |http: &str| std::fs::write(folder.path().join("config"), nginx_config(http)).unwrap();
    let nginx = format!("\"{}\" -p . -c config -e error.log", nginx.display());
    let watch = format!(
        "'{}' pool watch --once --format nginx --out-file pool.conf --api {}",
        program().display(),
        api.address
    );
    let pages = ["reference/pool-rules.md", "mirrors.md"].map(page);

    configure("upstream pool { zone pool 64k; include pool.conf; }");
    let reload = pages[0].lines().find_map(|line| line.split_once(" -- ")).unwrap().1.replace("nginx", &nginx);
    let (is_ok, text) = shell(&format!("{watch} -- {reload}"));
    assert!(!is_ok && text.contains("with 10000 nodes") && text.contains("no memory"), "{text}");
    let (_, text) = shell(&format!("{watch} -- true -s reload"));
    assert!(text.contains("test the config first"), "{text}");

    for page in pages {
        configure(page.lines().find(|line| line.starts_with("upstream ")).unwrap());
        let (is_ok, text) = shell(&format!("{nginx} -t"));
        assert!(is_ok, "{text}");
    }
}
