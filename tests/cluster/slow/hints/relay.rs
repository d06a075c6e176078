//! A relay for TCP, which stands in for a router or a slow link. Like some routers, it changes source ports.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

pub struct Relay {
    pub address: String,
    /// The limit for each connection and direction, bytes per second.
    rate: Arc<AtomicU32>,
}

impl Relay {
    /// Its threads end with the process.
    pub fn to(target: &str) -> Self {
        let (listener, target) = (TcpListener::bind("127.0.0.1:0").unwrap(), target.to_owned());
        let relay = Self { address: listener.local_addr().unwrap().to_string(), rate: Arc::new(u32::MAX.into()) };
        let rate = Arc::clone(&relay.rate);
        std::thread::spawn(move || {
            for caller in listener.incoming().flatten() {
                let Ok(callee) = TcpStream::connect(&target) else { continue };
                for (from, to) in [(caller.try_clone().unwrap(), callee.try_clone().unwrap()), (callee, caller)] {
                    let rate = Arc::clone(&rate);
                    std::thread::spawn(move || copy(from, to, &rate));
                }
            }
        });
        relay
    }

    pub fn limit(&self, bytes_per_second: u32) {
        self.rate.store(bytes_per_second, Ordering::Relaxed);
    }
}

fn copy(mut from: TcpStream, mut to: TcpStream, rate: &AtomicU32) {
    let (mut piece, _) = ([0; 1_024], to.set_nodelay(true));
    while let Ok(count @ 1..) = from.read(&mut piece)
        && to.write_all(&piece[..count]).is_ok()
    {
        std::thread::sleep(Duration::from_secs(count as u64) / rate.load(Ordering::Relaxed));
    }
    let _may_be_closed = to.shutdown(Shutdown::Both);
}
