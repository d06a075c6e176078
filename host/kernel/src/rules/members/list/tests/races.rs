//! Other commands reach the log between the plan of a sync and its own command.

use super::*;
use crate::base::limits::LIST_CHANGE_ROWS;
use crate::model::members::list::ListEntry;
use crate::{FeatureLevel, Mode, Settings};

fn plan(world: &World, list: &str, lines: &[&str]) -> Vec<Operation> {
    testing::sync_operations(&world.state, &world.state.plan_sync(list, prepare(&rows(lines))).unwrap())
}

fn listed_rows(world: &World) -> Vec<ListEntry> {
    world.state.members.values().filter_map(|member| member.list_entry().cloned()).collect()
}

#[test]
fn a_sync_of_any_size_is_one_command_from_level_8_on() {
    let lines: Vec<String> = (0..=LIST_CHANGE_ROWS).map(|number| format!("- http://a.org/{number}")).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    for (level, commands) in [(FeatureLevel::SEVEN, 2), (FeatureLevel::EIGHT, 1)] {
        let mut world = World::at_level(level, Settings::default(), &[]);
        let operations = plan(&world, "mirrors", &lines);
        assert_eq!(operations.len(), commands);

        for operation in operations {
            world.operate("", operation).reply.unwrap();
        }
        assert_eq!(world.state.members.len(), lines.len());
    }
}

#[test]
fn a_simulation_applies_a_sync_although_its_own_list_differs() {
    let mut world = World::with_list("enforce", "ab");
    let sync = plan(&world, "mirrors", &["a http://a.org", "b http://b.org", "d http://d.org"]).remove(0);
    let rival = plan(&world, "mirrors", &["a http://a.org", "b http://b.org", "x http://x.org"]).remove(0);
    world.operate("", rival).reply.unwrap();

    let index = world.state.group.applied;
    world.state.execute(Effects::new(index, Mode::Simulated), &testing::operate(sync, "", world.now_ms)).reply.unwrap();
    assert!(world.state.members.contains_key(&key("d")));
}

#[test]
fn an_outdated_plan_changes_nothing() {
    let rivals: [fn(&World) -> Operation; 5] = [
        |world| plan(world, "mirrors", &["a http://a.org", "b http://b.org", "x http://x.org"]).remove(0),
        |world| plan(world, "mirrors", &["a http://a.org country=DE", "b http://b.org"]).remove(0),
        |world| plan(world, "other", &["c http://c.org"]).remove(0),
        |_| Operation::VerifyOwner { node: key("a"), owner: id(OWNER) },
        |_| Operation::Expel(key("c")),
    ];

    for rival in rivals {
        let mut world = World::with_list("enforce", "ab");
        let sync = plan(&world, "mirrors", &["a http://moved.org", "c http://c.org", "d http://d.org"]).remove(0);
        world.operate("", rival(&world)).reply.unwrap();

        let before = listed_rows(&world);
        let reply = world.operate("", sync).reply;
        assert!(matches!(reply, Err(Rejection::Changed { .. })), "{reply:?}");
        assert_eq!(listed_rows(&world), before);
    }
}

#[test]
fn a_ban_outdates_a_plan_that_renames_its_member_from_level_15_on() {
    for (level, is_applied) in [(FeatureLevel(14), true), (FeatureLevel::NEWEST, false)] {
        for row in ["new http://a.org", "new http://a.org/pub"] {
            let mut world = World::with_checks_at(level, "enforce", "");
            world.sync_letters("a");
            let sync = plan(&world, "mirrors", &[row]).remove(0);
            world.operate("", Operation::Ban { node: key("a"), rounds: 9 }).reply.unwrap();
            assert_eq!(world.operate("", sync).reply.is_ok(), is_applied, "{row}");
        }
    }
}

#[test]
fn rounds_and_unrelated_changes_do_not_outdate_a_plan() {
    let mut world = World::with_list("enforce", "ab");
    let sync = plan(&world, "mirrors", &["a http://a.org", "c http://c.org"]).remove(0);
    world.check_listed(2, "b");
    world.claim_listed("a");
    world.operate("", plan(&world, "other", &["x http://x.org"]).remove(0)).reply.unwrap();
    let Ok(Reply::Synced(done)) = world.operate("", sync).reply else { panic!("the sync was refused") };
    assert_eq!([done.members, done.added, done.dropped, done.unchanged], [2, 1, 1, 1]);
    world.check_consistency();
}
