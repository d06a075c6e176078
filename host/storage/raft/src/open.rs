//! Opens a replica's log and state, which must belong together.

use std::sync::Arc;
use std::{fmt, io};

use kernel::{ClusterId, NodeId, State};
use store::{
    Disk, Identity, LogFile, LogHead, LogPosition, Membership, Progress, SpoolLocation, Store, StoreError, Vote,
};

use crate::blocking::BlockingMode;
use crate::log::{Log, LogEnd};
use crate::machine::{Machine, Watcher};
use crate::progress::ProgressTable;
use crate::runtime;

/// Why a replica cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Reading or writing the store failed.
    #[error("reading or writing the store failed")]
    Store(#[from] StoreError),
    /// The log belongs to another replica.
    #[error(
        "the log is that of replica {} of the cluster {} with the key {}, this node is replica {} of {} with the key {}; \
         put its own files back or name another data_dir",
        found.replica, found.cluster, found.key, expected.replica, expected.cluster, expected.key
    )]
    OtherLog {
        /// The identity in the file.
        found: Box<Identity>,
        /// This node's identity.
        expected: Box<Identity>,
    },
    /// The state belongs to another cluster than the log.
    #[error("the state is of the cluster {found}, the log of {expected}; restore two files that belong together")]
    OtherState {
        /// The cluster of the state.
        found: ClusterId,
        /// The cluster of the log.
        expected: ClusterId,
    },
    /// The state was written with a log, and the log is missing.
    #[error(
        "the log of this state is missing, and with it the votes and entries that this replica acknowledged. Put the \
         log's file back, or replace this super: {}",
        store::REPLACE_SUPER
    )]
    LogLost,
    /// The state is missing, or ends before the first entry of the log.
    #[error(
        "the state that this log continues is missing or too old: put the state's file back, or replace this \
         super: {}",
        store::REPLACE_SUPER
    )]
    StateLost,
    /// An older release, which writes no log, changed the state after the log was written.
    #[error(
        "an older release, which writes no log, has changed the state: move the log's file away, and this node \
         continues as a group of one"
    )]
    LogBehind,
    /// Another super, with another key, created the cluster of this state.
    #[error(
        "the state belongs to the super {found}, this node's key is {ours}; put its key file back or name another data_dir"
    )]
    OtherKey {
        /// The key in the state.
        found: NodeId,
        ours: NodeId,
    },
    /// There is already a log or a state.
    #[error("this super is not empty: give it an empty data_dir")]
    NotEmpty,
    /// The log's thread did not start.
    #[error("cannot start a thread for the log")]
    Thread(#[source] io::Error),
}

/// The files of a replica, before its identity is known.
pub struct ReplicaFiles {
    log: LogFile,
    head: LogHead,
    store: Arc<Store>,
    /// Loaded only once, because loading a large state takes seconds.
    state: State,
    /// Whether an older release, which writes no log, wrote the state.
    without_log: bool,
}

impl fmt::Debug for ReplicaFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplicaFiles")
            .field("head", &self.head)
            .field("without_log", &self.without_log)
            .finish_non_exhaustive()
    }
}

#[derive(Debug)]
pub struct OpenReplica {
    pub log: Log,
    /// The state.
    pub machine: Machine,
    /// To wait until the log has closed its file.
    pub log_end: LogEnd,
    /// How far all replicas have stored the log.
    pub progress: Arc<ProgressTable>,
}

impl ReplicaFiles {
    /// Opens the log on a disk beside an open store, and reads the state.
    pub fn open(log: &Disk, store: Arc<Store>) -> Result<Self, OpenError> {
        let (log, head) = LogFile::open(log)?;
        let without_log = store.is_without_log()?;
        let applied = store.last_applied()?.applied;

        if head.purged > applied {
            return Err(OpenError::StateLost);
        }
        match (&head.identity, applied.is_some(), without_log) {
            (None, true, false) => return Err(OpenError::LogLost),
            (Some(_), _, true) if head.last.is_some() => return Err(OpenError::LogBehind),
            (Some(_) | None, _, _) => {}
        }

        let state = store.load()?;
        Ok(Self { log, head, store, state, without_log })
    }

    /// The state, as it was when the files were opened.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The index of the last entry in the log or in the state; 0 on a new disk.
    pub(crate) fn last_index(&self) -> u64 {
        self.head.last.map_or(0, |last| last.index).max(self.state.group.applied.0)
    }

