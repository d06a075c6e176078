//! Clients that submit records during the procedures.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use cluster::kit::request;
use parking_lot::{Mutex, RwLock};

/// The clients, and their own list of signed records.
#[derive(Default)]
pub struct Clients {
    /// The body of each digest.
    pub signed: Mutex<BTreeMap<String, String>>,
    sent: AtomicUsize,
    /// At this number of signed records, all but the first client pause.
    pub target: AtomicUsize,
    /// No record is in flight while this is locked for writing.
    pub pause: RwLock<()>,
    is_done: AtomicBool,
}

impl Clients {
    pub fn submit_until_done(&self, api: &str, is_first: bool) {
        while !self.is_done.load(Ordering::Relaxed) {
            let is_due = self.signed.lock().len() < self.target.load(Ordering::Relaxed);
            let is_signed = (is_due || is_first) && self.submit(api);
            if !(is_due && is_signed) {
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    }

    fn submit(&self, api: &str) -> bool {
        let _running = self.pause.read();
        let body = format!("reading {}", self.sent.fetch_add(1, Ordering::Relaxed));
        let answer = request(api, "POST", "/v1/records?wait=sealed", &[], body.as_bytes());
        let Some(receipt) = answer.ok().map(|answer| answer.json).filter(|it| it["state"] == "signed") else {
            return false;
        };
        self.signed.lock().insert(receipt["digest"].as_str().unwrap().into(), body);
        true
    }
}

/// Ends the clients also if the test fails.
pub struct EndOnDrop<'a>(pub &'a Clients);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_done.store(true, Ordering::Relaxed);
    }
}
