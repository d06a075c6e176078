//! The bulletins in which supers tell each other about their problems. See `protocol.md#bulletins`.

use std::collections::{BTreeMap, BTreeSet};

use kernel::base::limits::{OPEN_BATCHES, VALIDATORS};
use kernel::{NodeId, Term};

use crate::message::Malformed;
use crate::pb;
use crate::text::Alphabet::Plain;

/// Most alerts in one bulletin.
pub const ALERTS: usize = 50;
/// Most members that one bulletin has facts about. Facts about further members are not sent.
pub const MEMBERS: usize = 500;
/// Longer texts are cut, bytes.
const CODE_BYTES: usize = 64;
const FACT_BYTES: usize = 300;
const TEXT_BYTES: usize = 2_000;
/// Longer parts of a hint are dropped, bytes.
const PARTS_BYTES: usize = 4_000;
/// Most transfers of leadership in one bulletin. The wait between them doubles, so an hour has fewer.
const HANDOVERS: usize = 32;

/// What one super knows about the cluster's problems.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bulletin {
    /// Set if that super leads with a majority.
    pub leading_term: Option<Term>,
    /// Whether it has compiled the active policies.
    pub can_lead: bool,
    pub alerts: Vec<SharedAlert>,
    /// The number of its alerts that do not fit.
    pub omitted_alerts: u32,
    /// The validators that are connected to it.
    pub validators: BTreeSet<NodeId>,
    /// For how long these validators have formed a quorum, ms; `None` if they do not.
    pub quorum_for_ms: Option<u64>,
    /// The batches that are stuck.
    pub stuck: Vec<u64>,
    /// Why batches are not sealed yet.
    pub unsealed: BTreeMap<u64, CollectorFailure>,
    /// How long ago it has handed over the leadership, for each time in the last hour, ms.
    pub handovers_ago_ms: Vec<u64>,
    pub members: BTreeMap<NodeId, MemberFacts>,
}

/// What one super has seen of a member's connections, and the log lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberFacts {
    /// The `ip:port` of a second machine that connects with its key.
    pub same_key: Option<String>,
    pub refusal: Option<Refusal>,
}

/// Why a super refuses a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub code: String,
    pub reason: String,
    /// The limit of capacity, if that is the reason.
    pub limit: Option<String>,
}

/// An open alert. The code is a text, because a later release may have more kinds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedAlert {
    pub code: String,
    /// Distinguishes alerts with one code.
    pub about: String,
    pub summary: String,
    pub hint: String,
    /// The hint with its actions, in JSON; may be empty. Its texts are not checked.
    pub hint_parts: String,
    /// Whether the author knows more about this problem than the leader.
    pub is_first_hand: bool,
}

/// Why the last collector of a batch got no quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CollectorFailure {
    pub collector: NodeId,
    /// Which signatures are missing, and why.
    pub reason: String,
}

/// A bulletin's author and age. The sender can be another super, which forwards it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub author: NodeId,
    pub id: u64,
    pub age_ms: u64,
}

impl Bulletin {
    /// Cuts the bulletin to its limits, and makes its texts plain. Author and receivers both do that, so they show the same.
    #[must_use]
    pub fn limited(mut self) -> Self {
        let over = self.alerts.len().saturating_sub(ALERTS);
        self.omitted_alerts = self.omitted_alerts.saturating_add(u32::try_from(over).unwrap_or(u32::MAX));
        self.alerts.truncate(ALERTS);
        self.stuck.truncate(OPEN_BATCHES);
        self.handovers_ago_ms.truncate(HANDOVERS);
        self.validators = self.validators.into_iter().take(VALIDATORS).collect();
        self.unsealed = self.unsealed.into_iter().take(OPEN_BATCHES).collect();
        self.members = self.members.into_iter().take(MEMBERS).collect();

        for SharedAlert { code, about, summary, hint, hint_parts, .. } in &mut self.alerts {
            if hint_parts.len() > PARTS_BYTES {
                hint_parts.clear();
            }
            *code = Plain.sanitize(code, CODE_BYTES);
            for text in [about, summary, hint] {
                *text = Plain.sanitize(&text.replace('\n', " "), TEXT_BYTES);
            }
        }
        for failure in self.unsealed.values_mut() {
            failure.reason = Plain.sanitize(&failure.reason, TEXT_BYTES);
        }
        for MemberFacts { same_key, refusal } in self.members.values_mut() {
            let of_refusal =
                refusal.iter_mut().flat_map(|it| [&mut it.code, &mut it.reason].into_iter().chain(&mut it.limit));
            of_refusal.chain(same_key).for_each(|text| *text = Plain.sanitize(text, FACT_BYTES));
        }
        self
    }
}

