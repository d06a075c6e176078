//! Commands and webhooks use `HTTPS_PROXY`, and no other proxy.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use cluster::kit::{Website, program};

const VARIABLES: [&str; 4] = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"];

/// Starts a proxy that connects each client with `server`. Returns its address, and the heads of the requests to it.
fn start_proxy(server: SocketAddr) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, heads) = channel();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let lines = BufReader::new(&client).lines().map_while(Result::ok);
            sender.send(lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")).unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();

            let server = TcpStream::connect(server).unwrap();
            for (mut from, mut to) in [(client.try_clone().unwrap(), server.try_clone().unwrap()), (server, client)] {
                thread::spawn(move || io::copy(&mut from, &mut to));
            }
        }
    });
    (address, heads)
}

/// Runs a command with only these variables for proxies. Returns whether it has succeeded, and its errors.
fn run_with(arguments: &[&str], variables: &[(&str, &str)]) -> (bool, String) {
    let mut command = Command::new(program());
    for name in VARIABLES {
        command.env_remove(name).env_remove(name.to_lowercase());
    }
    let output = command.args(arguments).envs(variables.iter().copied()).stdin(Stdio::null()).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into())
}

#[test]
fn only_https_uses_the_proxy_unless_no_proxy_names_the_host() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("server.pem");
    let website = || Website::fixed("200 OK", r#"{"round": 12}"#);
    let (secure, _) = website().with_tls("localhost", &file).start_thread(Ipv4Addr::LOCALHOST);
    let (plain, _) = website().start_thread(Ipv4Addr::LOCALHOST);
    let (proxy, heads) = start_proxy(secure);

    let proxy = format!("http://ann:word@{proxy}");
    let https = format!("https://localhost:{}/hidden", secure.port());
    let http = format!("http://{plain}/hidden");
    let others =
        [("HTTP_PROXY", proxy.as_str()), ("ALL_PROXY", proxy.as_str()), ("SSL_CERT_FILE", file.to_str().unwrap())];

    let with_port = format!("localhost:{}", secure.port());

    for command in [["status", "--json", "--api"], ["notify", "test", "--webhook"]] {
        for (url, variable, no_proxy, uses_proxy) in [
            (&https, "HTTPS_PROXY", "", true),
            (&https, "https_proxy", "other.example", true),
            (&https, "HTTPS_PROXY", "other.example,localhost", false),
            (&https, "HTTPS_PROXY", with_port.as_str(), true),
            (&https, "http_proxy", "", false),
            (&http, "HTTPS_PROXY", "", false),
        ] {
            // An empty variable does not hide its other spelling.
            let [upper, lower] = if command[0] == "status" { ["", no_proxy] } else { [no_proxy, ""] };
            let variables =
                [&others[..], &[(variable, proxy.as_str()), ("NO_PROXY", upper), ("no_proxy", lower)]].concat();
            let (has_succeeded, errors) = run_with(&[&command[..], &[url.as_str()]].concat(), &variables);
            assert!(has_succeeded, "{command:?} {url} {variables:?}: {errors}");

            let seen: Vec<String> = heads.try_iter().collect();
            assert_eq!(!seen.is_empty(), uses_proxy, "{command:?} {url} {variables:?}");
            for head in seen {
                assert!(head.starts_with(&format!("CONNECT localhost:{} ", secure.port())), "{head}");
                assert!(head.contains("Basic YW5uOndvcmQ=") && !head.contains("hidden"), "{head}");
            }
        }
    }
}

#[test]
fn an_unusable_proxy_is_named_without_its_password_or_the_url_of_the_hook() {
    let closed = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let hook = format!("https://{closed}/hidden");

    for proxy in [format!("http://ann:hidden@{closed}"), "http://ann:hidden@[".into()] {
        let (has_succeeded, errors) =
            run_with(&["notify", "test", "--webhook", &hook], &[("HTTPS_PROXY", proxy.as_str())]);
        assert!(!has_succeeded && errors.contains("HTTPS_PROXY") && !errors.contains("hidden"), "{errors}");
    }
}

#[test]
fn plain_http_reads_no_certificate_authorities() {
    let folder = tempfile::tempdir().unwrap();
    let missing = folder.path().join("missing");
    let variables = ["SSL_CERT_FILE", "SSL_CERT_DIR"].map(|name| (name, missing.to_str().unwrap()));
    let (server, _) = Website::fixed("200 OK", r#"{"round": 12}"#).start_thread(Ipv4Addr::LOCALHOST);

    let (has_succeeded, errors) = run_with(&["status", "--json", "--api", &format!("http://{server}")], &variables);
    assert!(has_succeeded, "{errors}");
    let (_, errors) = run_with(&["status", "--json", "--api", &format!("https://{server}")], &variables);
    assert!(errors.contains("SSL_CERT_FILE cannot be read"), "{errors}");
}
