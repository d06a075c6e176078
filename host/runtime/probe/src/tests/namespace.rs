//! Errors that need routes, a firewall or limits. Each test runs again as a process in a network namespace of its own.

use std::process::Command;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::*;

/// Set in the process that runs in the namespace.
const ENTERED: &str = "PROBE_TEST_IN_NAMESPACE";

/// Whether this process is in the namespace. If not, it runs the current test there, after the commands of `setup`.
fn is_inside(setup: &str) -> bool {
    if std::env::var_os(ENTERED).is_some() {
        return true;
    }

    let name = std::thread::current().name().unwrap().to_owned();
    let unshare = |last: &str| {
        let mut command = Command::new("unshare");
        command.args(["-rnm", "sh", "-ec", &format!("PATH=$PATH:/usr/sbin\nip link set lo up\n{setup}\n{last}")]);
        command
    };
    if !unshare("true").output().is_ok_and(|output| output.status.success()) {
        test_support::skip(&format!("{name} needs network namespaces, and the packages iproute2 and nftables"));
        return false;
    }

    let mut command = unshare("exec \"$0\" --exact \"$1\"");
    let output = command.arg(std::env::current_exe().unwrap()).arg(&name).env(ENTERED, "1").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains(" 1 passed"), "{text}");
    false
}

async fn assert_reason(address: &str, reason: HostReason) {
    for transport in [Transport::Tcp, Transport::Udp] {
        let reply = ask(transport, &endpoint(address), &send("a", 1, "")).await;
        assert_eq!(reply, Err(reason.into()), "{transport:?} {address}");
    }
}

#[tokio::test]
async fn a_missing_route_is_the_supers_trouble() {
    if is_inside("ip route add unreachable 10.0.0.2; ip route add prohibit 10.0.0.3; ip route add blackhole 10.0.0.4") {
        for address in ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80", "10.0.0.4:80", "[fd00::1]:80"] {
            assert_reason(address, HostReason::NoRoute).await;
        }
    }
}

#[tokio::test]
async fn a_rejection_by_the_members_firewall_is_its_failure() {
    let firewall = "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }
        add rule ip t c th dport 81 reject with icmp type net-unreachable
        add rule ip t c th dport 82 reject with icmp type host-unreachable
        add rule ip t c th dport 83 reject with icmp type admin-prohibited
        add rule ip t c th dport 84 reject with icmp type prot-unreachable'";
    if is_inside(firewall) {
        // Linux reports the first two only for TCP, so a check over UDP ends at its deadline.
        for address in ["127.0.0.1:81", "127.0.0.1:82"] {
            let reply = ask(Transport::Tcp, &endpoint(address), &send("", 0, "")).await;
            assert_eq!(reply, Err(HostReason::Unreachable.into()), "{address}");
        }
        assert_reason("127.0.0.1:83", HostReason::Unreachable).await;
        assert_reason("127.0.0.1:84", HostReason::Unreachable).await;
    }
}

#[tokio::test]
async fn the_next_address_of_a_name_is_tried_and_a_missing_route_excuses_nothing() {
    if is_inside("") {
        let resolver = Resolver::new(|_| {
            Ok(["10.0.0.1", "127.0.0.2", "127.0.0.1", "10.0.0.2"].map(|ip| ip.parse().unwrap()).into())
        });
        let prober = Prober { resolver, ..Prober::new() };
        let open = endpoint(&format!("a.example:{}", answering("HTTP/1.1 200 OK\r\n\r\n").await.service.port));
        assert_eq!(ask_with(&prober, Transport::Http, &open, &get(0)).await.unwrap().status, 200);
        let closed = ask_with(&prober, Transport::Http, &endpoint("a.example:80"), &get(0)).await;
        assert_eq!(closed, Err(HostReason::Refused.with(80)));
    }
}

