//! Reports the age of the cluster's last backup.

use api::status::BackupStatus;
use kernel::restore::backup::{DAILY_MAX_AGE_HOURS, is_overdue};

use super::Finding;
use crate::text::duration_text;

const CHECK: &str = "backup";

/// `max_age_hours` is that of the config, where 0 turns only the alert off.
pub(super) fn check(backup: BackupStatus, max_age_hours: u64) -> Finding {
    let Some(age_ms) = backup.age_ms else {
        let hint = "run `pingward cluster backup FILE` every day; the Debian package has pingward-backup@NAME.timer";
        return Finding::warning(CHECK, "none was recorded since the cluster was created or restored", hint);
    };

    let detail = format!("the last one is {} old", duration_text(age_ms));
    if !is_overdue(backup.age_ms, if max_age_hours == 0 { DAILY_MAX_AGE_HOURS } else { max_age_hours }) {
        return Finding::ok(CHECK, detail);
    }

    let hint = "run `pingward cluster backup FILE`; with the Debian package, see `journalctl -u 'pingward-backup@*'`";
    Finding::warning(CHECK, detail, hint)
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;

    #[test]
    fn a_missing_or_overdue_backup_is_a_warning() {
        for (configured_hours, limit_ms) in [(0, 26 * 3_600_000), (170, 170 * 3_600_000)] {
            let ages = [None, Some(limit_ms), Some(limit_ms + 1)];
            let verdicts = ages.map(|age_ms| check(BackupStatus { age_ms }, configured_hours).verdict);
            assert_eq!(verdicts, [Verdict::Warning, Verdict::Ok, Verdict::Warning]);
        }
    }
}
