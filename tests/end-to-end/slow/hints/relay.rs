//! A relay for TCP, which stands in for a router or a faulty link. Like some routers, it changes source ports.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

pub struct Relay {
    pub address: String,
    /// A larger burst of bytes blocks its connection, as on a path that loses large packets.
    largest: Arc<AtomicUsize>,
}

impl Relay {
    /// Its threads end with the process.
    pub fn to(target: &str) -> Self {
        let (listener, target) = (TcpListener::bind("127.0.0.1:0").unwrap(), target.to_owned());
        let relay = Self { address: listener.local_addr().unwrap().to_string(), largest: Arc::new(usize::MAX.into()) };
        let largest = Arc::clone(&relay.largest);
        std::thread::spawn(move || {
            for caller in listener.incoming().flatten() {
                let Ok(callee) = TcpStream::connect(&target) else { continue };
                for (from, to) in [(caller.try_clone().unwrap(), callee.try_clone().unwrap()), (callee, caller)] {
                    let largest = Arc::clone(&largest);
                    std::thread::spawn(move || copy(from, to, &largest));
                }
            }
        });
        relay
    }

    pub fn limit(&self, bytes: usize) {
        self.largest.store(bytes, Ordering::Relaxed);
    }
}

fn copy(mut from: TcpStream, mut to: TcpStream, largest: &AtomicUsize) {
    let (mut piece, _) = ([0; 16_384], to.set_nodelay(true));
    while let Ok(count @ 1..) = from.read(&mut piece) {
        while count > largest.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(50));
        }
        if to.write_all(&piece[..count]).is_err() {
            break;
        }
    }
    let _may_be_closed = to.shutdown(Shutdown::Both);
}
