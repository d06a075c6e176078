//! What the API shows of a node's records.

use std::sync::Arc;

use api::directory::Directory;
use api::problem::{Code, Problem};
use api::view::{Check, RecordsStatus, Status};
use kernel::ClusterId;
use net::tasks::{Tasks, infallible};
use rest::bus::Events;
use rest::capacity::blocking;
use rest::metrics::Series;
use store::Records;
use tokio::sync::watch;

use crate::archive::Archive;
use crate::events::publish_sealed_batches;
use crate::feed::SealedFeed;
use crate::metrics::RecordFigures;
use crate::record_keys::RecordKeys;
use crate::submit::Ingress;
use crate::sync::{REFUSAL, RecordSync};

/// The parts of a node that accepts records and stores sealed ones. Parts that need the cluster's genesis are `None`
/// until it is known.
#[derive(Clone)]
pub struct RecordsPart {
    /// The cluster, once known.
    pub cluster: watch::Receiver<Option<ClusterId>>,
    /// Submits records to the supers.
    pub ingress: Ingress,
    /// Fetches single records from validators.
    pub sync: watch::Receiver<Option<RecordSync>>,
    /// The stored records.
    pub store: watch::Receiver<Option<Arc<Records>>>,
    /// Why `store` is still `None`, although the cluster has records.
    pub open_failure: watch::Receiver<Option<String>>,
    /// The stored records of earlier cluster incarnations.
    pub archive: Archive,
    /// Announces the sealed batches when they are stored.
    pub feed: SealedFeed,
    /// Whether anybody may submit raw bodies, which this node then signs and pays for.
    pub accepts_raw: bool,
    /// The addresses of supers and validators.
    pub directory: watch::Receiver<Option<Arc<Directory>>>,
    /// Whether a super has reported that the cluster has no validators, and so no records.
    pub has_no_validators: watch::Receiver<bool>,
    pub keys: Arc<RecordKeys>,
}

impl RecordsPart {
    /// The routes that the console of a node with records lists.
    pub const LINKS: &[&str] =
        &["/v1/status", "/v1/records", "/v1/events", "/v1/problems", "/readyz", "/metrics", "/openapi.json"];

    /// Starts to report each sealed batch as an event.
    pub fn publish_events(&self, events: Events, tasks: &Tasks) {
        let publishing = publish_sealed_batches(self.feed.subscribe(), events, tasks.draining());
        tasks.spawn("events of records", infallible(publishing));
    }

    /// Adds the fields of a node that accepts records.
    pub fn complete_status(&self, status: Status) -> Status {
        Status { time_ms: Some(self.ingress.now_ms()), kept: Some(records_status(self)), ..status }
    }

    /// Checks whether records can be written to disk. A node that stores no records passes.
    pub fn check(&self) -> Check {
        Check::required("keeps_records", self.failure().map(|why| format!("no records are stored: {why}")))
    }

    fn failure(&self) -> Option<String> {
        let failure = self.store.borrow().as_ref().and_then(|store| store.failure());
        failure.or_else(|| self.open_failure.borrow().clone())
    }

    /// The stored records; `None` while the cluster has none. Fails if their file is not open, because an empty answer
    /// would be wrong.
    pub(crate) fn readable_store(&self) -> Result<Option<Arc<Records>>, Problem> {
        match self.open_failure.borrow().as_ref() {
            Some(why) => Err(Problem::new(Code::NotReady, format!("the records cannot be read: {why}"))
                .hint("retry later, or ask another node")),
            None => Ok(self.store.borrow().clone()),
        }
    }

    /// Adds the metrics of the stored records.
    pub async fn add_series(&self, series: &mut Series) -> Result<(), Problem> {
        let store = self.store.borrow().clone();
        if let Some(store) = store {
            blocking(move || RecordFigures::of(&store)).await?.add_to(series);
        } else if self.open_failure.borrow().is_some() {
            RecordFigures { stored: None, is_writable: false }.add_to(series);
        }
        Ok(())
    }
}

fn records_status(part: &RecordsPart) -> RecordsStatus {
    let store = part.store.borrow().clone();
    let figures = store.as_ref().and_then(|store| store.totals().ok());
    RecordsStatus {
        records_kept: figures.as_ref().map(|figures| figures.records),
        records_bytes: figures.as_ref().map(|figures| figures.bytes),
        last_sequence: figures.as_ref().and_then(|figures| figures.last_sequence),
        complete_to: figures.as_ref().map(|figures| figures.complete_to.0),
        set_version: part.directory.borrow().as_ref().map(|directory| directory.validators.version),
        records_failure: part.failure(),
        records_refusal: part.sync.borrow().as_ref().filter(|sync| *sync.is_refused.borrow()).map(|_| REFUSAL.into()),
    }
}
