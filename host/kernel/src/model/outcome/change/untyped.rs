//! Recovers the subjects of the rows that releases up to 0.6.0 wrote, which have only texts. New subjects need no code here.

use super::{ChangeLogEntry, ChangeSubject, PolicyStep};
use crate::{NodeId, RoundId};

pub(super) fn parse(change: &ChangeLogEntry) -> Option<ChangeSubject> {
    let (subject, suffix) = change.subject.split_once("; ").unwrap_or((&change.subject, ""));
    let words = subject.split(' ').collect::<Vec<_>>();
    let to = change.to.as_str();

    Some(match *words.as_slice() {
        ["policy", slot, ref step @ ..] => ChangeSubject::Policy(slot.parse().ok()?, policy_step(step, suffix)?),
        ["approvers"] => ChangeSubject::Approvers,
        ["setting", name] => ChangeSubject::Setting(name.into()),
        ["member", node] if to == "removed" => ChangeSubject::Removal(key(node)?),
        ["member", node] => ChangeSubject::Ban(key(node)?, round(to.strip_prefix("banned through round ")?)?),
        ["members"] => ChangeSubject::RemovalOfAbsent(to.strip_suffix(" removed")?.parse().ok()?),
        ["bans", "lifted"] if !change.from.is_empty() => ChangeSubject::LiftByPolicy,
        ["bans", "lifted"] => {
            to.strip_suffix(" is good").and_then(key).map_or(ChangeSubject::LiftSeveral, ChangeSubject::LiftOne)
        }
        ["objection", "of", node] => ChangeSubject::Objection(key(node)?),
        ["class", "of", node] => ChangeSubject::Class(key(node)?),
        ["endpoint", "of", node] => ChangeSubject::Endpoint(key(node)?),
        ["key", node] if to == "expelled" => ChangeSubject::Expulsion(key(node)?),
        ["key", node] => ChangeSubject::Admission(key(node)?, to.strip_prefix("admitted")?.into()),
        ["key", "of", "member", number] => ChangeSubject::KeyReplaced(number.parse().ok()?),
        ["compensation"] => ChangeSubject::Compensation,
        ["payout", name] => ChangeSubject::Payout(name.into()),
        ["operator", name] if to == "revoked" => ChangeSubject::OperatorRevoked(name.into()),
        ["operator", name] => ChangeSubject::OperatorAdded(name.into()),
        ["join", "token", digest] if to == "revoked" => ChangeSubject::PermitRevoked(digest.parse().ok()?),
        ["join", "token", digest] => ChangeSubject::Permit(digest.parse().ok()?),
        ["super", ref name @ .., "promoted"] => ChangeSubject::SuperPromoted(name.join(" ")),
        ["super", ref name @ .., "removed"] => ChangeSubject::SuperRemoved(name.join(" ")),
        ["validator", node] => ChangeSubject::Validator(key(node)?),
        ["validator", node, "removed", ..] => ChangeSubject::Equivocation(key(node)?),
        ["trusted", "presence"] => ChangeSubject::TrustedPresence,
        ["records", "of", "batch", batch, "attempt", attempt] => ChangeSubject::BatchRetried {
            batch: batch.strip_suffix(',')?.parse().ok()?,
            attempt: attempt.parse().ok()?,
        },
        ["forged", ref kind @ .., "from", "super", via] => ChangeSubject::Forgery(kind.join(" "), key(via)?),
        ["cluster", "time"] if to == "confirmed" => ChangeSubject::TimeConfirmed,
        ["cluster", "time"] => ChangeSubject::TimeSet,
        ["feature", "level"] => ChangeSubject::FeatureLevel,
        ["cluster", "restored", ..] => ChangeSubject::Restore,
        _ => return None,
    })
}

fn policy_step(words: &[&str], suffix: &str) -> Option<PolicyStep> {
    Some(match words {
        ["staged"] => PolicyStep::Staged,
        ["approved"] => PolicyStep::Approved,
        ["shadow"] => PolicyStep::Shadow,
        ["from", "round", first] => {
            PolicyStep::Scheduled { round: round(first)?, emergency: suffix.starts_with("emergency") }
        }
        ["returned", "from", "round", first] => PolicyStep::Returned(round(first)?),
        ["from", "round", first, "cancelled"] => PolicyStep::Cancelled(round(first)?),
        ["accepted"] => PolicyStep::MovesAccepted,
        ["builtin"] => PolicyStep::Builtin,
        ["in", "the", "file"] => PolicyStep::InFile,
        _ => return None,
    })
}

/// `NodeId::parse` would also check that the key is valid, which takes too long for thousands of rows.
fn key(word: &str) -> Option<NodeId> {
    NodeId::parse_unchecked(word).ok()
}

fn round(word: &str) -> Option<RoundId> {
    word.parse().ok().map(RoundId)
}
