//! The cluster's time on nodes that are not supers.
//!
//! Expiry times refer to the cluster's time, which follows the supers' clocks. A node's own clock may be wrong. So each
//! super sends the cluster's time with its answers. The node then adds the time that has passed since the last answer.

use std::sync::Arc;
use std::time::Instant;

use http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use tonic::metadata::MetadataMap;

/// The header with the cluster's time, ms since 1970.
const HEADER: &str = "pingward-time-ms";

/// The cluster's time as a node knows it. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ClusterTime {
    /// When a super last sent the time, and the time that it sent.
    last: Arc<Mutex<Option<(Instant, u64)>>>,
}

impl ClusterTime {
    /// Stores the time from a super's answer, if the answer contains it.
    pub fn update_from(&self, answer: &MetadataMap) {
        let time = answer.get(HEADER).and_then(|value| value.to_str().ok()).and_then(|text| text.parse().ok());
        self.update(time);
    }

    /// Stores the time that a super has just sent, if it sent one.
    pub fn update(&self, time_ms: Option<u64>) {
        if let Some(time_ms) = time_ms {
            *self.last.lock() = Some((Instant::now(), time_ms));
        }
    }

    /// The cluster's time, ms since 1970; this machine's time until a super has sent it.
    pub fn now_ms(&self) -> u64 {
        match *self.last.lock() {
            Some((since, time)) => time.saturating_add(u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)),
            None => system_time_ms(),
        }
    }
}

/// Adds the cluster's time to the headers of an answer.
pub fn add_header(now_ms: u64, headers: &mut HeaderMap) {
    headers.insert(HEADER, HeaderValue::from(now_ms));
}

/// This machine's time, ms since 1970.
pub fn system_time_ms() -> u64 {
    u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_time_replaces_the_machine_time() {
        let time = ClusterTime::default();
        let mut headers = HeaderMap::new();
        time.update_from(&MetadataMap::from_headers(headers.clone()));
        assert!(time.last.lock().is_none(), "a super that may lag sends no time");
        let far = 1 << 50;
        add_header(far, &mut headers);
        time.clone().update_from(&MetadataMap::from_headers(headers));
        assert!((far..far + 3_600_000).contains(&time.now_ms()));
    }
}
