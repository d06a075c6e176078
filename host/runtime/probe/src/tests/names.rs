//! The filter, and endpoints with names. The resolvers are the tests' own.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, mpsc};

use futures_util::FutureExt as _;
use kernel::observe::checks::filter::Network;

use super::*;
use crate::resolver::{MAX_LOOKUPS, lookups_within};

fn loopback(last: u8) -> IpAddr {
    [127, 0, 0, last].into()
}

fn allowing(ip: IpAddr) -> Filter {
    Filter { networks: vec![Network { address: ip, prefix: 32 }], ..Filter::default() }
}

#[tokio::test]
async fn a_refused_address_or_port_gets_no_packet() {
    let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let udp = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let prober = resolving(|_| Ok(vec![loopback(1), "::ffff:127.0.0.1".parse().unwrap()]));

    for transport in Transport::ALL {
        let port = if transport == Transport::Udp { udp.local_addr() } else { tcp.local_addr() }.unwrap().port();
        let no_ports = Filter { ports: Vec::new(), ..allowing(loopback(1)) };
        for (filter, verdict) in [
            (Filter::default(), HostReason::AddressNotAllowed.into()),
            (no_ports, HostReason::PortNotAllowed.with(port.into())),
        ] {
            for host in ["127.0.0.1", "a.example"] {
                let endpoint = endpoint(&format!("{host}:{port}"));
                let exchange = prober.exchange(transport, &endpoint, Some(&filter), SEED, &get(1), PATIENT).await;
                assert_eq!(
                    exchange,
                    Exchange {
                        reply: Err(verdict),
                        duration_us: 0,
                        address: None,
                        redirects: Vec::new(),
                        expiry: None
                    }
                );
            }
        }
    }

    tcp.set_nonblocking(true).and(udp.set_nonblocking(true)).unwrap();
    assert_eq!(tcp.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    assert_eq!(udp.recv(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test]
async fn a_name_is_resolved_once_for_each_exchange_and_tested_each_time() {
    let port = answering("HTTP/1.1 204 No Content\r\n\r\n").await.service.port;
    let lookups = AtomicUsize::new(0);
    let prober = resolving(move |_| match lookups.fetch_add(1, Ordering::Relaxed) {
        0 => Ok(vec![loopback(2), loopback(1)]),
        1 => Ok(vec![loopback(2)]),
        2 => Ok(vec![[0, 0, 0, 0].into()]),
        _ => Err(HostReason::NoSuchName),
    });

    let endpoint = endpoint(&format!("a.example:{port}"));
    let filter = allowing(loopback(1));
    let errors = [HostReason::AddressNotAllowed, HostReason::NoAddress, HostReason::NoSuchName];
    for expected in [Ok(204)].into_iter().chain(errors.map(|reason| Err(reason.into()))) {
        let exchange = prober.exchange(Transport::Http, &endpoint, Some(&filter), SEED, &get(0), PATIENT).await;
        assert_eq!(exchange.reply.map(|reply| reply.status), expected);
    }
}

#[tokio::test]
async fn a_slow_resolver_occupies_one_thread_for_each_name_up_to_a_limit() {
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let lookups = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&lookups);
    let prober = resolving(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        released.lock().unwrap().recv().unwrap_err();
        Ok(vec![loopback(1)])
    });

    let names: Vec<String> = (0..MAX_LOOKUPS).map(|number| format!("n{number}.example")).collect();
    for _ in 0..3 {
        let timing = Timing::in_round(Duration::from_millis(5), Duration::ZERO);
        assert_eq!(statuses(&prober, "n0.example:80", timing).await, [Err(HostReason::Unresolved.into())]);
    }

    let mut waiting: Vec<_> = names.iter().map(|name| prober.resolver.resolve(name).boxed()).collect();
    assert!(waiting.iter_mut().all(|lookup| lookup.now_or_never().is_none()));
    assert_eq!(prober.resolver.resolve("more.example").await, Err(HostReason::Busy));

    drop(release);
    for lookup in waiting {
        assert_eq!(lookup.await, Ok(vec![loopback(1)]));
    }
    assert_eq!(lookups.load(Ordering::Relaxed), MAX_LOOKUPS);
    assert!(prober.resolver.resolve("more.example").await.is_ok());
}

#[tokio::test]
async fn names_that_hang_do_not_delay_the_others_of_a_long_list() {
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let threads = Arc::new(Mutex::new(BTreeSet::new()));
    let used = Arc::clone(&threads);
    let resolver = Resolver::new(move |name| {
        used.lock().unwrap().insert(format!("{:?}", std::thread::current().id()));
        if name.starts_with("hangs") {
            released.lock().unwrap().recv().unwrap_err();
        }
        Ok(vec![loopback(1)])
    });

    for _round in 0..2 {
        for number in 0..10_000 {
            if number % 5 == 0 {
                assert_eq!(resolver.resolve(&format!("hangs{number}.example")).now_or_never(), None);
            } else {
                assert_eq!(resolver.resolve(&format!("n{number}.example")).await, Ok(vec![loopback(1)]));
            }
        }
    }

    // Each name that hangs has one thread, and the 16,000 other lookups share a few.
    let count = threads.lock().unwrap().len();
    assert!(count < 2_100, "{count} threads");

    drop(release);
    assert_eq!(resolver.resolve("hangs0.example").await, Ok(vec![loopback(1)]));
}

#[test]
fn lookups_that_hang_cannot_use_up_the_open_files() {
    assert_eq!([Some(1_024), Some(524_288), None].map(lookups_within), [128, MAX_LOOKUPS, MAX_LOOKUPS]);
}

/// What each address of an endpoint answers.
async fn statuses(prober: &Prober, text: &str, timing: Timing) -> Vec<Result<u16, Verdict>> {
    let visit = prober.visit(Transport::Http, &endpoint(text), None, SEED, &get(0), timing).await;
    visit.attempts.into_iter().flat_map(|attempt| attempt.replies).map(|reply| Ok(reply?.status)).collect()
}

async fn working_name() -> String {
    format!("a.example.:{}", answering("HTTP/1.1 204 No Content\r\n\r\n").await.service.port)
}

#[tokio::test]
async fn every_address_is_asked_once_in_any_order_of_the_name_service() {
    let name = working_name().await;
    let second = TcpListener::bind((loopback(2), endpoint(&name).service.port)).await.unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = second.accept().await?;
        read_head(&mut stream).await?;
        stream.write_all(b"HTTP/1.1 404 Not Found\r\n\r\n").await
    });

    let prober = resolving(|_| Ok(vec!["::ffff:127.0.0.2".parse().unwrap(), loopback(2), loopback(1)]));
    assert_eq!(statuses(&prober, &name, Timing::on_request(PATIENT)).await, [Ok(204), Ok(404)]);
}

