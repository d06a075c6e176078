//! An uptime trace, and a cluster with one super that observes it.
//!
//! The cluster reads the trace one round ahead, so that a node can join before the first round in which it is up. A
//! node joins again in the same way after a ban. It never says goodbye.

use super::Score;
use crate::model::members::{ReadingColumns, ReadingNames, Reported};
use crate::model::policies::interface::presence;
use crate::model::policies::{PolicyRow, Slot};
use crate::model::rounds::partial::rtt_code;
use crate::model::rounds::{Bits, GuardResult, Presence, Report, SeatReport, fact};
use crate::observe::rounds::guard;
use crate::replay::simulation::{Decide, NextRound, Rules};
use crate::{
    ClusterEvent, ClusterId, Command, CreateCluster, Digest, Effects, FeatureLevel, Genesis, Ip, Join, LogIndex, Mode,
    NodeId, Operation, ProtocolVersion, RaiseLevel, RoundId, Settings, StartTerm, State, Super, Term,
};

const SUPER: NodeId = NodeId([0xff; 32]);

/// The nodes and times of an uptime trace. A run gets its rounds one at a time.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Trace {
    /// The names of the nodes. Rounds refer to a node by its position here.
    pub names: Vec<String>,
    /// The time of the first round, ms since 1970.
    pub start_ms: u64,
    /// The length of a round.
    pub interval_ms: u64,
    /// The readings that the trace has columns for.
    pub reading_names: ReadingNames,
}

/// One round of a trace.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct TraceRound {
    /// The nodes whose presence changes with this round. A node is unknown before its first change.
    pub changes: Vec<(u32, Presence)>,
    /// Whether nobody looked in this round, so that all nodes are unknown in it.
    pub is_unknown: bool,
    /// What nodes report from this round on, whenever they are up.
    pub values: Vec<(u32, ReportedValue)>,
}

/// One value in the pongs of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportedValue {
    Data(u64),
    /// A name, and millionths or [`MISSING`](crate::model::members::readings::MISSING).
    Reading(String, i64),
}

impl Trace {
    /// The name of a member of a run on this trace.
    pub fn name(&self, node: &NodeId) -> &str {
        self.names.get(position(node)).map_or("", String::as_str)
    }

    /// The default settings for this trace. Joins have no limits, because the traced network admitted all its nodes.
    pub fn settings(&self) -> Settings {
        let nodes = self.names.len().max(1) as u64;
        Settings {
            members: nodes,
            joins_round: nodes,
            reading_names: self.reading_names.clone(),
            ..Settings::for_interval(self.interval_ms)
        }
    }
}

/// The key of the node at a position in [`Trace::names`]. Keys ascend with positions.
fn key(position: usize) -> NodeId {
    let mut key = [0; 32];
    key[..4].copy_from_slice(&(position as u32).to_be_bytes());
    NodeId(key)
}

/// The inverse of [`key`].
const fn position(node: &NodeId) -> usize {
    let [a, b, c, d, ..] = node.0;
    u32::from_be_bytes([a, b, c, d]) as usize
}

#[derive(Clone, Debug)]
pub(super) struct TraceCluster {
    pub(super) state: State,
    start_ms: u64,
    interval_ms: u64,
    policies: Vec<(Slot, Digest)>,
    /// The presence of each node after all changes that were read so far, also those of unknown rounds.
    latest: Vec<Presence>,
    /// What the super sees in the next round: `latest`, or nothing if that round is unknown.
    observed: Vec<Presence>,
    /// What each node reports in the next round. It stays empty in a trace without values.
    reported: Vec<Reported>,
    /// The report of the next round; `None` at the end of the trace.
    report: Option<Report>,
}

impl TraceCluster {
    pub(super) fn new(
        trace: &Trace,
        first: &TraceRound,
        settings: Settings,
        policies: &[(Digest, &PolicyRow)],
    ) -> Self {
        let now_ms = trace.start_ms.saturating_sub(trace.interval_ms);
        let mut this = Self {
            state: State::default(),
            policies: policies.iter().map(|(policy, row)| (row.slot, *policy)).collect(),
            latest: vec![Presence::Unknown; trace.names.len()],
            observed: Vec::new(),
            reported: Vec::new(),
            report: None,
            start_ms: trace.start_ms,
            interval_ms: trace.interval_ms,
        };

        let founder = Super { node: SUPER, name: "super-1".into(), address: "127.0.0.1:1".into() };
        let cluster = ClusterId { id: "trace".into(), genesis: Genesis([1; 16]) };
        this.apply(&Command::CreateCluster(Box::new(CreateCluster { cluster, founder, settings, now_ms })));
        this.apply(&Command::StartTerm(StartTerm { term: Term(1), leader: SUPER, now_ms }));
        this.apply(&Command::RaiseLevel(RaiseLevel { level: FeatureLevel::NEWEST, now_ms }));
        for (policy, row) in policies {
            this.state.activate_candidate(row.slot, *policy, row);
        }

        this.read_round(first);
        // The first members enter the queue without a settlement, so that round 1 is the first round of the trace.
        this.state.update_queue(RoundId(0), &mut Effects::default());
        this.state.members.count_all_as_entered();
        this.report = Some(this.next_report());
        this
    }

    pub(super) fn is_next_round_suspect(&self) -> bool {
        self.report.as_ref().is_some_and(|report| report.guard_result.is_suspect())
    }

