//! The option `--from` of commands that undo what a policy has decided since a round or a time.

use api::op;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::duration::duration_ms;
use commands::options::values::time_ms;

use super::units::{rounds_for, settled_round};

/// The beginning of a period that lasts until now.
#[derive(Clone, Copy, Debug)]
pub enum Start {
    Round(u64),
    AgoMs(u64),
    AtMs(u64),
}

impl Start {
    pub async fn first_round(self, api: &ApiClient) -> Result<u64, Failure> {
        match self {
            Self::Round(round) => Ok(round),
            Self::AgoMs(ms) => {
                let settled = settled_round(api).await?;
                let rounds = rounds_for(api, ms).await?;
                Ok(settled.saturating_sub(rounds))
            }
            Self::AtMs(ms) => first_round_since(api, ms).await,
        }
    }
}

pub fn start(text: &str) -> Result<Start, &'static str> {
    if let Ok(ms) = time_ms(text) {
        return Ok(Start::AtMs(ms));
    }
    text.parse().map(Start::Round).or_else(|_| duration_ms(text).map(Start::AgoMs))
}

/// The first stored round that was settled at or after a time. Rounds may have paused, or had another length.
async fn first_round_since(api: &ApiClient, time_ms: u64) -> Result<u64, Failure> {
    let mut earlier = 0;
    let mut upper = settled_round(api).await?;
    let mut found = None;

    while earlier < upper {
        let middle = earlier.midpoint(upper);
        let page: api::rounds::Rounds = api.read(op::Rounds.with(&format!("limit=1&after={middle}"))).await?;
        match page.rounds.first() {
            Some(round) if round.time_ms < time_ms => earlier = round.round,
            next => {
                found = next.map(|round| round.round).or(found);
                upper = middle;
            }
        }
    }

    found.ok_or_else(|| Failure::usage("no round has ended since --from", "name a time at which the policy was active"))
}
