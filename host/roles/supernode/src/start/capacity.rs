//! Compares `listen.max_followers` with the limit of open files.

use config::DEFAULT_MAX_FOLLOWERS;
use net::listen::capacity::{Capacity, descriptors_for};

/// Few clusters need the default, so it causes a warning only if the super can serve fewer followers than this.
const MIN_FOLLOWERS: usize = 2_000;
/// With fewer open files, a super's own files leave none for the clients of its API.
const MIN_DESCRIPTORS: u64 = 64;

/// The capacity of this super. Logs a warning if it is lower than the operator expects.
pub(super) fn determine(max_followers: u64, descriptors: u64) -> anyhow::Result<Capacity> {
    let raise =
        format!("raise it to {} (LimitNOFILE= in a systemd unit, or `ulimit -Hn`)", descriptors_for(max_followers));
    anyhow::ensure!(
        descriptors >= MIN_DESCRIPTORS,
        "a super cannot run with a limit of {descriptors} open files; {raise}"
    );

    let capacity = Capacity::new(max_followers, descriptors);
    if is_too_low(capacity.followers, max_followers) {
        let cure = format!("{raise}, or lower listen.max_followers");
        tracing::warn!(
            followers = capacity.followers,
            max_followers,
            descriptors,
            cure,
            "the limit of open files is too low for listen.max_followers; serving fewer followers"
        );
    }
    Ok(capacity)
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

    #[test]
    fn a_limit_that_leaves_no_room_for_the_api_is_refused() {
        let error = determine(100, 32).unwrap_err().to_string();
        assert!(error.contains("a limit of 32 open files; raise it to 2380"), "{error}");
        assert!(determine(100, 64).is_ok());
    }
}
