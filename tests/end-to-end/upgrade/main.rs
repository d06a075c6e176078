//! Upgrades a running group from the release whose program `PINGWARD_OLD` names. `.ci/upgrade` builds that program and
//! runs this test. `slow/formats.rs` tests upgrades without an old program, with the data of earlier releases.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stderr,
    reason = "a test that fails may panic and print what it saw"
)]

mod lab;
mod rolling;
mod stopped;

use std::path::PathBuf;

use kernel::FeatureLevel;

use self::lab::Lab;

#[test]
fn a_running_group_of_an_earlier_release_upgrades_as_the_manual_says() {
    let old = PathBuf::from(std::env::var_os("PINGWARD_OLD").expect("PINGWARD_OLD is not set; run .ci/upgrade"));
    let folder = tempfile::tempdir().unwrap();
    let lab = Lab::start(old, folder.path());

    if lab.old_level >= FeatureLevel::OLDEST_LIVE {
        rolling::upgrade(lab);
    } else {
        stopped::upgrade(lab);
    }
}
