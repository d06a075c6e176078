//! A follower's stream of new batches. After a broken stream, the end of its turn or a restart, the node resumes after
//! its newest batch, unless it skips its [backlog](super::backlog). Whatever a validator leaves out becomes a gap, and
//! holds nothing up.

use std::time::Duration;

use config::PeerAddress;
use kernel::LogIndex;
use local::retry::RetryDelay;
use tokio::time::sleep;
use wire::records::Wanted;

use super::stream::{StreamEnd, StreamReader};
use super::turn_delay::TurnDelay;
use super::{RecordSync, random_number};

/// The first wait when no validator sends anything; it doubles up to `MAX_RETRY_DELAY`.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);

impl RecordSync {
    /// Never returns.
    pub(super) async fn follow(&self) {
        let mut reader = StreamReader::new(self);
        let mut next = random_number();
        let mut retry = RetryDelay::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
        let mut turn = TurnDelay::new();
        // The number of consecutive streams that gave nothing, and whether one of them was at a stream limit.
        let mut failures = 0;
        let mut was_at_limit = false;

        loop {
            self.wait_until_storable().await;
            let validators = self.wait_for_validators().await;
            let Some(to) = validators.get(next % validators.len()) else { continue };
            let end = self.follow_one(&mut reader, to).await;
            // Try all other validators before this one is tried again.
            next = next.wrapping_add(1);

            if end == StreamEnd::Finished || reader.has_new {
                retry.reset();
                failures = 0;
                was_at_limit = false;
                if end == StreamEnd::Finished {
                    sleep(turn.after_turn(random_number())).await;
                }
                continue;
            }

            failures += 1;
            was_at_limit |= end == StreamEnd::AtLimit;
            if failures >= validators.len() {
                sleep(if was_at_limit { turn.after_refusal(random_number()) } else { retry.after_failure() }).await;
                failures = 0;
                was_at_limit = false;
            }
        }
    }

    async fn follow_one(&self, reader: &mut StreamReader<'_>, to: &PeerAddress) -> StreamEnd {
        // Log indexes are not signed, so this validator's word counts only for its own stream.
        let mut skipped_to = LogIndex(0);
        let end = loop {
            // The task that reopens the store logs its failure.
            let Ok(newest) = self.stores.current().newest_seal() else {
                reader.has_new = false;
                break StreamEnd::Failed;
            };
            match reader.read(to, &Wanted::After(newest.max(skipped_to))).await {
                StreamEnd::Resized => {}
                StreamEnd::Skipped(seal) => skipped_to = seal,
                end => break end,
            }
        };

        self.state.lock().is_current = false;
        end
    }

    async fn wait_for_validators(&self) -> Vec<PeerAddress> {
        let mut directory = self.directory.clone();
        loop {
            directory.mark_unchanged();
            let validators = self.validators();
            if !validators.is_empty() {
                return validators;
            }
            if directory.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
