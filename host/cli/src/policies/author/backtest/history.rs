//! Reads the history of a running super, one page at a time.

use api::op;
use api::operation::Read;
use api::problem::Code;
use commands::block_on;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::text::note;
use kernel::replay::backtest::{Recording, Step};
use kernel::{Command, LogIndex, Settings, State};
use store::{Excerpt, ExcerptPage, RoundFilter, StoreError};

/// Maximum size of an answer: more than the largest keyframe.
const ANSWER_BYTES: usize = 256 << 20;
/// Attempts of a request that the super rejects as `busy`. Each one waits for capacity on the super.
const ATTEMPTS: usize = 20;
/// The lowest priority.
const NICENESS: i32 = 19;

/// The selected part of history. After [`History::start_state`], it yields its entries, or the steps of a run.
pub struct History {
    api: ApiClient,
    excerpt: Excerpt,
    page: ExcerptPage,
    /// The last entry that was read.
    position: LogIndex,
}

pub fn no_rounds() -> Failure {
    Failure::new(
        "the super's history has no round to replay in this period",
        "change --from or --to; `pingward rounds --after 0` lists the oldest rounds",
    )
}

impl History {
    /// Opens the period that the user has chosen, and says if its beginning is missing. `None` if the super has none of
    /// its rounds.
    pub fn open(api: &ApiClient, filter: &RoundFilter) -> Result<Option<Self>, Failure> {
        let Some(history) = Self::open_stored_part(api, filter)? else { return Ok(None) };
        super::period::check_end(filter, history.excerpt.last_round.0)?;

        let has_start = filter.first_round.is_some() || filter.from_ms.is_some() || filter.span_ms.is_some();
        if has_start && history.excerpt.lacks_start == Some(true) {
            let first = history.first_round();
            note(&format!(
                "note: the super's history does not reach back to --from; the period begins with round {first}"
            ));
        }
        Ok(Some(history))
    }

    /// Opens those of the selected rounds that the super has; `None` if it has none.
    pub fn open_stored_part(api: &ApiClient, filter: &RoundFilter) -> Result<Option<Self>, Failure> {
        let bounds = [
            ("first_round", filter.first_round),
            ("last_round", filter.last_round),
            ("from_ms", filter.from_ms),
            ("to_ms", filter.to_ms),
            ("span_ms", filter.span_ms),
        ];
        let query: Vec<String> =
            bounds.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?))).collect();

        let bytes = match fetch(api, op::HistoryStart.with(&query.join("&"))) {
            Err(failure) if failure.has_code(Code::UnknownRound) => return Ok(None),
            answer => answer?,
        };

        let excerpt = Excerpt::from_bytes(&bytes).map_err(|error| unreadable(&error))?;
        Ok(Some(Self { api: api.clone(), excerpt, page: ExcerptPage::default(), position: LogIndex(0) }))
    }

    /// The cluster's settings, with their scheduled changes.
    pub const fn settings(&self) -> &Settings {
        &self.excerpt.settings
    }

    pub const fn first_round(&self) -> u64 {
        self.excerpt.first_round.0
    }

    pub const fn rounds(&self) -> u64 {
        self.excerpt.last_round.0.saturating_sub(self.first_round()) + 1
    }

    /// Replays history up to the first selected round. From here on, this thread and its children have a low priority.
    pub fn start_state(&mut self) -> Result<State, Failure> {
        // The super often runs on this machine, and its pings must not wait. The result is the same if this fails.
        let _ = rustix::process::setpriority_process(None, NICENESS);

        let mut state = self.excerpt.state().map_err(|error| unreadable(&error))?;
        self.position = state.group.applied;
        self.page = ExcerptPage::default();
        while state.rounds.settled.next() < self.excerpt.first_round {
            let (index, command) = self.next_entry()?.ok_or_else(no_rounds)?;
            state.replay(index, &command);
        }
        Ok(state)
    }

    /// The next entry; `None` after the last selected one.
    pub fn next_entry(&mut self) -> Result<Option<(LogIndex, Command)>, Failure> {
        if self.position >= self.excerpt.last_index {
            return Ok(None);
        }

        let mut entry = self.page.next();
        if entry.is_none() {
            let bytes = fetch(&self.api, op::HistoryEntries.with(&format!("after={}", self.position.0)))?;
            self.page = ExcerptPage::from_bytes(&bytes).map_err(|error| unreadable(&error))?;
            entry = self.page.next();
        }

        let entry = entry.transpose().map_err(|error| unreadable(&error))?;
        self.position = entry.as_ref().map_or(self.excerpt.last_index, |(index, _)| *index);
        Ok(entry.filter(|(index, _)| *index <= self.excerpt.last_index))
    }

    /// The remaining entries, replayed on the state before them.
    pub fn steps(&mut self, state: State) -> impl Iterator<Item = Result<Step, Failure>> {
        let mut recording = Recording::new(state);
        let entries = std::iter::from_fn(move || self.next_entry().transpose());
        entries.map(move |entry| entry.map(|(index, command)| recording.replay(index, command)))
    }
}

/// Downloads an answer into memory.
pub fn fetch(api: &ApiClient, call: impl Into<Read<Vec<u8>>>) -> Result<Vec<u8>, Failure> {
    let call = call.into();
    let mut attempts = 1;
    loop {
        let mut bytes = Vec::new();
        let mut append = |piece: &[u8]| {
            if bytes.len() + piece.len() > ANSWER_BYTES {
                return Err(Failure::new("the answer is too large", "check that --api names a pingward super"));
            }
            bytes.extend_from_slice(piece);
            Ok(())
        };

        match block_on(api.download(call.clone(), &mut append)) {
            Err(failure) if failure.has_code(Code::Busy) && attempts < ATTEMPTS => attempts += 1,
            result => return result.map(|_| bytes),
        }
    }
}

fn unreadable(error: &StoreError) -> Failure {
    Failure::new(format!("the super's history cannot be decoded: {error}"), "use the same release as the super")
}
