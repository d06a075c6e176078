//! The commands of transcripts that settle rounds through the real merge, with its blame and its guard.

use super::print;
use super::run::Words;
use super::world::{SimulatedRound, World, name};
use crate::ClusterEvent;
use crate::model::checks::{CheckResult, HostReason};
use crate::model::rounds::{PartialReport, RoundFacts};
use crate::observe::checks::tests::{AGE, checked, measured, service};

/// Activates a check, and adds members with services. Rounds then take 1 s.
pub(super) fn add_services(world: &mut World, members: &[&str]) {
    world.activate_check("check");
    for (member, port) in members.iter().zip(8_000..) {
        world.declare(member, service(port)).reply.unwrap();
    }
    world.settle(&SimulatedRound::default());
    world.measure_times();
}

/// Settles rounds with the same partial report. Prints the facts of the members that did not serve, and the pool.
pub(super) fn report(world: &mut World, words: &Words<'_>) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    for _ in 0..words.named("times")?.unwrap_or(1_u32) {
        let partial = partial_report(world, words)?;
        let outcome = world.settle_partial(partial);
        let record = outcome.events.iter().find_map(|event| {
            let ClusterEvent::Round(record) = event else { return None };
            Some(record)
        });
        let record = record.ok_or("the round has no record")?;

        let mut groups: Vec<(RoundFacts, Vec<String>)> = Vec::new();
        for (node, member) in world.state.members.iter() {
            let Some(facts) = record.facts_of(member.profile.number) else { continue };
            match groups.iter_mut().find(|(other, _)| *other == facts) {
                Some((_, names)) => names.push(name(*node)),
                None => groups.push((facts, vec![name(*node)])),
            }
        }

        for (facts, names) in groups.iter().filter(|(facts, _)| *facts != RoundFacts::SERVED) {
            lines.push(format!("{}: {} {}", record.round, names.join(" "), print::facts(facts)));
        }
        lines.extend(print::outcome(world, &outcome, true));
        lines.push(format!("{}: {}", record.round, print::pool(&world.state)));
    }
    Ok(lines)
}

fn partial_report(world: &World, words: &Words<'_>) -> Result<PartialReport, String> {
    let refused = CheckResult::from(HostReason::Refused.with(80));
    let mut results = Vec::new();
    let mut letters = String::new();
    if let Some(ages) = words.named::<String>("ages")? {
        for (at, age) in ages.split(',').enumerate() {
            letters.push('p');
            if age == "refused" {
                results.push((at, refused));
            } else {
                results.push((at, measured(AGE, age.parse().map_err(|_| "expected an age or `refused`")?)));
            }
        }
    } else {
        letters = words.plain(0)?.replace('r', "p");
        results.extend(words.plain(0)?.match_indices('r').map(|(at, _)| (at, refused)));
    }

    if letters.len() != world.state.members.queue.len() {
        return Err(format!("the queue has {} members", world.state.members.queue.len()));
    }

    let mut partial = checked(0, &letters);
    for (at, result) in results {
        partial.checks.as_mut().unwrap().columns.set(at, result);
    }
    partial.open_since_ms =
        if words.has("restarted") { world.now_ms } else { world.state.group.seats[0].open_since_ms };
    Ok(partial)
}
