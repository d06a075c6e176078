//! A cluster whose supers sign real partial reports, with its log.

use super::*;

/// Pays 10 points to members that are up. Counts misses in its memory, and bans for the third one.
pub(super) struct Counting(Description);

impl Counting {
    fn new() -> Self {
        Self(Description { name: "counting".into(), memory_bytes: 1, ..Description::default() })
    }
}

impl Policy for Counting {
    fn description(&self) -> &Description {
        &self.0
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        let points = call.members.presence.iter().map(|code| 10 * i64::from(*code == presence::UP)).collect();
        let (reasons, memory) = (vec![0; call.members.len()], call.memory.to_vec());
        Evaluation::native(Ok(Reward { points, reasons, memory, ..Reward::default() }))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        let rows = call.memory.iter().zip(&call.members.presence);
        let memory: Vec<u8> = rows.map(|(misses, code)| misses + u8::from(*code == presence::DOWN)).collect();
        Evaluation::native(Ok(Judgement {
            strikes: memory.iter().map(|misses| u16::from(*misses)).collect(),
            standing: memory.iter().map(|misses| if *misses >= 3 { 3 } else { 0 }).collect(),
            until: memory.iter().map(|misses| if *misses >= 3 { 5 } else { 0 }).collect(),
            reasons: vec![0; memory.len()],
            memory,
        }))
    }
}

/// Provides the policy, or fails to.
pub(super) struct Available(pub bool);

impl Policies for Available {
    fn get(&mut self, _: &State, _: Digest) -> Result<Box<dyn Policy>, Box<dyn core::error::Error>> {
        if self.0 { Ok(Box::new(Counting::new())) } else { Err("no component".into()) }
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
        let mut cluster = Self::default();
        cluster.accept(Command::CreateCluster(Box::new(CreateCluster {
            cluster: ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) },
            founder: row(0).holder,
            settings: Settings { statement_rounds: 2, ..Settings::default() },
            now_ms: 0,
        })));
        cluster.accept(Command::RaiseLevel(RaiseLevel { level, now_ms: 0 }));
        cluster.start_term();
        let component = Digest::of(b"c");
        cluster.accept(Command::Chunk(Chunk { component, size: 1, offset: 0, bytes: b"c".to_vec() }));
        for slot in Slot::OF_ROUNDS {
            let (config, description) = (format!("{{\"{slot}\":1}}"), Counting::new().0);
            let policy = Digest::of_policy(component, Digest::of(config.as_bytes()));
            let by = AuthMethod::Socket;
            cluster.accept(Command::Stage(Stage { slot, component, config, description, by, now_ms: 0, author: None }));
            cluster.accept(Command::Ready(Ready { seat: Seat(0), policy }));
            cluster.operate(Operation::Activate { slot, policy, round: None });
        }
        cluster.set_supers(2);
        for (number, name) in (0..).zip(["a", "b", "c", "d"]) {
            cluster.join(name);
            let (node, address) = (validator(number), "localhost:1".into());
            cluster.operate(Operation::AddValidator(Validator {
                node,
                name: name.into(),
                address,
                has_connected: false,
            }));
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
        let outcome = self.state.apply(LogIndex(self.state.meta.applied.0 + 2), &command);
        self.log.push((command, self.state.clone()));
        outcome.reply.is_ok()
    }

    pub(super) fn accept(&mut self, command: Command) {
        assert!(self.apply(command.clone()), "{command:?}");
    }

    pub(super) fn operate(&mut self, operation: Operation) {
        self.accept(Command::Operate(Operate {
            by: AuthMethod::Socket,
            reason: "test".into(),
            now_ms: 0,
            operation,
            author: None,
        }));
    }

    pub(super) fn join(&mut self, name: &str) {
        self.accept(Command::Join(World::default().join(name)));
    }

    pub(super) fn claim(&mut self, name: &str, to: &str) {
        let (node, to, digest, amount) = (node(name), node(to), Digest::default(), Amount::Exactly(5));
        self.accept(Command::Claim(Claim {
            node,
            sequence: 1,
            expires_ms: 1 << 20,
            amount,
            to,
            digest,
            now_ms: 0,
            key: None,
            proof: None,
            via: None,
        }));
    }

    pub(super) fn start_term(&mut self) {
        let term = Term(self.state.meta.term.0 + 1);
        self.accept(Command::StartTerm(StartTerm { term, leader: row(0).holder.node, now_ms: 0 }));
    }

    pub(super) fn set_supers(&mut self, count: u8) {
        let (membership_index, supers) = (self.state.meta.applied, (0..count).map(|seat| row(seat).holder).collect());
        self.accept(Command::UpdateSupers(UpdateSupers {
            membership_index,
            supers,
            now_ms: 0,
            reason: None,
            author: None,
        }));
    }

    /// Opens the round that is `ahead` of the last settled one. All supers observe the same: see [`partial_from`].
    pub(super) fn observe(&self, ahead: u64, letters: &str) -> MergeInput {
        let (meta, queue) = (&self.state.meta, self.state.queue.clone());
        let open = OpenRound { round: meta.settled.plus(ahead), term: meta.term, base: meta.settled };
        let partial = |row: &SeatRow| PartialReport {
            open,
            cluster: meta.cluster.to_string(),
            holdings_digest: meta.holdings_digest,
            ..partial_from(row.seat.0, &letters[..queue.len()])
        };
        let partials: Vec<_> = meta.seats.iter().filter(|row| row.takes_part(&open)).map(partial).collect();
        MergeInput { open, signed: partials.iter().map(sign).collect(), partials, queue }
    }

    /// The settlement of a leader that changes the merged report before it calls the policies.
    pub(super) fn decide_with(&self, observed: &MergeInput, change: impl FnOnce(&mut Report)) -> Settle {
        let mut report = observed.merge(&self.state);
        change(&mut report);
        let now_ms = self.state.meta.settled_ms + 10_000;
        let inputs = DecisionInputs::gather(&self.state, report, observed.signed.clone(), now_ms);
        inputs.run(Some(&Counting::new()), Some(&Counting::new()), "native").0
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
        self.log.iter().find(|(_, state)| state.meta.settled.0 == round)
    }

    fn log_after(&self, index: LogIndex) -> impl Iterator<Item = &(Command, State)> {
        self.log.iter().filter(move |(_, state)| state.meta.applied > index)
    }

    pub(super) fn audit(&self) -> Result<Totals, Stop> {
        self.audit_with(&mut Auditor::new(State::default()), true)
    }

    pub(super) fn audit_with(&self, auditor: &mut Auditor, has_policies: bool) -> Result<Totals, Stop> {
        for (command, state) in self.log_after(auditor.state().meta.applied) {
            if let Some((next, after)) = self.settlement(auditor.state().meta.settled.0 + 1) {
                auditor.announce(after.meta.applied, next)?;
            }
            auditor.apply(state.meta.applied, command, &mut Available(has_policies))?;
        }
        auditor.compare_state(&self.state).map(|()| auditor.totals())
    }

    /// Lets a validator follow the log. Returns the rounds whose statements it signs.
    pub(super) fn cosign(&self, cosigner: &mut Cosigner) -> Result<Vec<u64>, Stop> {
        for (command, state) in self.log_after(cosigner.state().meta.applied) {
            if let Some((next, after)) = self.settlement(cosigner.state().meta.settled.0 + 1) {
                cosigner.announce(after.meta.applied, next)?;
            }
            cosigner.apply(state.meta.applied, command, &mut Available(true))?;
        }
        Ok(cosigner.statements().map(|statement| statement.round.0).collect())
    }
}
