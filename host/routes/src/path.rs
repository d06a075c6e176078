//! Parameters in the path of a request. A node can be given by its key, the first digits of its key, or its name.

use std::str::FromStr;

use api::problem::{Code, Problem};
use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use kernel::model::policies::Slot;
use kernel::{NodeId, RoundId};
use rest::access::Caller;
use rest::idempotency;
use rest::signature::Reads;

use crate::App;
use crate::access::own::OwnNodes;
use crate::short_ids::{Origin, find_node};

/// A parameter in the path.
#[derive(Clone, Debug)]
pub struct PathParam<T>(pub T);

impl<T> Reads<()> for PathParam<T> {}

impl<T: PathValue> FromRequestParts<App> for PathParam<T> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let text = Path::<String>::from_request_parts(parts, app).await;
        let Path(text) = text.map_err(|error| Problem::new(Code::BadPath, error.body_text()))?;
        let is_read = parts.method.is_safe();

        // In a private network, a key token may read only about its own nodes, so the search covers only those.
        if T::NAMES_KEY
            && is_read
            && !app.context.public_reads
            && let Some(own) = OwnNodes::of_reader(app, Caller::from_request_parts(parts, app).await?).await?
        {
            return T::read(&own.find(&text)?.to_string()).map(Self);
        }

        // A change that may be repeated needs the full key. If the change removes the node, a repeat could not find it
        // by its name or first digits, and would not get the first answer.
        if !is_read && parts.headers.contains_key(idempotency::HEADER) {
            return T::read(&text).map(Self).map_err(|problem| hint_at_full_key(problem, &text));
        }

        T::find(&text, app).await.map(Self)
    }
}

fn hint_at_full_key(problem: Problem, text: &str) -> Problem {
    if problem.code == Code::BadPath && text.len() < 64 {
        problem.hint("with an Idempotency-Key, the path must have all 64 digits")
    } else {
        problem
    }
}

/// A type that can be parsed from the path.
pub trait PathValue: Sized + Send {
    /// Whether it names a node or an account. In a private network, a key token can name only its own.
    const NAMES_KEY: bool = false;

    /// Parses the parameter.
    fn read(text: &str) -> Result<Self, Problem>;

    /// Parses the parameter, or completes a shortened one from the data of this node.
    fn find(text: &str, _: &App) -> impl Future<Output = Result<Self, Problem>> + Send {
        std::future::ready(Self::read(text))
    }
}

impl PathValue for NodeId {
    const NAMES_KEY: bool = true;

    fn read(text: &str) -> Result<Self, Problem> {
        Self::parse(text).map_err(|error| Problem::new(Code::BadPath, format!("the node: {error}")))
    }

    async fn find(text: &str, app: &App) -> Result<Self, Problem> {
        find_node(app, Origin::Path("the node"), text).await
    }
}

impl PathValue for RoundId {
    fn read(text: &str) -> Result<Self, Problem> {
        text.parse().map(Self).map_err(|_| Problem::new(Code::BadPath, "the round is not a whole number"))
    }
}

impl PathValue for Slot {
    fn read(text: &str) -> Result<Self, Problem> {
        Self::from_str(text).map_err(|error| Problem::new(Code::UnknownSlot, error.to_string()))
    }
}

/// Rejects the slots whose policies decide no rounds, on routes that simulate or replay rounds.
pub fn require_round_slot(slot: Slot) -> Result<(), Problem> {
    match slot {
        Slot::Reward | Slot::Ban => Ok(()),
        Slot::Signing => {
            Err(Problem::new(Code::NotOfRounds, "the signing policy decides no rounds: it runs when records arrive"))
        }
        Slot::Check => Err(Problem::of(Code::NotReplayable)),
    }
}

impl PathValue for String {
    fn read(text: &str) -> Result<Self, Problem> {
        Ok(text.to_string())
    }
}