#[tokio::test]
async fn an_address_that_drops_packets_does_not_hide_the_next_one() {
    let firewall = "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }
        add rule ip t c ip daddr 127.0.0.2 drop'";
    if is_inside(firewall) {
        let resolver = Resolver::new(|_| Ok(vec![[127, 0, 0, 2].into(), [127, 0, 0, 3].into()]));
        let prober = Prober { resolver, ..Prober::new() };

        let tcp = TcpListener::bind("127.0.0.3:0").await.unwrap();
        let port = tcp.local_addr().unwrap().port();
        tokio::spawn(async move {
            let (mut stream, _) = tcp.accept().await?;
            read_head(&mut stream).await?;
            stream.write_all(b"a").await
        });
        let udp = tokio::net::UdpSocket::bind(("127.0.0.3", port)).await.unwrap();
        tokio::spawn(async move { udp.send_to(b"a", udp.recv_from(&mut [0]).await?.1).await });

        let endpoint = endpoint(&format!("a.example:{port}"));
        let request = send("\r\n\r\n", 1, "");
        for transport in [Transport::Tcp, Transport::Udp] {
            let exchange = prober.exchange(transport, &endpoint, None, SEED, &request, PATIENT).await;
            assert_eq!(exchange.address, Some(([127, 0, 0, 3], port).into()));
            assert_eq!(exchange.reply.unwrap().body, b"a");
        }
    }
}

#[tokio::test]
async fn a_name_without_an_address_fails_whatever_the_name_server_answers() {
    let files = "mount -t tmpfs none /mnt; echo nameserver 127.0.0.1 >/mnt/a; echo hosts: dns >/mnt/b
        mount --bind /mnt/a /etc/resolv.conf; mount --bind /mnt/b /etc/nsswitch.conf";
    if is_inside(files) {
        assert_reason("a.example:80", HostReason::NoAddress).await;
        for (code, reason) in [(0, HostReason::NoAddress), (2, HostReason::NoAddress), (3, HostReason::NoSuchName)] {
            let server = tokio::net::UdpSocket::bind("127.0.0.1:53").await.unwrap();
            let answer = async {
                let mut message = [0; 512];
                while let Ok((length, client)) = server.recv_from(&mut message).await {
                    (message[2], message[3]) = (0x81, 0x80 | code);
                    server.send_to(&message[..length], client).await.unwrap();
                }
            };

            tokio::select! {
                () = answer => panic!("the name server failed"),
                () = assert_reason("a.example:80", reason) => {}
            }
        }
    }
}

#[tokio::test]
async fn an_exchange_leaves_no_socket_in_time_wait() {
    if is_inside("") {
        // The side that closes first would wait, so this service lets the client do it.
        let endpoint = serve(|mut stream| async move {
            read_head(&mut stream).await?;
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await?;
            stream.read_u8().await
        })
        .await;

        for _ in 0..20 {
            ask(Transport::Http, &endpoint, &get(9)).await.unwrap();
            ask(Transport::Tcp, &endpoint, &send("\r\n\r\n", 99, "ok")).await.unwrap();
        }
        // Only the heading and the listener remain.
        let sockets = std::fs::read_to_string("/proc/self/net/tcp").unwrap();
        assert_eq!(sockets.lines().count(), 2, "{sockets}");
    }
}

#[tokio::test]
async fn a_lack_of_ports_or_descriptors_is_the_supers_trouble() {
    if is_inside("echo 40000 40000 >/proc/sys/net/ipv4/ip_local_port_range") {
        let taken = TcpListener::bind("0.0.0.0:40000").await.unwrap();
        let reply = ask(Transport::Tcp, &endpoint("127.0.0.1:80"), &send("", 0, "")).await;
        assert_eq!(reply, Err(HostReason::Busy.into()));

        let taken = (taken, std::net::UdpSocket::bind("0.0.0.0:40000").unwrap());
        assert_reason("127.0.0.1:80", HostReason::Busy).await;
        drop(taken);

        setrlimit(Resource::Nofile, Rlimit { current: Some(0), ..getrlimit(Resource::Nofile) }).unwrap();
        assert_reason("127.0.0.1:80", HostReason::Busy).await;
    }
}
