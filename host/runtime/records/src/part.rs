//! What the API shows of a node's records.

use std::sync::Arc;

use api::directory::Directory;
use api::op;
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use api::status::{Check, RecordsStatus, Status};
use kernel::ClusterId;
use kernel::base::format::pluralize;
use kernel::model::records::RecordSet;
use local::tasks::{Tasks, infallible};
use rest::bus::Events;
use rest::capacity::blocking;
use rest::metrics::Series;
use rest::watch::Remark;
use store::{RecordTotals, StoreError};
use tokio::sync::watch;

use crate::accepted::AcceptedRecords;
use crate::budget::BudgetSource;
use crate::events::publish_sealed_batches;
use crate::feed::SealedFeed;
use crate::metrics::RecordFigures;
use crate::record_keys::RecordKeys;
use crate::stores::{FILE_GONE_CURE, RecordStores};
use crate::submit::Ingress;
use crate::sync::{REFUSAL, RecordSync, SyncMode};

/// The parts of a node that accepts records and stores sealed ones. Parts that need the cluster's genesis are `None`
/// until it is known.
#[derive(Clone)]
pub struct RecordsPart {
    /// The cluster, once known.
    pub cluster: watch::Receiver<Option<ClusterId>>,
    /// Submits records to the supers.
    pub ingress: Ingress,
    /// The stored records, and the way to those of the validators.
    pub sync: watch::Receiver<Option<RecordSync>>,
    /// Why `sync` is still `None`, although the cluster has records.
    pub open_failure: watch::Receiver<Option<String>>,
    pub budget: BudgetSource,
    /// Announces the sealed batches when they are stored.
    pub feed: SealedFeed,
    /// Whether anybody may submit raw bodies, which this node then signs and pays for.
    pub accepts_raw: bool,
    /// The addresses of supers and validators.
    pub directory: watch::Receiver<Option<Arc<Directory>>>,
    /// Whether a super has reported that the cluster has no validators, and so no records.
    pub has_no_validators: watch::Receiver<bool>,
    /// Why the supers accept no records from this node, such as its ban.
    pub exclusion: watch::Receiver<Option<Problem>>,
    pub keys: Arc<RecordKeys>,
    pub accepted: Arc<AcceptedRecords>,
}

impl RecordsPart {
    /// The routes that the console of a node with records lists.
    pub const LINKS: &[&str] = &[
        op::Status::PATH,
        op::Records::PATH,
        op::Events::PATH,
        op::Problems::PATH,
        op::Readyz::PATH,
        op::Metrics::PATH,
        op::Description::PATH,
    ];

    /// Starts to report each sealed batch as an event.
    pub fn publish_events(&self, events: Events, tasks: &Tasks) {
        let publishing = publish_sealed_batches(self.feed.subscribe(), events, tasks.draining());
        tasks.spawn("events of records", infallible(publishing));
    }

    /// Adds the fields of a node that accepts records.
    pub fn complete_status(&self, status: Status) -> Status {
        let record_fee = self.directory.borrow().as_ref().and_then(|directory| directory.validators.record_fee);
        Status { time_ms: Some(self.ingress.now_ms()), record_fee, kept: Some(records_status(self)), ..status }
    }

    /// Checks whether records can be written to disk, and whether all are there. A node that stores none passes.
    pub fn checks(&self) -> [Check; 2] {
        [
            Check::required("keeps_records", self.failure().map(|why| format!("no records are stored: {why}"))),
            Check::optional("has_all_records", self.incompleteness().filter(|_| self.stores_records())),
        ]
    }

    /// The node's stores, once they are open.
    pub fn stores(&self) -> Option<RecordStores> {
        self.sync.borrow().as_ref().map(|sync| sync.stores().clone())
    }

    fn stores_records(&self) -> bool {
        self.sync.borrow().as_ref().is_some_and(|sync| sync.mode() != SyncMode::OnRequest)
    }

    fn failure(&self) -> Option<String> {
        // Files that are gone also count as damaged, but the remedy for damage does not fit them.
        let of_stores = match self.stores() {
            Some(stores) if stores.is_file_gone() => {
                Some(format!("their file was deleted or replaced; {FILE_GONE_CURE}"))
            }
            Some(stores) => stores.failure(),
            None => None,
        };
        of_stores.or_else(|| self.open_failure.borrow().clone())
    }