    /// The identity of the log's owner; `None` on a new disk.
    pub const fn identity(&self) -> Option<&Identity> {
        self.head.identity.as_ref()
    }

    pub(crate) const fn is_fenced(&self) -> bool {
        self.head.is_fenced
    }

    /// The members according to the last membership entry stored here, applied or not. This entry decides who votes.
    /// Empty on a new disk.
    pub fn members(&self) -> Result<Membership, OpenError> {
        let last_applied = self.store.last_applied()?;
        let newer = self.log.members_after(last_applied.applied.map(|place| place.index))?;
        Ok(newer.unwrap_or(last_applied.membership))
    }

    /// Whether an older release, which writes no log, wrote the state. The new log then continues this state, and this
    /// node is replica 0, the only replica of its group.
    pub const fn is_without_log(&self) -> bool {
        self.without_log
    }

    /// Sets the identity of an empty log. A later offer replaces it, as long as the log and the state are empty.
    pub fn accept_offer(&mut self, identity: Identity) -> Result<(), OpenError> {
        if self.head.vote.is_some() || self.head.last.is_some() || self.store.last_applied()?.applied.is_some() {
            return Err(OpenError::NotEmpty);
        }
        self.log.bind(&identity, None)?;
        self.head.identity = Some(identity);
        Ok(())
    }

    /// Opens the replica. On a new disk this binds the files to its identity, even if a later step fails.
    pub fn start(
        mut self,
        identity: Identity,
        spool_location: SpoolLocation,
        blocking: BlockingMode,
        watcher: Arc<dyn Watcher>,
    ) -> Result<OpenReplica, OpenError> {
        if let Some(found) = self.head.identity.take_if(|found| *found != identity) {
            return Err(OpenError::OtherLog { found: Box::new(found), expected: Box::new(identity) });
        }
        let found = self.state.group.cluster.clone();
        if found != ClusterId::default() && found != identity.cluster {
            return Err(OpenError::OtherState { found, expected: identity.cluster });
        }

        // The log may be bound while the state is still marked as having no log. The last start then stopped between
        // the two steps of `bind`.
        if self.head.identity.is_none() || self.without_log {
            self.bind(&identity)?;
        }

        let progress = Arc::new(self.count_start(identity.replica)?);
        let (log, end) = Log::start(self.log, Arc::clone(&self.store), &self.head, blocking, Arc::clone(&progress))
            .map_err(OpenError::Thread)?;
        let machine =
            Machine::with_state(self.store, self.state, spool_location, identity, blocking, watcher, log.view())?;
        Ok(OpenReplica { log, machine, log_end: end, progress })
    }

    /// Counts this start before any other replica can learn of it.
    fn count_start(&self, replica: u64) -> Result<ProgressTable, OpenError> {
        let starts = self.log.count_start()?;
        let term = self.head.vote.map_or(0, |vote| vote.term);
        let index = self.head.last.max(self.store.last_applied()?.applied).map_or(0, |last| last.index);
        let at_start = LogPosition { term, index };
        let last = LogPosition { term, index: 0 };
        let own = Progress { replica, starts, run: runtime::random_u64(), at_start, last };
        Ok(ProgressTable::new(own, self.head.progress.clone(), self.head.exclusion.clone()))
    }

    /// Binds a new log to this replica. If there is a state without a log, the log begins after it, in a later term.
    fn bind(&mut self, identity: &Identity) -> Result<(), OpenError> {
        if self.without_log {
            let last_applied = self.store.last_applied()?;
            let founder = last_applied.membership.replicas.first().map(|(_, replica)| replica.key);
            if let Some(found) = founder.filter(|found| *found != identity.key || identity.replica != 0) {
                return Err(OpenError::OtherKey { found, ours: identity.key });
            }
            let term = last_applied.applied.map_or(0, |place| place.term);
            self.head.vote = Some(Vote { term, replica: 0, committed: false });
        }

        self.log.bind(identity, self.head.vote)?;
        if self.without_log {
            // This write marks the state as having a log.
            self.store.commit_log(&[], &[], &self.store.last_applied()?)?;
        }
        self.head.identity = Some(identity.clone());
        Ok(())
    }
}
