//! Decides which failed requests are logged. A client can be refused thousands of times a second.

use std::collections::BTreeMap;
use std::time::Duration;

use api::problem::Code;
use axum::http::StatusCode;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Each kind of refusal is logged once in this time.
const INTERVAL: Duration = Duration::from_secs(60);

/// For each code: when it was logged last, and how many refusals have followed.
#[derive(Debug, Default)]
pub(crate) struct RefusalLog(Mutex<BTreeMap<&'static str, (Instant, u64)>>);

impl RefusalLog {
    /// Counts a failed request. If it must be logged, returns how many of its kind were left out before it.
    pub(crate) fn count(&self, code: Code) -> Option<u64> {
        // Load balancers ask every few seconds whether a node is ready.
        let row = code.row();
        let is_trouble_of_the_node = row.status >= 500 && code != Code::NotReady;
        if !is_trouble_of_the_node {
            return None;
        }

        // An operator looks up a fault by the id of its request, so each one is logged.
        if row.status == StatusCode::INTERNAL_SERVER_ERROR.as_u16() {
            return Some(0);
        }

        let mut logged = self.0.lock();
        if let Some((last, left_out)) = logged.get_mut(row.code)
            && last.elapsed() < INTERVAL
        {
            *left_out += 1;
            return None;
        }
        Some(logged.insert(row.code, (Instant::now(), 0)).map_or(0, |(_, left_out)| left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_fault_is_logged_and_each_kind_of_refusal_once_a_minute() {
        let log = RefusalLog::default();
        let thrice = |code| [(); 3].map(|()| log.count(code));
        assert_eq!(thrice(Code::StoreFailed), [Some(0); 3]);
        assert_eq!([thrice(Code::NotReady), thrice(Code::BadQuery)], [[None; 3]; 2]);
        for code in [Code::Busy, Code::TooManyStreams, Code::NoLeader, Code::OutcomeUnknown] {
            assert_eq!(thrice(code), [Some(0), None, None], "{code:?}");
        }

        tokio::time::advance(INTERVAL).await;
        assert_eq!(thrice(Code::Busy), [Some(2), None, None]);
    }
}
