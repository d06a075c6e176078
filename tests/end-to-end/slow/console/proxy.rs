//! The console, the API and commands behind nginx with a password of its own.

use std::process::{Command, Stdio};

use cluster::kit::browser::HOST;
use cluster::kit::{Process, find_program, free_address, request, run_err, run_ok, start_super, until};
use serde_json::json;

use super::tab::Tab;
use crate::event_streams::write_nginx_config;

#[test]
fn visitors_and_operators_pass_a_proxy_with_a_password() {
    let Some(nginx) = find_program(&["nginx"]) else {
        test_support::skip("no proxy with a password was tested: run apt-get install nginx");
        return;
    };
    let temporary = tempfile::tempdir().unwrap();
    let (folder, address) = (temporary.path(), free_address());
    let (site, _node) = start_super(folder, "");
    std::fs::write(folder.join("users"), "ann:{PLAIN}secret\n").unwrap();
    let location = format!(
        "auth_basic staff; auth_basic_user_file users; proxy_set_header Host $http_host; proxy_pass {};",
        site.api
    );
    let mut command = Command::new(nginx);
    command.arg("-p").arg(folder).arg("-c").arg(write_nginx_config(folder, &address.to_string(), &location));
    let _proxy = Process::spawn("nginx", folder, &mut command, Stdio::piped());

    let (api, with_password) = (format!("http://{address}"), format!("http://ann:secret@{address}"));
    until("a public read", || {
        let answer = request(&api, "GET", "/v1/nodes", &[("authorization", "Basic YW5uOnNlY3JldA==")], b"").ok()?;
        answer.json.get("nodes").map(drop)
    });
    assert!(run_err(folder, &["nodes", "--api", &api]).1.contains("a proxy asks for its own password"));
    let add = format!("operators add ada --role admin --api {with_password} --token-file super-1/data/admin.token");
    let token = run_ok(folder, &add.split(' ').collect::<Vec<_>>());

    let Some(mut tab) = Tab::start() else { return };
    // The browser remembers this password like one from its dialog.
    tab.call("Page.navigate", &json!({ "url": format!("http://ann:secret@{HOST}:{}/", address.port()) }));
    tab.see("[role=status]", "Live");
    tab.open(&api, "operators");
    tab.click("header button", "Sign in");
    tab.send_token("mistyped");
    tab.see("[role=alert]", "token is wrong");
    tab.sign_in(token.trim());
    tab.see("td", "ada");
    tab.see("[role=status]", "Live");
}