    /// Settles the next round, and adds it to the score. The nodes of the round that follows it join meanwhile.
    pub(super) fn settle(
        &mut self,
        following: Option<&TraceRound>,
        rules: Rules,
        decide: &mut Decide<'_>,
        score: &mut Score,
    ) {
        let Some(report) = self.report.take() else { return };
        let round = report.round;
        let observed = core::mem::take(&mut self.observed);
        if let Some(following) = following {
            self.read_round(following);
        }

        let now_ms = self.start_ms + (round.0 - 1) * self.interval_ms;
        let seed = Digest::of(&round.0.to_le_bytes());
        let next = NextRound { index: self.next_index(), report, now_ms, seed };
        let outcome = self.state.simulate_round(next, rules, decide);
        score.add_round(&self.state, &outcome, |node| presence_of(&observed, node).into());

        if self.policies.iter().any(|(slot, policy)| self.state.has_failed_too_often(*slot, *policy)) {
            score.failed_round = Some(round);
        }
        if rules.accepts && outcome.events.iter().any(|event| matches!(event, ClusterEvent::AskOperator { .. })) {
            self.state.simulate_operator(Operation::AcceptRound);
        }
        self.report = following.map(|_| self.next_report());
    }

    fn next_index(&self) -> LogIndex {
        LogIndex(self.state.group.applied.0 + 1)
    }

    fn apply(&mut self, command: &Command) {
        let effects = Effects::new(self.next_index(), Mode::Simulated);
        self.state.execute(effects, command);
    }

    /// Reads a round of the trace. Nodes that are up in it join, unless they are in the queue or banned.
    fn read_round(&mut self, round: &TraceRound) {
        for (node, presence) in &round.changes {
            if let Some(latest) = self.latest.get_mut(*node as usize) {
                *latest = *presence;
            }
        }
        self.observed = if round.is_unknown { Vec::new() } else { self.latest.clone() };
        for (node, value) in &round.values {
            self.set_value(*node as usize, value);
        }

        for node in self.joining_nodes() {
            self.apply(&Command::Join(Join {
                node,
                name: String::new(),
                version: ProtocolVersion::OURS,
                software: String::new(),
                ip: Ip::V4([127, 0, 0, 1]),
                port: 1,
                rest: None,
                now_ms: self.state.clock.stamp_ms,
                service: None,
                invitation: None,
            }));
        }
    }

    fn set_value(&mut self, node: usize, value: &ReportedValue) {
        self.reported.resize_with(self.latest.len(), Reported::default);
        let Some(reported) = self.reported.get_mut(node) else { return };
        match value {
            ReportedValue::Data(data) => reported.data = *data,
            ReportedValue::Reading(name, millionths) => reported.readings.set(name, *millionths),
        }
    }

    fn joining_nodes(&self) -> Vec<NodeId> {
        let settled = self.state.rounds.settled;
        // The queue is sorted by key, and so by position. One pass over it therefore finds all queued nodes.
        let mut queued = self.state.members.queue.iter().map(position).peekable();
        let mut joining = Vec::new();
        for (at, presence) in self.observed.iter().enumerate() {
            let is_queued = queued.next_if_eq(&at).is_some();
            if is_queued || *presence != Presence::Up {
                continue;
            }

            let node = key(at);
            let is_banned = self.state.members.get(&node).is_some_and(|member| member.active_ban(settled).is_some());
            if !is_banned {
                joining.push(node);
            }
        }
        joining
    }

    fn next_report(&self) -> Report {
        let state = &self.state;
        let settled = self.state.rounds.settled;
        let mut return_requests = Bits::zeros(state.members.queue.len());
        let mut codes = Vec::with_capacity(state.members.queue.len());
        let mut data = Vec::with_capacity(state.members.queue.len());
        let mut readings = ReadingColumns::missing(state.reading_names(), state.members.queue.len());
        for (at, (node, member)) in state.queued().enumerate() {
            let presence = presence_of(&self.observed, node);
            codes.push(presence.code());
            if member.asks_to_return(settled, presence) {
                return_requests.set(at);
            }

            let reported = self.reported.get(position(node)).filter(|_| presence == Presence::Up);
            data.push(reported.map_or(0, |reported| reported.data));
            if let Some(reported) = reported {
                readings.set_member(at, &reported.readings);
            }
        }

        let seat = SeatReport::flawless(column(&codes, presence::UP, rtt_code(1)));
        let mut report = Report {
            round: settled.next(),
            term: state.group.term,
            facts: column(&codes, presence::DOWN, fact::MISSED),
            pinged: codes.iter().map(|code| u8::from(*code != presence::UNKNOWN)).collect(),
            answered: codes.iter().map(|code| u8::from(*code == presence::UP)).collect(),
            data,
            presence: codes,
            addresses: Vec::new(),
            return_requests,
            seats: vec![seat],
            guard_result: GuardResult::default(),
            checks: None,
            excuses: None,
            readings,
        };
        report.guard_result = guard::evaluate(&report, state);
        report
    }
}

/// A column with `value` for the members whose presence code is `wanted`, and 0 for the others.
fn column(codes: &[u8], wanted: u8, value: u16) -> Vec<u16> {
    codes.iter().map(|code| if *code == wanted { value } else { 0 }).collect()
}

fn presence_of(observed: &[Presence], node: &NodeId) -> Presence {
    observed.get(position(node)).copied().unwrap_or(Presence::Unknown)
}
