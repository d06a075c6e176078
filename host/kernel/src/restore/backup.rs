//! The rules of backups, and the time of the last one. That time is in the state, so that all supers know it, also after a
//! restart.
//!
//! A download is no backup: it can fail at the client, and an audit discards it. So the client reports a backup once the
//! file is verified and on its disk.

use crate::model::restore::RecordBackup;
use crate::{Feature, Rejection, Reply, State};

pub mod inventory;
pub mod rotation;
pub mod space;

/// The age at which `doctor` expects the next backup, unless the config has another. The rule `PingwardBackupOld` has the
/// same limit.
pub const DAILY_MAX_AGE_HOURS: u64 = 26;

/// Whether the cluster needs a backup. `age_ms` is `None` if it has had none.
pub fn is_overdue(age_ms: Option<u64>, max_age_hours: u64) -> bool {
    age_ms.is_none_or(|age_ms| age_ms > max_age_hours.saturating_mul(3_600_000))
}

impl State {
    pub(crate) fn record_backup(&mut self, backup: RecordBackup) -> Result<Reply, Rejection> {
        self.require(Feature::BackupTime)?;
        let now_ms = self.advance_time(backup.now_ms);
        self.restores.note_backup(now_ms);
        Ok(Reply::Done)
    }

    /// `None` if no backup was reported since the cluster was created or restored.
    pub fn backup_age_ms(&self, now_ms: u64) -> Option<u64> {
        self.restores.last_backup_ms.map(|time_ms| now_ms.saturating_sub(time_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::time::{AdjustTime, ClockOffsets};
    use crate::transcripts::world::World;
    use crate::{Command, FeatureLevel, Settings};

    fn record(world: &mut World) -> Result<Reply, Rejection> {
        world.apply(Command::RecordBackup(RecordBackup { now_ms: world.now_ms })).reply
    }

    fn jump(world: &mut World, jump_ms: i64) {
        let after = world.state.clock.time_changed_at();
        let clocks = ClockOffsets::default();
        world.apply(Command::AdjustTime(AdjustTime { now_ms: world.now_ms, after, jump_ms, clocks })).reply.unwrap();
        world.now_ms = world.state.clock.stamp_ms;
    }

    #[test]
    fn a_report_needs_the_level() {
        let mut old = World::at_level(FeatureLevel::SEVEN, Settings::default(), &[]);
        record(&mut old).unwrap_err();
        assert_eq!(old.state.restores.last_backup_ms, None);
    }

    #[test]
    fn a_corrected_clock_leaves_the_true_age() {
        for is_made_while_wrong in [false, true] {
            let mut world = World::create(Settings::default(), &[]);
            record(&mut world).unwrap();
            jump(&mut world, 864_000_000);
            if is_made_while_wrong {
                record(&mut world).unwrap();
            }

            world.now_ms += 5_000;
            jump(&mut world, -864_000_000);
            assert_eq!(world.state.backup_age_ms(world.now_ms), Some(5_000));
        }
    }
}
