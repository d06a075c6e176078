//! A check that asks only for a status still needs the start of the body.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener};

use cluster::kit::run;

/// Whether the built-in check passes a service that sends this reply, and then closes the connection.
fn passes(config: &str, reply: &'static str) -> bool {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let service = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(BufReader::new(&stream).lines().any(|line| line.unwrap().is_empty()));
        stream.write_all(reply.as_bytes()).unwrap();
    });

    let folder = tempfile::tempdir().unwrap();
    let done = run(folder.path(), &["check", &url, "--timeout", "1m", "--policy-config", config]);
    assert!(String::from_utf8_lossy(&done.stdout).contains(&url), "{done:?}");
    service.join().unwrap();
    done.status.success()
}

#[test]
fn a_get_fails_if_the_start_of_the_body_never_arrives() {
    let only_headers = "HTTP/1.1 200 OK\r\ncontent-length: 5000\r\n\r\n";
    assert!(!passes("{}", only_headers));
    assert!(!passes("{}", "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n"));

    assert!(passes("{}", "HTTP/1.1 200 OK\r\ncontent-length: 5000\r\n\r\nthe start"));
    assert!(passes("{}", "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"));
    assert!(passes("{}", "HTTP/1.1 204 No Content\r\n\r\n"));
    assert!(passes(r#"{"method":"HEAD"}"#, only_headers));
}
