//! Checks whether a history is linearizable: whether each operation could have happened at one moment between its call
//! and its answer.
//!
//! Uses the algorithm of Wing and Gong with Lowe's memoization, and processes calls and answers in order of time. It
//! stores all possible states of the object, each with the open operations that have happened in it. An answer removes
//! the states in which its operation cannot have happened. If no state is left, the history is not linearizable, and
//! the operations open at that time show why. An operation without an answer stays open: it may happen once at any
//! later time, or never.
//!
//! Each object is checked separately. That is sufficient, because a history is linearizable if the history of each
//! object is.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Write as _};

#[cfg(test)]
mod tests;

/// Maximum number of steps in a search.
const STEPS: u64 = 20_000_000;
/// Maximum number of possible states at one time.
const STATES: usize = 50_000;
/// Number of previous answers and states in an error message.
const SHOWN: usize = 8;

/// The sequential behaviour of an object.
pub trait Model {
    /// State of the object.
    type State: Clone + Ord + Debug;
    /// An operation's call.
    type Call: Debug;
    /// An operation's answer.
    type Answer: Debug;

    /// The initial state.
    fn start(&self) -> Self::State;

    /// The state after a call, or `None` if the call cannot give this answer. `answer` is `None` if it is unknown, so
    /// that any answer is possible.
    fn step(&self, state: &Self::State, call: &Self::Call, answer: Option<&Self::Answer>) -> Option<Self::State>;
}

/// One operation on one object.
#[derive(Clone, Debug)]
pub struct Operation<C, A> {
    /// Name of the client, for messages.
    pub client: String,
    pub call: C,
    /// Time of the call in µs, on a clock shared by all clients.
    pub called_us: u64,
    /// The answer and its time in µs. `None` if it is unknown whether and when the operation happened.
    pub answered: Option<(A, u64)>,
}

/// Why a history was not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckError {
    /// The history is not linearizable. The text shows the operations around the error.
    NotLinearizable(String),
    /// The search exceeded its limits. The text names the operation.
    TooLarge(String),
}

impl fmt::Display for CheckError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLinearizable(context) => write!(f, "the history is not linearizable\n{context}"),
            Self::TooLarge(what) => write!(f, "the history was not checked: {what}"),
        }
    }
}

impl std::error::Error for CheckError {}

/// A possible state, and the open operations that have happened in it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PossibleState<S> {
    state: S,
    happened: BTreeSet<usize>,
}

/// Checks the history of one object.
pub fn check<M: Model>(model: &M, history: &[Operation<M::Call, M::Answer>]) -> Result<(), CheckError> {
    Search::new(model, history).run()
}

/// An event of the history. If a call and an answer have the same time, the call is processed first, because the two
/// operations may overlap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum HistoryEvent {
    Call(usize),
    Answer(usize),
}

struct Search<'a, M: Model> {
    model: &'a M,
    history: &'a [Operation<M::Call, M::Answer>],
    possible_states: BTreeSet<PossibleState<M::State>>,
    open: BTreeSet<usize>,
    completed: Vec<usize>,
    steps: u64,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, history: &'a [Operation<M::Call, M::Answer>]) -> Self {
        let start = PossibleState { state: model.start(), happened: BTreeSet::new() };
        let possible = BTreeSet::from([start]);
        Self { model, history, possible_states: possible, open: BTreeSet::new(), completed: Vec::new(), steps: 0 }
    }

    fn run(mut self) -> Result<(), CheckError> {
        let calls =
            self.history.iter().enumerate().map(|(at, operation)| (operation.called_us, HistoryEvent::Call(at)));
        let answer = |(at, operation): (usize, &'a Operation<M::Call, M::Answer>)| {
            operation.answered.as_ref().map(|(_, us)| (*us, HistoryEvent::Answer(at)))
        };
        let mut events: Vec<(u64, HistoryEvent)> =
            calls.chain(self.history.iter().enumerate().filter_map(answer)).collect();
        events.sort_unstable();
        for (_, event) in events {
            match event {
                HistoryEvent::Call(at) => {
                    self.open.insert(at);
                }
                HistoryEvent::Answer(at) => self.answer(at)?,
            }
        }
        Ok(())
    }

    /// Handles an answer: removes all states in which this operation cannot have happened.
    fn answer(&mut self, at: usize) -> Result<(), CheckError> {
        let mut states_after: BTreeSet<PossibleState<M::State>> = BTreeSet::new();
        let mut visited = self.possible_states.clone();
        let mut unvisited: Vec<PossibleState<M::State>> = self.possible_states.iter().cloned().collect();
        while let Some(candidate) = unvisited.pop() {
            if candidate.happened.contains(&at) {
                let mut remaining = candidate;
                remaining.happened.remove(&at);
                states_after.insert(remaining);
                continue;
            }
            for next in &self.open {
                if candidate.happened.contains(next) {
                    continue;
                }
                self.steps += 1;
                let Some(possible) = self.apply_next(&candidate, *next) else { continue };
                if visited.insert(possible.clone()) {
                    unvisited.push(possible);
                }
            }
            if self.steps > STEPS || visited.len() > STATES {
                return Err(CheckError::TooLarge(format!(
                    "{} operations are open at {}, and {} states are possible: send fewer simultaneous operations to one object",
                    self.open.len(),
                    self.describe(at),
                    visited.len()
                )));
            }
        }
        if states_after.is_empty() {
            return Err(CheckError::NotLinearizable(self.describe_context(at)));
        }
        self.open.remove(&at);
        self.completed.push(at);
        self.possible_states = states_after;
        Ok(())
    }

    fn apply_next(&self, from: &PossibleState<M::State>, next: usize) -> Option<PossibleState<M::State>> {
        let operation = self.history.get(next)?;
        let answer = operation.answered.as_ref().map(|(answer, _)| answer);
        let state = self.model.step(&from.state, &operation.call, answer)?;
        // If an operation has no answer and no effect, it makes no difference whether it happened.
        if answer.is_none() && state == from.state {
            return None;
        }
        let mut happened = from.happened.clone();
        happened.insert(next);
        Some(PossibleState { state, happened })
    }

    fn describe_context(&self, at: usize) -> String {
        let mut text = String::new();
        let skipped = self.completed.len().saturating_sub(SHOWN);
        // Writing to a string cannot fail.
        let _ = writeln!(text, "  impossible answer {}", self.describe(at));
        for open in self.open.iter().filter(|open| **open != at) {
            let _ = writeln!(text, "  open operation    {}", self.describe(*open));
        }
        for passed in self.completed.iter().skip(skipped) {
            let _ = writeln!(text, "  previous answer   {}", self.describe(*passed));
        }
        for possible in self.possible_states.iter().take(SHOWN) {
            let _ = writeln!(text, "  possible state    {:?}", possible.state);
        }
        text
    }

    fn describe(&self, at: usize) -> String {
        let Some(operation) = self.history.get(at) else { return String::new() };
        let Operation { client, call, called_us, answered } = operation;
        match answered {
            Some((answer, us)) => format!("{client}: {call:?} gave {answer:?}, from {called_us} to {us} µs"),
            None => format!("{client}: {call:?} got no answer, from {called_us} µs"),
        }
    }
}
