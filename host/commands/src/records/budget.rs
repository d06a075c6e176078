//! A node's budget for records, as `join`, `status` and `doctor` name it.

use std::io;
use std::path::Path;

use api::units::Unit;
use config::{Config, Storage};
use follower::BudgetSource;
use kernel::rules::records::budget::Budget;

/// A follower's budget on the disk of `folder`; `None` if nothing limits it.
pub(crate) fn measure(config: &Config, folder: &Path) -> io::Result<Option<Budget>> {
    let folder = (config.storage == Storage::Disk).then_some(folder);
    BudgetSource::of_follower(&config.records, folder).measure(None)
}

/// The size of a budget, and what sets it.
pub(crate) fn describe(budget: Budget) -> String {
    let size = Unit::Bytes.readable(budget.bytes, 0);
    match (budget.bytes, budget.reserve_bytes) {
        (_, Some(reserve)) => format!("{size} for records, to keep {} MiB of the disk free", reserve >> 20),
        (0, None) => format!("{size} for records, because records.keep is \"none\""),
        (_, None) => format!("{size} for records, set by records.keep_bytes"),
    }
}

/// Tells the owner of a follower what it stores.
pub(crate) fn announcement(config: &Config) -> String {
    let place = if config.storage == Storage::Disk { "on disk" } else { "in memory" };
    match measure(config, &config.data_dir) {
        Ok(Some(budget)) => format!("its budget {place}: {}", describe(budget)),
        Ok(None) => format!("its budget {place}: no limit for records, because records.keep_bytes is 0"),
        Err(error) => format!("warning: cannot measure the free space of {}: {error}", config.data_dir.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_named_with_its_cause() {
        let lowered = Budget { bytes: 34 << 20, reserve_bytes: Some(16 << 20) };
        assert_eq!(describe(lowered), "34 MiB for records, to keep 16 MiB of the disk free");
        assert_eq!(describe(Budget::of_limit(1 << 30)), "1 GiB for records, set by records.keep_bytes");
        assert_eq!(describe(Budget::of_limit(0)), "0 bytes for records, because records.keep is \"none\"");
    }
}
