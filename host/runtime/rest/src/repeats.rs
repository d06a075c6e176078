//! Tells a client that its request repeats an earlier one, and so has had no effect of its own.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, HeaderName, HeaderValue};
use kernel::Digest;
use tokio::sync::OwnedMutexGuard;

/// The response header of a repeat, with the value `true`.
pub const HEADER: HeaderName = HeaderName::from_static("pingward-repeated");

/// Lets the code that recognises a repeat set [`HEADER`], whichever response the route then builds.
#[derive(Clone, Debug, Default)]
pub struct RepeatMark(Arc<AtomicBool>);

impl RepeatMark {
    pub fn of(request: &Extensions) -> Self {
        request.get().cloned().unwrap_or_default()
    }

    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn write(&self, response: &mut HeaderMap) {
        if self.is_set() {
            response.insert(HEADER, HeaderValue::from_static("true"));
        }
    }
}

impl<S: Sync> FromRequestParts<S> for RepeatMark {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.extensions))
    }
}

/// The changes that this node is making. A repeat waits for its first request, or neither would know of the other.
#[derive(Debug, Default)]
pub struct InFlight(Mutex<BTreeMap<Digest, Weak<tokio::sync::Mutex<()>>>>);

/// Makes later requests with the same identity wait.
pub type Exclusive = OwnedMutexGuard<()>;

impl InFlight {
    pub async fn enter(&self, identity: Digest) -> Exclusive {
        self.lock_of(identity).lock_owned().await
    }

    fn lock_of(&self, identity: Digest) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(lock) = locks.get(&identity).and_then(Weak::upgrade) {
            return lock;
        }

        // The capacity for requests limits the number of those that remain.
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = Arc::default();
        locks.insert(identity, Arc::downgrade(&lock));
        lock
    }
}
