//! Event streams as users read them: through nginx, and in a browser. Both clients lose their connection before they
//! have received an event.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};

use cluster::kit::browser::find_chromium;
use cluster::kit::{
    Process, Site, TIMEOUT, find_program, free_address, send_request, start_super, try_get, until, wait_for_round,
};
use serde_json::Value;
use test_support::event_source::{Connection, EventSource};

const STREAM: &str = "/v1/events?kinds=settings";

/// Changes a setting, which publishes an event.
fn change_setting(site: &Site, value: &str) {
    site.run_ok(&["cluster", "set", "guardrails.points_member", value]);
}

fn request_stream(address: &str, path: &str, source: &EventSource) -> TcpStream {
    send_request(address, "GET", path, source.header().as_slice(), b"").unwrap()
}

/// Reads the head of a response.
fn read_head(stream: TcpStream) -> BufReader<TcpStream> {
    let (mut reader, mut line) = (BufReader::new(stream), String::new());
    reader.read_line(&mut line).unwrap();
    assert!(line.contains(" 200 "), "{line}");
    while !line.trim_end().is_empty() {
        line.clear();
        reader.read_line(&mut line).unwrap();
    }
    reader
}

/// Reads events until the new value of the setting arrives.
fn wait_for_value(reader: &mut BufReader<TcpStream>, connection: &mut Connection<'_>, value: &str) {
    loop {
        // Unlike a plain read, this continues after a pause of the process has interrupted it.
        let mut bytes = Vec::new();
        reader.read_until(b'\n', &mut bytes).unwrap();
        assert!(!bytes.is_empty(), "the stream ended before {value}");
        for message in connection.read(&bytes) {
            assert_eq!(message.kind, "settings", "{message:?}");
            if serde_json::from_str::<Value>(&message.data).unwrap()["to"] == value {
                return;
            }
        }
    }
}

/// Writes a config with the defaults of Debian's package. Only paths and the way in which the process runs differ.
pub fn write_nginx_config(folder: &Path, address: &str, location: &str) -> PathBuf {
    let temporary: String = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path {};\n", folder.join(kind).display()))
        .concat();
    let text = format!(
        "daemon off;\nmaster_process off;\npid {folder}/nginx.pid;\nerror_log {folder}/error.log;\nevents {{}}\n\
         http {{\naccess_log off;\n{temporary}sendfile on;\ntcp_nopush on;\ngzip on;\n\
         server {{ listen {address}; location / {{ {location} }} }}\n}}\n",
        folder = folder.display()
    );
    let file = folder.join("nginx.conf");
    std::fs::write(&file, text).unwrap();
    file
}

