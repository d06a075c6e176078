//! Limits the open calls of all HTTP/2 connections together.
//!
//! Even a refused request needs memory until its client has read the refusal. So not every connection can have a hundred
//! calls at the same time: each has a few of its own, and all share the rest.

use std::net::IpAddr;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::http_gate::HttpGate;
use crate::share::Share;

/// The calls that a connection can always have.
pub(super) const OWN_CALLS: usize = 16;
/// The further calls that all connections share.
pub(super) const SHARED_CALLS: usize = 2_000;

/// The calls of one connection. Each of its own places holds a clone.
#[derive(Default)]
pub(super) struct OpenCalls(Arc<()>);

/// Dropping all clones frees the place.
#[derive(Clone)]
#[allow(dead_code, reason = "the fields are only dropped")]
pub(super) enum CallPlace {
    Own(Arc<()>),
    Shared(Arc<Share>),
}

impl OpenCalls {
    /// `None` if the call must be refused. `must_close` is cancelled if the place must give way to another client.
    pub(super) fn admit(&self, gate: &HttpGate, from: IpAddr, must_close: &CancellationToken) -> Option<CallPlace> {
        if Arc::strong_count(&self.0) <= OWN_CALLS {
            return Some(CallPlace::Own(Arc::clone(&self.0)));
        }
        gate.admit_call(from, must_close).map(|share| CallPlace::Shared(Arc::new(share)))
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::counter::Counter;

    use super::*;
    use crate::listen::http_gate::HttpLimits;
    use crate::listen::proxy::TrustedProxies;

    #[test]
    fn a_flood_fills_the_shared_places_and_gives_way_to_another_client() {
        let gate = HttpGate::new(TrustedProxies::default(), HttpLimits::REST, Counter::default());
        let [flooder, other] = [1, 2].map(|last| IpAddr::from([192, 0, 2, last]));
        let (flood, must_close) = (OpenCalls::default(), CancellationToken::new());

        let held = Vec::from_iter(std::iter::from_fn(|| flood.admit(&gate, flooder, &must_close)));
        assert_eq!(held.len(), OWN_CALLS + SHARED_CALLS);

        let (calls, stays_open) = (OpenCalls::default(), CancellationToken::new());
        let burst = Vec::from_iter((0..100).map_while(|_| calls.admit(&gate, other, &stays_open)));
        assert_eq!((burst.len(), must_close.is_cancelled(), stays_open.is_cancelled()), (100, true, false));
    }
}
