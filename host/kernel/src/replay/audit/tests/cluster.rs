//! A cluster whose supers sign real partial reports, with its log.

use super::*;
use crate::Amount;

/// Counts misses in its memory, and bans for the third one.
pub(super) const BAN: &str = "keeps:3,5";
pub(super) const REWARD: &str = "flat:10";

/// Provides the policies, or fails to.
pub(super) struct Available(pub bool);

impl Policies for Available {
    fn get(&mut self, _: &State, digest: Digest) -> Result<Box<dyn Policy>, Box<dyn core::error::Error>> {
        let text =
            [BAN, "quota"].into_iter().find(|text| digest == PolicyUpload::native(text).digest()).unwrap_or(REWARD);
        if self.0 { Ok(Box::new(NativePolicy::parse(text))) } else { Err("no component".into()) }
    }
}

pub(super) fn validator(number: u8) -> NodeId {
    NodeId(key(50 + number).verifying_key().to_bytes())
}

pub(super) fn signed_by(statement: &Statement, validators: &[u8]) -> SignedStatement {
    let message = pae(STATEMENT_TYPE, &statement.payload());
    let sign = |number: &u8| (validator(*number), Signature(key(50 + number).sign(&message).to_bytes()));
    SignedStatement { statement: statement.clone(), signatures: validators.iter().map(sign).collect() }
}

#[derive(Clone, Default)]
pub(super) struct Cluster {
    pub state: State,
    /// Each command with the state after it.
    pub log: Vec<(Command, State)>,
}

impl Cluster {
    /// Two supers, four members and four validators after two rounds. Every second round gets a statement.
    pub(super) fn at_level(level: FeatureLevel) -> Self {
        Self::create(level, Settings::default())
    }

    pub(super) fn with_settings(settings: Settings) -> Self {
        Self::create(FeatureLevel::NEWEST, settings)
    }

    fn create(level: FeatureLevel, settings: Settings) -> Self {
        let mut cluster = Self::default();
        let settings = Settings { statement_rounds: 2, ..settings };
        cluster.accept(testing::create(testing::creation(row(0).holder.node, settings, 0)));
        cluster.accept(Command::RaiseLevel(RaiseLevel { level, now_ms: 0 }));
        cluster.start_term();

        for command in [REWARD, BAN].into_iter().flat_map(|text| PolicyUpload::native(text).installation(&[0], 0)) {
            cluster.accept(command);
        }
        cluster.set_supers(2);

        for (number, name) in (0..).zip(["a", "b", "c", "d"]) {
            cluster.join(name);
            let node = validator(number);
            let address = "localhost:1".into();
            let validator = Validator { node, name: name.into(), address, has_connected: false };
            cluster.operate(Operation::AddValidator(validator));
        }

        cluster.rounds(2, "ssss");
        cluster
    }

    pub(super) fn new() -> Self {
        Self::at_level(FeatureLevel::NEWEST)
    }

    /// Returns whether the command was accepted.
    pub(super) fn apply(&mut self, command: Command) -> bool {
        // Raft's own entries leave gaps between the indexes of commands.
        let outcome = self.state.apply(LogIndex(self.state.group.applied.0 + 2), &command);
        self.log.push((command, self.state.clone()));
        outcome.reply.is_ok()
    }

    pub(super) fn accept(&mut self, command: Command) {
        assert!(self.apply(command.clone()), "{command:?}");
    }

    pub(super) fn operate(&mut self, operation: Operation) {
        self.accept(testing::operate(operation, "test", 0));
    }

    pub(super) fn join(&mut self, name: &str) {
        self.accept(Command::Join(testing::join(node(name), name, 0)));
    }

    pub(super) fn claim(&mut self, name: &str, to: &str) {
        let claim = testing::claim(node(name), 1, Amount::Exactly(5), 0);
        self.accept(Command::Claim(Claim { to: node(to), expires_ms: 1 << 20, ..claim }));
    }

