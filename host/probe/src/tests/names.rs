//! The filter, and endpoints with names. The resolvers are the tests' own.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, mpsc};

use futures_util::FutureExt as _;
use kernel::checks::filter::Network;

use super::*;
use crate::resolver::{Found, MAX_LOOKUPS, lookups_within};

fn resolving(look_up: impl Fn(&str) -> Found + Send + Sync + 'static) -> Prober {
    Prober { resolver: Resolver::new(look_up), ..Prober::new() }
}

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
                assert_eq!(exchange, Exchange { reply: Err(verdict), duration_us: 0, address: None });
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
        2 => Ok(Vec::new()),
        _ => Err(HostReason::NoSuchName),
    });
    let (endpoint, filter) = (endpoint(&format!("a.example:{port}")), allowing(loopback(1)));
    let errors = [HostReason::AddressNotAllowed, HostReason::Unresolved, HostReason::NoSuchName];
    for expected in [Ok(204)].into_iter().chain(errors.map(|reason| Err(reason.into()))) {
        let exchange = prober.exchange(Transport::Http, &endpoint, Some(&filter), SEED, &get(0), PATIENT).await;
        assert_eq!(exchange.reply.map(|reply| reply.status), expected);
    }
}

#[tokio::test]
async fn a_slow_resolver_occupies_one_thread_for_each_name_up_to_a_limit() {
    let (release, released) = mpsc::channel::<()>();
    let (released, lookups) = (Mutex::new(released), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&lookups);
    let prober = resolving(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        released.lock().unwrap().recv().unwrap_err();
        Ok(vec![loopback(1)])
    });
    let names: Vec<String> = (0..MAX_LOOKUPS).map(|number| format!("n{number}.example")).collect();
    for _ in 0..3 {
        let (endpoint, timeout) = (endpoint("n0.example:80"), Duration::from_millis(5));
        let exchange = prober.exchange(Transport::Http, &endpoint, None, SEED, &get(0), timeout).await;
        assert_eq!(exchange, Exchange { reply: Err(HostReason::Unresolved.into()), duration_us: 0, address: None });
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
    let (released, threads) = (Mutex::new(released), Arc::new(Mutex::new(BTreeSet::new())));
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

#[tokio::test]
async fn the_lowest_address_of_ipv4_is_tried_first_in_any_order_of_the_name_service() {
    let port = answering("HTTP/1.1 204 No Content\r\n\r\n").await.service.port;
    let _silent = TcpListener::bind((loopback(2), port)).await.unwrap();
    let prober = resolving(|_| Ok(vec!["::ffff:127.0.0.2".parse().unwrap(), loopback(2), loopback(1)]));
    let endpoint = endpoint(&format!("a.example:{port}"));
    let exchange = prober.exchange(Transport::Http, &endpoint, None, SEED, &get(0), PATIENT).await;
    assert_eq!(exchange.address, Some((loopback(1), port).into()));
}

#[tokio::test]
async fn a_timeout_after_a_slow_lookup_is_not_the_members_failure() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = endpoint(&format!("a.example:{}", silent.local_addr().unwrap().port()));
    let prober = resolving(|_| {
        std::thread::sleep(IMPATIENT / 2);
        Ok(vec![loopback(1)])
    });
    let exchange = prober.exchange(Transport::Http, &endpoint, None, SEED, &get(0), IMPATIENT).await;
    assert_eq!(exchange.reply, Err(HostReason::Unresolved.into()));
}