#[tokio::test]
async fn a_lookup_keeps_the_final_dot_and_does_not_use_the_time_of_the_service() {
    steady_time::start();
    let runtime = tokio::runtime::Handle::current();
    let prober = resolving(move |name| {
        runtime.block_on(async { tokio::time::sleep(IMPATIENT).await });
        if name == "a.example." { Ok(vec![loopback(1)]) } else { Err(HostReason::NoSuchName) }
    });
    assert_eq!(statuses(&prober, &working_name().await, Timing::on_request(IMPATIENT)).await, [Ok(204)]);
}

#[tokio::test]
async fn the_last_addresses_serve_while_a_lookup_hangs_and_not_after_it_fails() {
    let (answer, answers) = mpsc::channel();
    let answers = Mutex::new(answers);
    let prober = resolving(move |_| answers.lock().unwrap().recv().unwrap_or(Err(HostReason::Busy)));
    let name = working_name().await;
    let patient = Timing::on_request(PATIENT);

    answer.send(Ok(vec![loopback(1)])).unwrap();
    assert_eq!(statuses(&prober, &name, patient).await, [Ok(204)]);

    let hurried = Timing { lookup_wait: Duration::ZERO, ..patient };
    assert_eq!(statuses(&prober, &name, hurried).await, [Ok(204)]);

    let mut lookup = prober.resolver.start("a.example.").unwrap();
    answer.send(Err(HostReason::Unresolved)).unwrap();
    lookup.changed().await.unwrap();
    assert_eq!(statuses(&prober, &name, hurried).await, [Err(HostReason::NoAddress.into())]);
}

#[tokio::test]
async fn only_further_addresses_need_sockets_of_the_shared_limit() {
    let prober = Prober { further_sockets: Arc::new(Semaphore::new(1).into()), ..Prober::new() };
    let taken = prober.reserve_sockets(2, Duration::ZERO).await.unwrap();
    assert!(prober.reserve_sockets(1, Duration::ZERO).await.is_some());
    assert!(prober.reserve_sockets(2, Duration::ZERO).await.is_none());
    drop(taken);
    assert!(prober.reserve_sockets(2, Duration::ZERO).await.is_some());
}
