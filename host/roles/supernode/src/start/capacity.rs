//! Compares `listen.max_followers` with the limit of open files.

use config::DEFAULT_MAX_FOLLOWERS;
use net::listen::capacity::{Capacity, raise_hint};

/// Few clusters need the default, so it causes a warning only if the super can serve fewer followers than this.
const MIN_FOLLOWERS: usize = 2_000;

/// The capacity of this super. Logs a warning if it is lower than the operator expects.
pub(super) fn determine(max_followers: u64, descriptors: u64) -> Capacity {
    let capacity = Capacity::new(max_followers, descriptors);
    if is_too_low(capacity.followers, max_followers) {
        let cure = format!("{}, or lower listen.max_followers", raise_hint(max_followers));
        tracing::warn!(
            followers = capacity.followers,
            max_followers,
            descriptors,
            cure,
            "the limit of open files is too low for listen.max_followers; serving fewer followers"
        );
    }
    capacity
}

const fn is_too_low(followers: usize, max_followers: u64) -> bool {
    (followers as u64) < max_followers && (max_followers != DEFAULT_MAX_FOLLOWERS || followers < MIN_FOLLOWERS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configured_number_must_fit_and_the_default_only_in_part() {
        let warns = |wanted, descriptors| is_too_low(Capacity::new(wanted, descriptors).followers, wanted);
        assert!(warns(125_000, 65_536) && !warns(125_000, 524_288) && !warns(100, 1_024));
        assert!(warns(DEFAULT_MAX_FOLLOWERS, 1_024) && !warns(DEFAULT_MAX_FOLLOWERS, 4_096));
    }
}