#[test]
fn events_pass_nginx_at_once_and_survive_its_restart() {
    let Some(nginx) = find_program(&["nginx"]) else {
        test_support::skip("event streams were not read through nginx: run apt-get install nginx");
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let (site, _node) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    let address = free_address().to_string();
    let config = write_nginx_config(folder.path(), &address, &format!("proxy_pass {};", site.api));
    let start = || {
        let mut command = Command::new(&nginx);
        command.arg("-p").arg(folder.path()).arg("-c").arg(&config);
        let process = Process::spawn("nginx", folder.path(), &mut command, Stdio::piped());
        until("nginx to answer", || try_get(&address, "/v1/status"));
        process
    };

    let proxy = start();
    let mut source = EventSource::default();
    let mut reader = read_head(request_stream(&address, STREAM, &source));
    // If nginx buffered the response, the first event would not arrive until the buffer is full.
    let mut first = String::new();
    while !first.ends_with("\n\n") {
        assert_ne!(reader.read_line(&mut first).unwrap(), 0, "the stream ended");
    }
    assert_eq!(source.connect().read(first.as_bytes()), []);
    drop(proxy);
    change_setting(&site, "900");

    let _proxy = start();
    let mut reader = read_head(request_stream(&address, STREAM, &source));
    let mut connection = source.connect();
    wait_for_value(&mut reader, &mut connection, "900");
    change_setting(&site, "800");
    wait_for_value(&mut reader, &mut connection, "800");
}

/// Reports each event to the server of the test.
const PAGE: &str = r#"<!doctype html><title>Events</title><script>
const source = new EventSource("/v1/events?kinds=settings");
for (const kind of ["settings", "lagged"]) {
    source.addEventListener(kind, (event) => fetch(`/report/${kind}/${JSON.parse(event.data).to}`));
}
</script>"#;

/// A request of the browser that the test handles.
enum BrowserRequest {
    /// The page opens its event stream.
    Stream(TcpStream, EventSource),
    /// The page received an event.
    Report(String),
}

/// Answers a request of the browser, or passes it to the test.
fn answer(connection: TcpStream, requests: &Sender<BrowserRequest>) -> std::io::Result<()> {
    let head: Vec<String> =
        BufReader::new(&connection).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
    if path == STREAM {
        let mut fields = head.iter().filter_map(|line| line.split_once(": "));
        let last = fields.find(|(name, _)| name.eq_ignore_ascii_case("last-event-id")).map(|(_, id)| id);
        // The test may have ended.
        let _ = requests.send(BrowserRequest::Stream(connection, EventSource::after(last.unwrap_or_default())));
        return Ok(());
    }
    let (status, body) = if path == "/" { ("200 OK", PAGE) } else { ("404 Not Found", "") };
    let length = body.len();
    write!(
        &connection,
        "HTTP/1.1 {status}\r\ncontent-type: text/html\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )?;
    if let Some(report) = path.strip_prefix("/report/") {
        let _ = requests.send(BrowserRequest::Report(report.to_owned()));
    }
    Ok(())
}

/// Serves the page on a port that the system chooses.
fn serve_page() -> (String, Receiver<BrowserRequest>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for connection in listener.incoming().map_while(Result::ok) {
            let sender = sender.clone();
            // Browsers also open connections on which they send nothing, so each one needs a thread.
            std::thread::spawn(move || answer(connection, &sender));
        }
    });
    (url, requests)
}

#[test]
fn page_receives_events_that_happen_while_its_browser_reconnects() {
    let Some(chromium) = find_chromium() else {
        test_support::skip("event streams were not read in a browser: run apt-get install chromium");
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let (site, _node) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    let node = site.api.trim_start_matches("http://");
    let (url, requests) = serve_page();
    let next = || requests.recv_timeout(TIMEOUT).expect("the browser sent no request");
    let profile = folder.path().join("profile");
    let _browser = Process::spawn(
        "chromium",
        folder.path(),
        Command::new(chromium)
            .args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run"])
            // The browser must only reach this test.
            .args(["--disable-background-networking", "--disable-component-update", "--disable-sync"])
            .arg("--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1")
            // Without a port for debugging, a headless browser exits once the page is loaded.
            .arg("--remote-debugging-port=0")
            .arg(format!("--user-data-dir={}", profile.display()))
            .arg(url)
            .env("HOME", folder.path()),
        Stdio::null(),
    );

    let BrowserRequest::Stream(mut browser, first) = next() else { panic!("the page reports an event too early") };
    assert_eq!(first.header(), None);
    // Forward the response up to the end of the first event, which has no data. Then close the connection.
    let (mut forwarded, mut from_node) = (Vec::new(), request_stream(node, STREAM, &first));
    while !forwarded.ends_with(b"\n\n") {
        let mut byte = [0];
        from_node.read_exact(&mut byte).unwrap();
        forwarded.extend(byte);
    }
    browser.write_all(&forwarded).unwrap();
    drop(browser);
    change_setting(&site, "900");

    let BrowserRequest::Stream(mut browser, again) = next() else { panic!("the page reports an event too early") };
    assert_ne!(again.header(), None);
    let mut from_node = request_stream(node, STREAM, &again);
    std::thread::spawn(move || std::io::copy(&mut from_node, &mut browser));
    for value in ["900", "800"] {
        if value == "800" {
            change_setting(&site, value);
        }
        let BrowserRequest::Report(report) = next() else { panic!("the browser reconnected") };
        assert_eq!(report, format!("settings/{value}"));
    }
}
