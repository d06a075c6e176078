use core::net::SocketAddr;

use super::*;
use crate::Operation;
use crate::model::checks::{Conclusion, Endpoint, Verdict};
use crate::observe::checks::target::Targets;
use crate::observe::checks::tests::{NOT_FOUND, PASSED, V4, V6, checked};
use crate::transcripts::world::{World, node};

const HIGHER: Ip = Ip::V4([127, 0, 0, 2]);

fn approve(world: &mut World, member: &str, url: &str) {
    let endpoint = Endpoint::parse(url, "").ok();
    world.operate("", Operation::ApproveEndpoint { node: node(member), endpoint }).reply.unwrap();
}

fn named() -> World {
    let mut world = World::with_checks("observe", "ABC");
    for member in ["A", "B", "C"] {
        approve(&mut world, member, &format!("https://{member}.org/x"));
    }
    world.check_round("ppp");
    world
}

fn passed(ips: &[Ip]) -> Conclusion {
    Conclusion { result: PASSED.into(), passed: ips.into(), ..Conclusion::default() }
}

/// Settles a round with each super's conclusion about `A`, and returns its addresses. The other names pass at `others`.
fn settle(world: &mut World, seats: &[Conclusion], others: &[Ip]) -> [Option<Ip>; 2] {
    let others = passed(others);
    let mut partials = Vec::new();
    for (conclusion, seat) in seats.iter().zip(0..) {
        let mut targets = Targets::of(&world.state, &world.state.members.queue);
        let mut partial = checked(seat, "ppp");
        let columns = &mut partial.checks.as_mut().unwrap().columns;
        for (at, conclusion) in [conclusion, &others, &others].into_iter().enumerate() {
            targets.note_conclusion(at, conclusion);
            columns.set(at, conclusion.result);
        }

        columns.addresses = targets.tried_addresses(columns);
        columns.ipv6 = targets.ipv6_results();
        partials.push(partial);
    }

    world.settle_partials(&partials);
    let data = world.state.members[&node("A")].profile.service.as_deref().unwrap();
    [data.resolved, data.resolved_ipv6]
}

#[test]
fn a_published_address_stays_while_it_passes() {
    let mut world = named();
    assert_eq!(settle(&mut world, &[passed(&[HIGHER, V6])], &[V4]), [Some(HIGHER), Some(V6)]);
    assert_eq!(settle(&mut world, &[passed(&[V4, HIGHER, V6])], &[V4]), [Some(HIGHER), Some(V6)]);
    assert_eq!(settle(&mut world, &[passed(&[V4])], &[V4]), [Some(V4), None]);
}

#[test]
fn a_silent_address_of_ipv6_is_withdrawn_only_if_others_pass() {
    let mut world = named();
    let silent = [Conclusion { is_ipv6_silent: true, ..passed(&[V4]) }];
    settle(&mut world, &[passed(&[V4, V6])], &[V4, V6]);
    assert_eq!(settle(&mut world, &silent, &[V4]), [Some(V4), Some(V6)]);
    assert_eq!(settle(&mut world, &silent, &[V4, V6]), [Some(V4), None]);
}

#[test]
fn a_wrong_answer_that_only_one_of_three_supers_can_see_keeps_the_name_out_of_the_pool() {
    for (verdict, ip, pool) in [
        (NOT_FOUND, V6, "BC"),
        (Verdict::from(HostReason::CertificateName), V6, "BC"),
        (HostReason::CertificateUntrusted.into(), V4, "ABC"),
        (HostReason::Timeout.into(), V6, "ABC"),
    ] {
        let mut world = named();
        let address = Some(SocketAddr::new(ip.into(), 443));
        let failed = Conclusion { result: verdict.into(), address, ..Conclusion::default() };
        settle(&mut world, &[passed(&[V4]), passed(&[V4]), failed], &[V4]);
        assert_eq!(world.pooled(), pool, "{verdict:?}");
    }
}

#[test]
fn another_spelling_of_a_url_keeps_its_place() {
    let mut world = named();
    settle(&mut world, &[passed(&[V4])], &[V4]);
    approve(&mut world, "A", "https://a.org./x/");
    assert_eq!(world.state.pool()[0].endpoint.to_string(), "https://a.org./x/");
}