    /// Why this node stores no new records at the moment.
    pub(crate) fn obstacle(&self) -> Option<Remark> {
        if let Some(why) = self.failure() {
            return Some(Remark::NotStoring(why));
        }

        let Some(sync) = self.sync.borrow().clone() else {
            return (!*self.has_no_validators.borrow()).then_some(Remark::Unconfirmed);
        };
        if sync.mode() == SyncMode::OnRequest {
            Some(Remark::StoresNone)
        } else if sync.is_refused() {
            Some(Remark::NotStoring(REFUSAL.into()))
        } else if !sync.stores().retention().has_budget() {
            Some(Remark::NotStoring("its disk has too little free space".into()))
        } else {
            (!sync.is_current() || sync.may_miss_seals()).then_some(Remark::Unconfirmed)
        }
    }

    /// Why this node may lack sealed records within its limits.
    pub(crate) fn incompleteness(&self) -> Option<String> {
        let sync = self.sync.borrow().clone()?;
        if self.stores_records() && !sync.stores().retention().has_budget() {
            return Some("this node stores no new records until its disk has more free space".into());
        }

        let missing = match sync.stores().holdings() {
            Ok(own) => sync.missing(&own).len(),
            Err(error) => return Some(format!("this node cannot read its records: {error}")),
        };

        if missing > 0 {
            return Some(format!("this node lacks {}", pluralize(&missing, "sealed record", "sealed records")));
        }
        if !sync.is_current() {
            return Some("this node has not caught up with a validator, so it may lack the newest records".into());
        }
        None
    }

    /// `None` while the cluster has no records. Fails if their file is not open, because an empty answer would be wrong.
    pub(crate) fn readable(&self) -> Result<Option<RecordSync>, Problem> {
        match self.open_failure.borrow().as_ref() {
            Some(why) => Err(Problem::new(Code::NotReady, format!("the records cannot be read: {why}"))
                .hint("retry later, or ask another node")),
            None => Ok(self.sync.borrow().clone()),
        }
    }

    /// Adds the metrics of the stored records.
    pub async fn add_series(&self, series: &mut Series) -> Result<(), Problem> {
        let sync = self.sync.borrow().clone();
        if let Some(sync) = sync {
            blocking(move || RecordFigures::of(&sync)).await?.add_to(series);
        } else if self.open_failure.borrow().is_some() {
            RecordFigures::default().add_to(series);
        }
        Ok(())
    }
}

fn records_status(part: &RecordsPart) -> RecordsStatus {
    let sync = part.sync.borrow().clone();
    let missing = sync.as_ref().and_then(RecordSync::missing_here);
    let (figures, read_failure) = match sync.as_ref().map(|sync| read_totals(sync, missing.as_ref())).transpose() {
        Ok(figures) => (figures, None),
        Err(error) => (None, Some(format!("cannot read the store: {error}"))),
    };

    let (budget, records_budget_failure) = match part.budget.measure(figures.as_ref().map(|figures| figures.bytes)) {
        Ok(budget) => (budget, None),
        Err(error) => (None, Some(error.to_string())),
    };

    RecordsStatus {
        records_budget_bytes: budget.map(|budget| budget.bytes),
        records_budget_failure,
        records_reserve_bytes: budget.and_then(|budget| budget.reserve_bytes),
        records_kept: figures.as_ref().map(|figures| figures.records),
        records_missing: missing.map(|missing| missing.len()),
        records_incomplete: part.incompleteness().filter(|_| part.stores_records()),
        records_bytes: figures.as_ref().map(|figures| figures.bytes),
        last_sequence: figures.as_ref().and_then(|figures| figures.last_sequence),
        complete_to: figures.as_ref().map(|figures| figures.complete_to.0),
        set_version: part.directory.borrow().as_ref().map(|directory| directory.validators.version),
        records_failure: part.failure().or(read_failure),
        records_refusal: sync.filter(RecordSync::is_refused).map(|_| REFUSAL.into()),
    }
}

/// The totals of the stores, which are complete only up to the first missing record.
fn read_totals(sync: &RecordSync, missing: Option<&RecordSet>) -> Result<RecordTotals, StoreError> {
    let mut totals = sync.stores().totals()?;

    // The store's own index passes gaps, so that they hold up no stream.
    let current = sync.stores().current();
    if let Some(missing) = missing
        && let Some((_, gap)) = missing.ranges().find(|(genesis, _)| *genesis == current.genesis())
    {
        totals.complete_to = totals.complete_to.min(current.seal_before_sequence(*gap.start())?);
    }
    Ok(totals)
}