    pub(super) fn start_term(&mut self) {
        self.accept(testing::start_term(self.state.group.term.0 + 1, row(0).holder.node, 0));
    }

    pub(super) fn set_supers(&mut self, count: u8) {
        let supers = (0..count).map(|seat| row(seat).holder).collect();
        self.accept(testing::update_supers(self.state.group.applied.0, supers, 0));
    }

    /// Opens the round that is `ahead` of the last settled one. All supers observe the same: see [`partial_from`].
    pub(super) fn observe(&self, ahead: u64, letters: &str) -> MergeInput {
        let queue = self.state.members.queue.clone();
        let open = OpenRound {
            round: self.state.rounds.settled.plus(ahead),
            term: self.state.group.term,
            base: self.state.rounds.settled,
        };
        let partial = |row: &SeatRow| PartialReport {
            open,
            cluster: self.state.group.cluster.to_string(),
            holdings_digest: self.state.ledger.holdings_digest,
            ..partial_from(row.seat.0, &letters[..queue.len()])
        };
        let partials: Vec<_> = self.state.group.seats.iter().filter(|row| row.takes_part(&open)).map(partial).collect();
        MergeInput { open, signed: partials.iter().map(sign).collect(), partials, queue }
    }

    /// The settlement of a leader that changes the merged report before it calls the policies.
    pub(super) fn decide_with(&self, observed: &MergeInput, change: impl FnOnce(&mut Report)) -> Settle {
        let mut report = observed.merge(&self.state);
        change(&mut report);
        let now_ms = self.state.rounds.settled_ms + 10_000;
        let inputs = DecisionInputs::gather(&self.state, report, observed.signed.clone(), now_ms);
        inputs.run(Some(&NativePolicy::parse(BAN)), Some(&NativePolicy::parse(REWARD)), "native").0
    }

    pub(super) fn decide(&self, letters: &str) -> Settle {
        self.decide_with(&self.observe(1, letters), |_| ())
    }

    pub(super) fn settle(&mut self, settle: Settle) {
        self.accept(Command::Settle(Box::new(settle)));
    }

    pub(super) fn rounds(&mut self, count: usize, letters: &str) {
        (0..count).for_each(|_| self.settle(self.decide(letters)));
    }

    /// The command that settled a round, and the state after it.
    pub(super) fn settlement(&self, round: u64) -> Option<&(Command, State)> {
        self.log.iter().find(|(_, state)| state.rounds.settled.0 == round)
    }

    fn log_after(&self, index: LogIndex) -> impl Iterator<Item = &(Command, State)> {
        self.log.iter().filter(move |(_, state)| state.group.applied > index)
    }

    pub(super) fn audit(&self) -> Result<Totals, Stop> {
        self.audit_with(&mut Auditor::new(State::default()), true)
    }

    pub(super) fn audit_with(&self, auditor: &mut Auditor, has_policies: bool) -> Result<Totals, Stop> {
        for (command, state) in self.log_after(auditor.state().group.applied) {
            if let Some((next, after)) = self.settlement(auditor.state().rounds.settled.0 + 1) {
                auditor.announce(after.group.applied, next)?;
            }
            auditor.apply(state.group.applied, command, &mut Available(has_policies))?;
        }
        auditor.compare_state(&self.state).map(|()| auditor.totals())
    }

    /// Lets a validator follow the log. Returns the rounds whose statements it signs.
    pub(super) fn cosign(&self, cosigner: &mut Cosigner) -> Result<Vec<u64>, Stop> {
        for (command, state) in self.log_after(cosigner.state().group.applied) {
            if let Some((next, after)) = self.settlement(cosigner.state().rounds.settled.0 + 1) {
                cosigner.announce(after.group.applied, next)?;
            }
            cosigner.apply(state.group.applied, command, &mut Available(true))?;
        }
        Ok(cosigner.statements().map(|statement| statement.round.0).collect())
    }
}
