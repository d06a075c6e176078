//! Followers that serve HTTP and HTTPS share one pool, under one check.

use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use cluster::kit::{Process, Site, WebServer, Website, program, try_get, until};
use serde_json::json;

const CHECKS: &str = "[checks]\nmode = \"observe\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n";

#[test]
fn a_follower_with_tls_passes_an_http_check_and_is_in_the_pool_with_https() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, CHECKS);
    let authority = folder.path().join("authority.pem");
    let secure = Website::fixed("200 OK", "").with_tls("mirror.example", &authority);
    let secure_port = secure.start(Ipv4Addr::LOCALHOST).address.port();
    let plain_port = WebServer::start(Ipv4Addr::LOCALHOST, "200 OK").address.port();
    let mut command = Command::new(program());
    command.arg("run").env("SSL_CERT_FILE", &authority);
    let _supernode = Process::spawn("super-1", &site.folder, &mut command, Stdio::piped());
    until("the first round", || try_get(&site.api, "/v1/status").filter(|status| status["round"].as_u64() > Some(1)));

    let services = [("plain", plain_port, ""), ("secure", secure_port, "tls = true\nname = \"mirror.example\"\n")];
    let _followers = services.map(|(name, port, more)| {
        let follower = Site::of_follower(folder.path(), name, &site);
        follower.add_config(&format!("[service]\nport = {port}\n{more}"));
        follower.start()
    });
    let pool = until("a pool of both followers", || {
        try_get(&site.api, "/v1/pool").filter(|pool| pool["entries"].as_array().is_some_and(|all| all.len() == 2))
    });
    assert_eq!(pool["transport"], "http");
    let entry = |name: &str| {
        let entry = pool["entries"].as_array().unwrap().iter().find(|entry| entry["name"] == name).unwrap();
        json!([entry["scheme"], entry["port"], entry["server_name"]])
    };
    assert_eq!(entry("plain"), json!(["http", plain_port, null]));
    assert_eq!(entry("secure"), json!(["https", secure_port, "mirror.example"]));
}
