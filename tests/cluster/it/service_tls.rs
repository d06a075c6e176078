//! Followers that serve HTTP and HTTPS share one pool, under one check.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use cluster::kit::{Process, Site, WebServer, program, try_get, until};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

const CHECKS: &str = "[checks]\nmode = \"observe\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n";

/// The config of a server with a new certificate for a name. The certificate is also written to a file.
pub(crate) fn server_config(name: &str, certificate_file: &Path) -> Arc<ServerConfig> {
    let certified = rcgen::generate_simple_self_signed(vec![name.into()]).unwrap();
    std::fs::write(certificate_file, certified.cert.pem()).unwrap();
    let key = PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(net::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certified.cert.der().clone()], key.into())
        .unwrap();
    Arc::new(config)
}

/// Answers over HTTPS only, as `mirror.example`, until the tests end. Returns its port.
fn serve_https(certificate_file: &Path) -> u16 {
    let (config, listener) =
        (server_config("mirror.example", certificate_file), TcpListener::bind("127.0.0.1:0").unwrap());
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream);
            if BufReader::new(&mut stream).lines().map_while(Result::ok).any(|line| line.is_empty()) {
                let _client_may_be_gone = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
            }
        }
    });
    port
}

#[test]
fn a_follower_with_tls_passes_an_http_check_and_is_in_the_pool_with_https() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, CHECKS);
    let authority = folder.path().join("authority.pem");
    let (secure_port, web_server) = (serve_https(&authority), WebServer::start(Ipv4Addr::LOCALHOST, "200 OK"));
    let plain_port = web_server.address.port();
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
