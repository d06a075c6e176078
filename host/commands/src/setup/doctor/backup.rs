//! Reports the age of the cluster's last backup.

use api::view::BackupStatus;
use kernel::supers::backup::OVERDUE_MS;

use super::Finding;
use crate::text::duration_text;

const CHECK: &str = "backup";

pub(super) fn check(backup: BackupStatus) -> Finding {
    let Some(age_ms) = backup.age_ms else {
        let hint = "run `pingward cluster backup FILE` every day; the Debian package has pingward-backup@NAME.timer";
        return Finding::warning(CHECK, "none was recorded since the cluster was created or restored", hint);
    };

    let detail = format!("the last one is {} old", duration_text(age_ms));
    if age_ms <= OVERDUE_MS {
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
        let verdicts =
            [None, Some(OVERDUE_MS), Some(OVERDUE_MS + 1)].map(|age_ms| check(BackupStatus { age_ms }).verdict);
        assert_eq!(verdicts, [Verdict::Warning, Verdict::Ok, Verdict::Warning]);
    }
}
