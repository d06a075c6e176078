//! Simulates the cluster of a case: runs the kernel with a simulated clock, and makes the reports of supers from the
//! letters in `rounds`.

use kernel::base::limits::CHUNK_BYTES;
use kernel::model::checks::{CheckColumns, CheckMode, CheckOutcome, CheckReport, Verdict};
use kernel::model::members::{QueueState, ReadingColumns, Reported, Window};
use kernel::model::policies::{Fault, Policy, Slot};
use kernel::model::rounds::partial::rtt_code;
use kernel::model::rounds::{Bits, GuardResult, Presence, Report, SeatReport, cause, fact};
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::{
    AuthMethod, Chunk, ClusterEvent, ClusterId, Command, CreateCluster, Digest, FeatureLevel, Genesis, Ip, Join,
    LogIndex, NodeId, Operate, Operation, Points, ProtocolVersion, RaiseLevel, Ready, Rejection, RoundRecord, Seat,
    Settings, Stage, StartTerm, State, Super, Term,
};
use policy::samples::NOW_MS;
use policy::{Admitted, engine_name};

use super::file::{PerMember, Start};
use crate::minimize::FailedCall;

/// The cluster's only super.
const FOUNDER: NodeId = NodeId([0xff; 32]);
/// Number of log lines that are kept, unless one round has more. A case can have too many rounds to show all lines.
const LOG_LINES: usize = 20;

/// The key of a member. Keys ascend, so that members are in the same order as the letters.
pub(super) fn node(at: usize) -> NodeId {
    let mut key = [0; 32];
    key[24..].copy_from_slice(&(at as u64 + 1).to_be_bytes());
    NodeId(key)
}

#[derive(Debug, thiserror::Error)]
#[error("the simulated cluster rejected a command: {0:?}")]
pub(super) struct RejectedCommand(Rejection);

/// A cluster with one super that settles each round at once.
pub(super) struct SimulatedCluster {
    pub(super) state: State,
    now_ms: u64,
    /// What each member reports when it answers, in the order of the letters.
    pub(super) reported: Vec<Reported>,
    /// The last log lines of the policy.
    pub(super) log: Vec<String>,
    /// Number of lines that came before `log`.
    pub(super) omitted_log_lines: usize,
    /// Faults of the policy, each with the number of its round as the policy saw it.
    pub(super) faults: Vec<(u64, Fault)>,
    /// The first failed call with members. If there is none, the first failed call without members.
    pub(super) failed_call: Option<Box<FailedCall>>,
    last_round: Option<RoundRecord>,
}

impl SimulatedCluster {
    pub(super) fn new() -> Self {
        Self {
            state: State::default(),
            now_ms: NOW_MS,
            reported: Vec::new(),
            log: Vec::new(),
            omitted_log_lines: 0,
            faults: Vec::new(),
            failed_call: None,
            last_round: None,
        }
    }

    fn apply(&mut self, command: &Command) -> Result<(), RejectedCommand> {
        let outcome = self.state.apply(LogIndex(self.state.group.applied.0 + 1), command);
        for event in outcome.events {
            if let ClusterEvent::Round(record) = event {
                let round = record.round.0;
                let faults = record.slots.iter().filter_map(|slot| slot.fault.clone());
                self.faults.extend(faults.map(|fault| (round, fault)));
                self.last_round = Some(*record);
            }
        }

        match outcome.reply {
            Ok(_) | Err(Rejection::Banned { .. }) => Ok(()),
            Err(rejection) => Err(RejectedCommand(rejection)),
        }
    }

    pub(super) fn create_cluster(&mut self, settings: Settings) -> Result<(), RejectedCommand> {
        let founder = Super { node: FOUNDER, name: "super-1".into(), address: "127.0.0.1:1".into() };
        let cluster = ClusterId { id: "case".into(), genesis: Genesis([1; 16]) };
        self.apply(&Command::CreateCluster(Box::new(CreateCluster {
            cluster,
            founder,
            settings,
            now_ms: self.now_ms,
        })))?;

        self.apply(&Command::StartTerm(StartTerm { term: Term(1), leader: FOUNDER, now_ms: self.now_ms }))?;
        // Use all features, as a new cluster does.
        self.apply(&Command::RaiseLevel(RaiseLevel { level: FeatureLevel::NEWEST, now_ms: self.now_ms }))
    }

