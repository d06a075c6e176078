//! The upgrade from a release before the previous one. The operator should stop all supers and validators, but misses
//! one of each.

use cluster::kit::formats::{
    assert_audit_confirms, assert_points_kept, assert_rounds_kept, assert_supers_agree, group_members, wait_for_level,
};
use cluster::kit::{get, program, seal_record, until, wait_until_paid_again};
use kernel::FeatureLevel;

use crate::lab::{Lab, feature_level};

pub fn upgrade(mut lab: Lab) {
    let first = lab.supers[0].clone();
    let old_rounds = get(&first.api, "/v1/rounds?after=0&limit=1000");
    let old_rewards = get(&first.api, "/v1/rewards");

    restart_two_supers(&mut lab);
    assert_third_super_is_kept_out(&lab);
    lab.nodes.wait_for_log(&lab.validator, "this validator's release is too old");

    // These supers no longer start below the oldest live level, so they must remember to refuse the old one.
    restart_two_supers(&mut lab);
    assert_third_super_is_kept_out(&lab);
    let new_rewards = get(&first.api, "/v1/rewards");

    lab.nodes.restart(&program(), &lab.supers[2]);
    lab.nodes.restart(&program(), &lab.validator);
    for site in &lab.supers {
        wait_for_level(&site.api, FeatureLevel::NEWEST);
        assert_rounds_kept(&site.api, &old_rounds);
        assert_points_kept(&site.api, &old_rewards);
        assert_points_kept(&site.api, &new_rewards);
    }

    seal_record(&lab.validator, "after the upgrade");
    wait_until_paid_again(&first.api, &lab.follower.name);
    assert_supers_agree(&lab.supers);
    assert_audit_confirms(&lab.supers[2]);
}

/// Stops the first two supers, starts them with the new program, and waits until they pay the old follower.
fn restart_two_supers(lab: &mut Lab) {
    let two = &lab.supers[..2];
    for site in two {
        lab.nodes.stop(site);
    }
    for site in two {
        lab.nodes.start(&program(), site);
    }

    // The next level needs a report from the third super.
    for site in two {
        wait_for_level(&site.api, FeatureLevel::OLDEST_LIVE);
    }
    wait_until_paid_again(&two[0].api, &lab.follower.name);
}

fn assert_third_super_is_kept_out(lab: &Lab) {
    let third = &lab.supers[2];
    until("`cluster members` to name the problem of the old super", || {
        let member = group_members(&lab.supers[..2]).into_iter().find(|member| member["name"] == third.name)?;
        member["problem"].as_str()?.contains("replace its program").then_some(())
    });
    assert_eq!(feature_level(third), lab.old_level);
}
