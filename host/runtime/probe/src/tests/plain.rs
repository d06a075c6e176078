//! TCP and UDP.

use tokio::net::UdpSocket;

use super::*;
use crate::stopwatch::Stopwatch;

#[tokio::test]
async fn reading_stops_at_the_limit_the_end_marker_or_the_end_of_the_connection() {
    let endpoint = answering("+PONG\r\nrest").await;
    for (limit, end, body, truncated) in [
        (3, "", "+PO", true),
        (100, "\r\n", "+PONG\r\n", false),
        (6, "\r\n", "+PONG\r", true),
        (100, "", "+PONG\r\nrest", false),
        (100, "!", "+PONG\r\nrest", false),
    ] {
        let reply = ask(Transport::Tcp, &endpoint, &send("PING\r\n\r\n", limit, end)).await.unwrap();
        assert_eq!((reply.body, reply.truncated, reply.status), (body.into(), truncated, 0), "{limit} {end:?}");
    }
}

#[tokio::test]
async fn an_end_marker_is_found_across_reads() {
    let (mut service, connection) = tokio::io::duplex(1);
    tokio::spawn(async move { service.write_all(b"a\r\r\n.\r\nb").await });
    let reply = stream::exchange(Box::new(connection), &send("", 100, "\r\n.\r\n")).await.unwrap();
    assert_eq!(reply.body, b"a\r\r\n.\r\n");
}

#[tokio::test]
async fn a_check_that_wants_no_reply_only_connects_and_sends() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = endpoint(&listener.local_addr().unwrap().to_string());
    assert_eq!(ask(Transport::Tcp, &endpoint, &send("a", 0, "")).await.unwrap().body, b"");
    assert_eq!(listener.accept().await.unwrap().0.read_u8().await.unwrap(), b'a');
}

#[tokio::test]
async fn a_closed_port_or_connection_is_the_members_failure() {
    let (_socket, port) = closed_port();
    let refused = ask(Transport::Tcp, &endpoint(&format!("127.0.0.1:{port}")), &send("", 0, "")).await;
    assert_eq!(refused, Err(HostReason::Refused.with(port.into())));
    for resets in [false, true] {
        let endpoint = serve(move |stream| async move { resets.then(|| stream.set_zero_linger()) }).await;
        assert_eq!(ask(Transport::Tcp, &endpoint, &send("", 1, "")).await, Err(HostReason::Closed.into()));
    }
}

#[tokio::test]
async fn a_silent_service_reaches_the_deadline() {
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let [tcp, udp] = [tcp.local_addr(), udp.local_addr()].map(|address| endpoint(&address.unwrap().to_string()));
    let prober = Prober::new();
    let request = send("a", 1, "");
    tokio::join!(
        assert_timeout(&prober, Transport::Tcp, &tcp, &request),
        assert_timeout(&prober, Transport::Udp, &udp, &request)
    );
}

#[tokio::test]
async fn a_datagram_is_answered_only_from_its_address_and_between_its_times() {
    let service = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let other = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let endpoint = endpoint(&service.local_addr().unwrap().to_string());

    for (sent, limit, body, truncated) in [("abc", 3, "abc", false), ("abc", 2, "ab", true), ("", 9, "", false)] {
        let echo = async {
            let mut datagram = [0; 9];
            let (length, client) = service.recv_from(&mut datagram).await.unwrap();
            let now_us = Stopwatch::start().stop().sent_us;
            other.send_to(b"other", client).await.unwrap();
            service.send_to(&datagram[..length], client).await.unwrap();
            now_us
        };

        let request = send(sent, limit, "");
        let (now_us, reply) = tokio::join!(echo, ask(Transport::Udp, &endpoint, &request));
        let reply = reply.unwrap();
        assert!((reply.sent_us..=reply.received_us).contains(&now_us), "{now_us}: {reply:?}");
        assert_eq!((reply.body, reply.truncated), (body.into(), truncated));
    }
}

#[tokio::test]
async fn a_datagram_is_sent_again_and_the_reply_has_the_times_of_its_own_request() {
    steady_time::start();
    let exchanges = [0, 1].map(|answered| async move {
        let service = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let endpoint = endpoint(&service.local_addr().unwrap().to_string());
        let serve = async {
            let first = service.recv_from(&mut [0]).await.unwrap().1;
            let between_us = Stopwatch::start().stop().sent_us;
            let clients = [first, service.recv_from(&mut [0]).await.unwrap().1];
            service.send_to(b"b", clients[answered]).await.unwrap();
            between_us
        };

        let prober = Prober::new();
        let request = send("a", 1, "");
        let asking = prober.exchange(Transport::Udp, &endpoint, None, SEED, &request, 2 * IMPATIENT);
        let (between_us, exchange) = tokio::join!(serve, asking);
        assert_eq!(exchange.reply.unwrap().sent_us > between_us, answered == 1);
    });
    join_all(exchanges).await;
}

#[tokio::test]
async fn a_closed_udp_port_is_refused_at_once() {
    // A socket that is connected elsewhere reserves the port, and receives nothing.
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    socket.connect(address).await.unwrap();
    let reply = ask(Transport::Udp, &endpoint(&address.to_string()), &send("a", 1, "")).await;
    assert_eq!(reply, Err(HostReason::Refused.with(address.port().into())));
}