    pub(super) fn install(
        &mut self,
        slot: Slot,
        bytes: &[u8],
        config: &str,
        admitted: &Admitted,
    ) -> Result<(), RejectedCommand> {
        let component = Digest::of(bytes);
        let size = bytes.len() as u32;
        let now_ms = self.now_ms;
        let by = AuthMethod::File;
        for (at, piece) in bytes.chunks(CHUNK_BYTES).enumerate() {
            let offset = (at * CHUNK_BYTES) as u32;
            self.apply(&Command::Chunk(Chunk { component, size, offset, bytes: piece.to_vec() }))?;
        }

        let description = admitted.description.clone();
        self.apply(&Command::Stage(Stage {
            slot,
            component,
            config: config.into(),
            description,
            by,
            now_ms,
            author: None,
        }))?;

        self.apply(&Command::Ready(Ready { seat: Seat(0), policy: admitted.digest }))?;
        let operation = Operation::Activate { slot, policy: admitted.digest, round: None };
        self.apply(&Command::Operate(Operate { by, reason: String::new(), now_ms, operation, author: None }))
    }

    pub(super) fn join(&mut self, at: usize) -> Result<(), RejectedCommand> {
        self.apply(&Command::Join(Join {
            node: node(at),
            name: String::new(),
            version: ProtocolVersion::OURS,
            software: "case".into(),
            ip: Ip::V4([127, 0, 0, 1]),
            port: 1,
            rest: None,
            service: None,
            now_ms: self.now_ms,
            invitation: None,
        }))
    }

    pub(super) fn earned(&self, at: usize) -> Points {
        self.state.members.get(&node(at)).map_or(Points::ZERO, |member| member.hot.earned)
    }

    pub(super) fn reward_reason(&self, at: usize, reasons: &[String]) -> String {
        let number = self.state.members.get(&node(at)).map(|member| member.profile.number);
        let code = self.last_round.as_ref().and_then(|record| {
            let row = record.members.iter().position(|member| Some(*member) == number)?;
            record.reasons.get(row).copied()
        });
        let text = code.and_then(|code| reasons.get(usize::from(code).checked_sub(1)?));
        text.cloned().unwrap_or_default()
    }

    pub(super) fn round(
        &mut self,
        suspect: bool,
        presence: &str,
        start: &Start,
        policy: &dyn Policy,
        slot: Slot,
    ) -> Result<(), RejectedCommand> {
        let presence: Vec<char> = presence.chars().collect();
        for (at, _) in presence.iter().enumerate().filter(|(_, letter)| has_answered(**letter)) {
            // A member that is up but not in the queue joins again. While it is banned, the kernel rejects that.
            let queue_state = self.state.members.get(&node(at)).map(|member| member.hot.queue_state);
            if queue_state.is_none_or(QueueState::is_out) {
                self.join(at)?;
            }
        }
        self.act_for_owners(&presence);

        let report = self.report(suspect, &presence, start);
        self.now_ms = self.now_ms.saturating_add(self.state.settings.active.interval_ms);
        let decision = DecisionInputs::gather(&self.state, report, Vec::new(), self.now_ms);
        let (ban, reward) = match slot {
            Slot::Ban => (Some(policy), None),
            Slot::Reward => (None, Some(policy)),
            Slot::Signing | Slot::Check => (None, None),
        };

        // A failed call without members is replaced by a later one with members, which is more useful.
        let has_useful_call = self.failed_call.as_ref().is_some_and(|failing| !failing.inputs.members.is_empty());
        let inputs = decision.inputs(slot).filter(|_| !has_useful_call);
        let (settle, log) = decision.run(ban, reward, engine_name());

        let fault = match slot {
            Slot::Ban => settle.ban.answer.fault(),
            Slot::Reward => settle.reward.answer.fault(),
            Slot::Signing | Slot::Check => None,
        };
        if let (Some(inputs), Some(fault)) = (inputs, fault) {
            let number = |node: &NodeId| node.0[24..].iter().fold(0_u64, |n, byte| n << 8 | u64::from(*byte));
            let names = self.state.members.queue.iter().map(|node| format!("member-{}", number(node))).collect();
            if self.failed_call.is_none() || !inputs.members.is_empty() {
                self.failed_call = Some(Box::new(FailedCall { inputs, names, fault: fault.clone() }));
            }
        }

        self.append_log(log.into_iter().map(|(_, line)| line.message).collect());
        self.apply(&Command::Settle(Box::new(settle)))
    }

