use super::*;
use crate::model::access::signed::tests::id;
use crate::model::checks::Endpoint;
use crate::rules::members::list::key_of;
use crate::rules::members::list::rows::{InputRow, prepare};
use crate::transcripts::world::{World, node};
use crate::{Command, Join, Operation, Rejection, Settings};

/// Each row has its position as its id.
fn sync(world: &mut World, list: &str, urls: &[&str]) {
    let row = |(at, url): (usize, &&str)| InputRow { url: (*url).into(), id: Some(format!("r{at}")), labels: vec![] };
    let rows: Vec<_> = urls.iter().enumerate().map(row).collect();
    let plan = world.state.plan_sync(list, prepare(&rows)).unwrap();
    assert_eq!(plan.skipped, []);

    if let Some(operation) = world.state.sync_operation(&plan) {
        world.operate("", operation).reply.unwrap();
    }
}

fn located(world: &World, text: &str) -> BTreeSet<NodeId> {
    world.state.located(&Locator::parse(text).unwrap()).into_iter().collect()
}

#[test]
fn a_name_finds_the_members_that_have_it_now() {
    let mut world = World::create(Settings::default(), &[]);
    let named = |world: &World, name| world.state.named(name).copied().collect::<BTreeSet<_>>();
    let join = |world: &mut World, member, name: &str| {
        world.apply(Command::Join(Join { name: String::from(name), ..world.join(member) })).reply.unwrap();
    };

    for (member, name) in [("A", "home"), ("B", "home"), ("C", "home-2"), ("D", "")] {
        join(&mut world, member, name);
    }
    assert_eq!(named(&world, "home"), [node("A"), node("B")].into());
    assert!(named(&world, "").is_empty());

    join(&mut world, "A", "office");
    assert_eq!(named(&world, "home"), [node("B")].into());
    assert_eq!(named(&world, "office"), [node("A")].into());
}

#[test]
fn a_host_finds_its_ports_and_paths_but_no_longer_host() {
    let mut world = World::with_checks("enforce", "");
    let urls = ["http://a.org", "https://a.org/debian", "http://a.org:8080/x", "http://a.org.uk", "http://a.org-b.net"];
    sync(&mut world, "mirrors", &urls);
    let key = |id| key_of("mirrors", id);

    assert_eq!(located(&world, "a.org"), [key("r0"), key("r1"), key("r2")].into());
    assert_eq!(located(&world, "http://a.org/debian/"), [key("r1")].into());

    sync(&mut world, "mirrors", &["http://b.org", urls[1], urls[2], urls[3], urls[4]]);
    assert_eq!(located(&world, "a.org"), [key("r1"), key("r2")].into());
    assert_eq!(located(&world, "b.org"), [key("r0")].into());
}

#[test]
fn a_claim_blocks_its_place_under_every_scheme_but_no_other_path() {
    let mut world = World::with_checks("enforce", "A");
    sync(&mut world, "mirrors", &["http://a.org/debian"]);
    let listed = key_of("mirrors", "r0");
    let check = |world: &World, url| world.state.check_endpoint(&node("A"), &Endpoint::parse(url, "").unwrap());
    let taken = Err(Rejection::EndpointTaken { node: listed });

    assert_eq!(check(&world, "http://a.org/debian"), taken);
    assert_eq!(check(&world, "https://a.org/debian"), Ok(()));

    world.operate("", Operation::VerifyOwner { node: listed, owner: id(50) }).reply.unwrap();
    assert_eq!(check(&world, "https://a.org/debian"), taken);
    assert_eq!(check(&world, "https://a.org/ubuntu"), Ok(()));
    assert_eq!(world.state.owned_by(id(50)).map(|(node, _)| *node).collect::<Vec<_>>(), [listed]);
}

#[test]
fn the_entry_of_one_member_agrees_with_the_whole_pool() {
    let mut world = World::with_checks("enforce", "ABCDE");
    for results in ["ppppp", "ppppp", "pfppp"] {
        world.check_round(results);
        let state = &world.state;
        let whole: Vec<_> = state.pool().iter().map(|entry| *entry.node).collect();
        let single: Vec<_> = state.members.keys().filter(|node| state.pool_entry(node).is_some()).copied().collect();
        assert!(!whole.is_empty());
        assert_eq!(single, whole);
    }
}
