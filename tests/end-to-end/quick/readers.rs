//! Readers of the API are kept apart from the rounds, and from each other.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use cluster::kit::{Site, start_super};

/// Sends a request as a proxy on this machine does, and returns the status with the open connection.
fn forward(site: &Site, visitor: u8, path: &str) -> (u16, BufReader<TcpStream>) {
    let mut connection = TcpStream::connect(site.api.trim_start_matches("http://")).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nx-forwarded-for: 198.51.100.{visitor}\r\n\r\n");
    connection.write_all(request.as_bytes()).unwrap();

    let mut connection = BufReader::new(connection);
    let mut line = String::new();
    connection.read_line(&mut line).unwrap();
    (line.split(' ').nth(1).unwrap().parse().unwrap(), connection)
}

#[test]
fn the_clients_of_a_trusted_proxy_have_shares_and_the_log_names_any_other_proxy_once() {
    for (config, status_of_next, named) in
        [("", 503, "127.0.0.1"), ("[rest]\ntrusted_proxies = [\"127.0.0.1\"]\n", 200, "198.51.100.1")]
    {
        let folder = tempfile::tempdir().unwrap();
        let (site, process) = start_super(folder.path(), config);
        let streams: Vec<_> = (0..300).map(|_| forward(&site, 1, "/v1/events?kinds=ban")).collect();
        assert_eq!(streams.iter().filter(|(status, _)| *status == 200).count(), 256);

        assert_eq!(forward(&site, 2, "/v1/events?kinds=ban").0, status_of_next);
        assert_eq!(forward(&site, 2, "/v1/pool").0, 200);

        drop(streams);
        let (_, log) = process.stop();
        let lines_with = |text: &str| log.iter().filter(|line| line.contains(text)).collect::<Vec<_>>();
        let advice = lines_with("rest.trusted_proxies");
        assert!(advice.len() == 1 && advice[0].contains(&format!("client={named} ")), "{advice:?}");
        // A refusal is logged once a minute, and this test may take longer.
        assert!((1..10).contains(&lines_with("too_many_streams").len()), "{log:#?}");
    }
}

/// The bytes that the threads for requests have written.
#[cfg(target_os = "linux")]
fn written_by_request_threads(process: &cluster::kit::Process) -> usize {
    let threads = std::fs::read_dir(format!("/proc/{}/task", process.id())).unwrap().map(|entry| entry.unwrap().path());
    // An idle thread may end at any moment.
    let written = threads.filter_map(|thread| {
        let name = std::fs::read_to_string(thread.join("comm")).ok()?;
        let counts = std::fs::read_to_string(thread.join("io")).ok().filter(|_| name.trim() == "requests")?;
        counts.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse::<usize>().ok())
    });
    written.sum()
}

#[cfg(target_os = "linux")]
#[test]
fn every_role_answers_over_tcp_and_over_its_socket_on_the_threads_for_requests() {
    use std::os::unix::net::UnixStream;

    fn read_description(mut connection: impl std::io::Read + std::io::Write) -> usize {
        connection.write_all(b"GET /openapi.json HTTP/1.0\r\n\r\n").unwrap();
        let answer = BufReader::new(connection).lines().map(Result::unwrap).collect::<String>();
        assert!(answer.starts_with("HTTP/1.0 200"), "{answer}");
        answer.len()
    }

    if !std::path::Path::new("/proc/thread-self/io").exists() {
        return test_support::skip("the threads of requests were not tested: this kernel does not count their writes");
    }

    let folder = tempfile::tempdir().unwrap();
    let (founder, process) = start_super(folder.path(), "");
    let bootstrap = Site::new(folder.path(), "bootstrap");
    bootstrap.configure("bootstrap", std::slice::from_ref(&founder.grpc));
    let validator = Site::of_validator(folder.path(), "validator", &founder);
    let follower = Site::of_follower(folder.path(), "follower", &founder);
    let processes = [process, bootstrap.start(), validator.start(), follower.start()];

    for (site, process) in [founder, bootstrap, validator, follower].iter().zip(&processes) {
        let over_tcp = read_description(TcpStream::connect(site.api.trim_start_matches("http://")).unwrap());
        let over_socket = read_description(UnixStream::connect(site.folder.join("data/admin.sock")).unwrap());
        assert!(written_by_request_threads(process) >= over_tcp + over_socket, "{}", site.name);
    }
}