    /// Keeps all lines of the latest round that has any, so that no member's line is missing.
    fn append_log(&mut self, lines: Vec<String>) {
        if lines.is_empty() {
            return;
        }

        let kept = lines.len().max(LOG_LINES);
        self.log.extend(lines);

        let omitted = self.log.len().saturating_sub(kept);
        self.log.drain(..omitted);
        self.omitted_log_lines += omitted;
    }

    /// Gives the members with the letter `m` a window for the next round only, and lets those with `o` say goodbye. A
    /// case needs no notice and no quota.
    fn act_for_owners(&mut self, presence: &[char]) {
        let window = Window { start_ms: self.now_ms, end_ms: u64::MAX };
        for (at, letter) in presence.iter().enumerate() {
            self.state.assume_maintenance(&node(at), if *letter == 'm' { vec![window] } else { Vec::new() });
            if *letter == 'o' {
                self.state.assume_goodbye(&node(at));
            }
        }
    }

    fn report(&self, suspect: bool, presence: &[char], start: &Start) -> Report {
        let queue = &self.state.members.queue;
        let index_of = |member: &NodeId| member.0[24..].iter().fold(0_usize, |n, b| n << 8 | usize::from(*b)) - 1;
        let letters: Vec<(usize, char)> =
            queue.iter().map(index_of).map(|at| (at, presence.get(at).copied().unwrap_or('?'))).collect();
        let value_at = |column: Option<&PerMember<u32>>, at: usize| PerMember::value_at(column, at).unwrap_or_default();
        let mode = self.state.settings.active.check_mode();
        let is_enforced = mode == CheckMode::Enforce;
        let members = letters.len();
        let rtt = |(at, letter): &(usize, char)| {
            if has_answered(*letter) { rtt_code(value_at(start.rtt_us.as_ref(), *at)) } else { 0 }
        };

        let mut data = vec![0; members];
        let mut readings = ReadingColumns::missing(self.state.reading_names(), members);
        for (position, ((at, letter), data)) in letters.iter().zip(&mut data).enumerate() {
            if let Some(reported) = self.reported.get(*at).filter(|_| has_answered(*letter)) {
                *data = reported.data;
                readings.set_member(position, &reported.readings);
            }
        }

        Report {
            round: self.state.rounds.settled.next(),
            term: self.state.group.term,
            presence: letters
                .iter()
                .map(|(_, letter)| match letter {
                    'f' if is_enforced => Presence::Down.code(),
                    '+' | 'f' => Presence::Up.code(),
                    '-' | 'm' => Presence::Down.code(),
                    _ => Presence::Unknown.code(),
                })
                .collect(),
            facts: letters
                .iter()
                .map(|(_, letter)| match letter {
                    '-' | 'm' => fact::ABSENT,
                    'f' if is_enforced => fact::FAILED_CHECK,
                    _ => 0,
                })
                .collect(),
            pinged: letters.iter().map(|(_, letter)| u8::from(!matches!(letter, '?' | 'o'))).collect(),
            answered: letters.iter().map(|(_, letter)| u8::from(has_answered(*letter))).collect(),
            data,
            addresses: Vec::new(),
            excuses: None,
            readings,
            return_requests: Bits::zeros(members),
            seats: vec![SeatReport::flawless(letters.iter().map(rtt).collect())],
            guard_result: GuardResult {
                causes: if suspect { cause::MISSING } else { 0 },
                partials: 1,
                ..GuardResult::default()
            },
            checks: (mode != CheckMode::Off).then(|| Box::new(check_report(mode, &letters, start))),
        }
    }
}

const fn has_answered(letter: char) -> bool {
    matches!(letter, '+' | 'f')
}

/// The checks of a round. `letters` has the index and the letter of each member of the queue.
fn check_report(mode: CheckMode, letters: &[(usize, char)], start: &Start) -> CheckReport {
    let mut columns = CheckColumns::unchecked(letters.len());
    for (position, (at, letter)) in letters.iter().enumerate().filter(|(_, (_, letter))| has_answered(*letter)) {
        let outcome = if *letter == 'f' { CheckOutcome::Failed } else { CheckOutcome::Passed };
        let value = PerMember::value_at(start.check_value.as_ref(), *at).unwrap_or_default();
        columns.set(position, Verdict { outcome, reason: 0, value }.into());
    }

    let seats = vec![(Seat(0), columns)];
    let nobody = Bits::zeros(letters.len());
    CheckReport { mode, seats, confirmed: nobody.clone(), excused: nobody, ..CheckReport::default() }
}