pub fn write_bulletin(origin: Origin, bulletin: &Bulletin) -> pb::Bulletin {
    let alerts = bulletin.alerts.iter().cloned();
    let alerts = alerts.map(|SharedAlert { code, about, summary, hint, hint_parts, is_first_hand }| {
        pb::bulletin::Alert { code, about, summary, hint, hint_parts, is_first_hand }
    });
    let unsealed = bulletin.unsealed.iter().map(|(batch, failure)| pb::bulletin::Unsealed {
        batch: *batch,
        collector: failure.collector.0.to_vec(),
        reason: failure.reason.clone(),
    });

    let members = bulletin.members.iter().map(|(node, facts)| pb::bulletin::Member {
        node: node.0.to_vec(),
        same_key: facts.same_key.clone(),
        refusal: facts.refusal.clone().map(|Refusal { code, reason, limit }| pb::bulletin::Refusal {
            code,
            reason,
            limit,
        }),
    });

    pb::Bulletin {
        author: origin.author.0.to_vec(),
        id: origin.id,
        age_ms: origin.age_ms,
        leading_term: bulletin.leading_term.map(|term| term.0),
        can_lead: bulletin.can_lead,
        alerts: alerts.collect(),
        omitted_alerts: bulletin.omitted_alerts,
        validators: bulletin.validators.iter().map(|node| node.0.to_vec()).collect(),
        quorum_for_ms: bulletin.quorum_for_ms,
        stuck: bulletin.stuck.clone(),
        unsealed: unsealed.collect(),
        handovers_ago_ms: bulletin.handovers_ago_ms.clone(),
        members: members.collect(),
    }
}

/// # Errors
/// A key has the wrong length.
pub fn read_bulletin(from: pb::Bulletin) -> Result<(Origin, Bulletin), Malformed> {
    let mut unsealed = BTreeMap::new();
    for pb::bulletin::Unsealed { batch, collector, reason } in from.unsealed {
        unsealed.insert(batch, CollectorFailure { collector: read_key(&collector)?, reason });
    }
    let mut members = BTreeMap::new();
    for pb::bulletin::Member { node, same_key, refusal } in from.members {
        let refusal = refusal.map(|pb::bulletin::Refusal { code, reason, limit }| Refusal { code, reason, limit });
        members.insert(read_key(&node)?, MemberFacts { same_key, refusal });
    }
    let alerts = from.alerts.into_iter();
    let alerts = alerts.map(|pb::bulletin::Alert { code, about, summary, hint, hint_parts, is_first_hand }| {
        SharedAlert { code, about, summary, hint, hint_parts, is_first_hand }
    });

    let bulletin = Bulletin {
        leading_term: from.leading_term.map(Term),
        can_lead: from.can_lead,
        alerts: alerts.collect(),
        omitted_alerts: from.omitted_alerts,
        validators: from.validators.iter().map(|key| read_key(key)).collect::<Result<_, _>>()?,
        quorum_for_ms: from.quorum_for_ms,
        stuck: from.stuck,
        unsealed,
        handovers_ago_ms: from.handovers_ago_ms,
        members,
    };
    Ok((Origin { author: read_key(&from.author)?, id: from.id, age_ms: from.age_ms }, bulletin.limited()))
}

pub(crate) fn read_key(bytes: &[u8]) -> Result<NodeId, Malformed> {
    bytes.try_into().map(NodeId).map_err(|_| Malformed("a key that does not have 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_received_bulletin_is_bounded_and_plain() {
        let summary = "\u{1b}[2J".repeat(TEXT_BYTES);
        let alert = SharedAlert {
            code: "later_code".into(),
            about: String::new(),
            summary,
            hint: "a\nb".into(),
            hint_parts: " ".repeat(PARTS_BYTES + 1),
            is_first_hand: true,
        };
        let sent = Bulletin { alerts: vec![alert; ALERTS + 3], quorum_for_ms: Some(0), ..Bulletin::default() };
        let origin = Origin { author: NodeId([1; 32]), id: 7, age_ms: 5 };

        let (received_origin, received) = read_bulletin(write_bulletin(origin, &sent)).unwrap();
        assert_eq!((received_origin, &received), (origin, &sent.limited()));
        assert_eq!((received.alerts.len(), received.omitted_alerts), (ALERTS, 3));
        let SharedAlert { summary, hint, hint_parts, .. } = &received.alerts[0];
        assert!(hint_parts.is_empty());
        assert!(summary.len() == TEXT_BYTES && summary.starts_with("?[2J") && hint == "a b");
    }
}
