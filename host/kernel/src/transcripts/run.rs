//! The commands of transcripts.
//!
//! Every transcript begins with `cluster [POLICY..] [setting=value..] [level=N]`, which creates a cluster. It has the
//! newest feature level unless it names another. POLICY is the name of a native policy, see [`NativePolicy`].
//! `A` and `B` are names of members; `N01..N20` stands for twenty of them.
//!
//! - Members: `members A B` adds members to the queue and settles the round in which they join,
//!   `join A B [ip=..] [version=..]`, `leave A`, `outdated A version=..`.
//! - Rounds: `round [down=A,B] [unknown=..] [suspect=CAUSE] [ban=FAULT] [reward=FAULT]`, `rounds N ..` (N of them,
//!   printed without their summaries), `stale ERROR` (a settlement that must be rejected), `wait MS`, `level N` (raises
//!   the feature level), `leader A` (starts a new term with this leader).
//! - Checks: `services A B` activates a check and adds members with services. `report LETTERS [times=N] [restarted]`
//!   settles rounds through the real merge. The super's partial report has one [letter](crate::observe::checks::tests::checked)
//!   for each member of the queue, or `r` for a refused connection. `report ages=5,31,refused` gives the ages of mirrors
//!   in seconds instead, of which 30 is the limit.
//! - Points: `claim A AMOUNT|all seq=N [to=B] [expires=MS]`, `earn A N` (pays points to A),
//!   `transfer A AMOUNT seq=N to=B [expires=MS]`.
//! - Owners: `address A [ADDRESS]` (sets or clears the payout address), `retire A`.
//! - Operators: `ban A N`, `lift A..`, `lift policy=POLICY since=N`, `accept round|SLOT`, `compensate A N [round=N]`,
//!   `compensate-once KEY A N`, `payout NAME [minimum=N]`, `expel A`, `admit A`, `class A N`,
//!   `set K=V..`, `file K=V..` (the super reads its config file),
//!   `stage POLICY [unready]`, `activate POLICY [round=N]`, `emergency POLICY [round=N]` (activates it without notice),
//!   `rollback SLOT`, `builtin POLICY`, `shadow POLICY` (starts a shadow), `shadow SLOT` (ends it).
//!   `once KEY COMMAND` runs one of these decisions, a claim or a transfer with an idempotency key.
//! - Supers: `unready POLICY REASON` (the super reports that it cannot run the policy).
//! - Validators: `validators N` adds and removes one N times, and prints the versions of the set that are known.
//!   `import-set earlier|current VERSION A..` imports a set of that incarnation, and prints the earlier sets.
//!   `withdraw-set VERSION` withdraws a set of the current one.
//! - Queries: `show A..`, `queue`, `treasury`, `settings K..`, `trusted`, `uptime A` (in the last day).

use std::collections::{BTreeMap, BTreeSet};

use super::world::{START_MS, SimulatedRound, World, name, node, policy};
use super::{checked_rounds, print};
use crate::model::members::{OwnerAction, Terms};
use crate::model::policies::{FaultKind, Slot};
use crate::model::records::{EarlierSets, SetId, Validator};
use crate::model::rounds::cause;
use crate::testing::{self, NativePolicy};
use crate::{
    Amount, Claim, Command, Compensation, Digest, FeatureLevel, Ip, Leave, NodeId, Operation, Outcome, Points,
    RaiseLevel, ReportOutdated, RoundId, Seat, SettingChange, Settings, StartTerm, Term, Transfer, Unready,
};

/// A transcript in progress.
#[derive(Default)]
pub(crate) struct ScriptRunner {
    pub world: World,
    /// The idempotency key of the current command.
    key: Option<Digest>,
}

/// The words of a command: plain words, and named values (`name=value`).
pub(super) struct Words<'a> {
    plain: Vec<&'a str>,
    named: BTreeMap<&'a str, &'a str>,
}

impl<'a> Words<'a> {
    pub(super) fn has(&self, word: &str) -> bool {
        self.plain.contains(&word)
    }

    pub(super) fn plain(&self, at: usize) -> Result<&'a str, String> {
        self.plain.get(at).copied().ok_or_else(|| format!("word {} is missing", at + 1))
    }

    fn number(&self, at: usize) -> Result<u64, String> {
        self.plain(at)?.parse().map_err(|_| "expected a number".to_string())
    }

    pub(super) fn named<T: std::str::FromStr>(&self, key: &str) -> Result<Option<T>, String> {
        self.named.get(key).map(|text| text.parse().map_err(|_| format!("cannot read {key}"))).transpose()
    }

    fn nodes(&self, key: &str) -> BTreeSet<NodeId> {
        self.named
            .get(key)
            .map(|text| text.split(',').flat_map(expand_names).map(|n| node(&n)).collect())
            .unwrap_or_default()
    }

    fn all_nodes(&self) -> Vec<NodeId> {
        self.plain.iter().flat_map(|text| expand_names(text)).map(|n| node(&n)).collect()
    }
}

/// The names that `A` or `N01..N20` stands for.
fn expand_names(text: &str) -> Vec<String> {
    let Some((from, to)) = text.split_once("..") else { return vec![text.into()] };
    let digits = |text: &str| text.trim_start_matches(|c: char| !c.is_ascii_digit()).len();
    let (prefix, first) = from.split_at(from.len() - digits(from));
    let last: u32 = to[to.len() - digits(to)..].parse().unwrap();
    let width = first.len();
    (first.parse().unwrap()..=last).map(|n| format!("{prefix}{n:0width$}")).collect()
}

impl ScriptRunner {
    pub(crate) fn level(&self) -> FeatureLevel {
        self.world.state.settings.level
    }

    fn change_validators(&mut self, times: u64) -> Result<Vec<String>, String> {
        let validator = Validator { node: node("V"), name: "v".into(), address: "v:1".into(), has_connected: false };
        for _ in 0..times {
            for operation in [Operation::AddValidator(validator.clone()), Operation::RemoveValidator(validator.node)] {
                self.world.operate("", operation).reply.map_err(|why| format!("{why:?}"))?;
            }
        }

        let validators = &self.world.state.records.validators;
        let (oldest, _) = validators.sets.first().ok_or("no set is known")?;
        Ok(vec![format!("the sets {oldest} to {} are known", validators.version)])
    }

    fn withdraw_set(&mut self, words: &Words<'_>) -> Result<Vec<String>, String> {
        let set = SetId { genesis: self.world.state.group.cluster.genesis, version: words.number(0)? };
        let outcome = self.world.operate("", Operation::WithdrawSets(vec![set]));
        Ok(self.print(&outcome, false))
    }

    fn import_set(&mut self, words: &Words<'_>) -> Result<Vec<String>, String> {
        let mut genesis = self.world.state.group.cluster.genesis;
        if words.plain(0)? == "earlier" {
            genesis.0[0] ^= 1;
        }
        let sets = vec![(words.number(1)?, words.plain.iter().skip(2).map(|name| node(name)).collect())];
        let outcome = self.world.operate("", Operation::ImportSets(vec![EarlierSets::new(genesis, sets)]));

        let mut lines = self.print(&outcome, false);
        for (version, keys) in
            self.world.state.records.validators.earlier.iter().flatten().flat_map(|earlier| &earlier.sets)
        {
            lines.push(format!(
                "earlier set {version}: {}",
                keys.iter().copied().map(name).collect::<Vec<_>>().join(" ")
            ));
        }
        Ok(lines)
    }

    /// Runs a command and returns its output.
    pub(crate) fn run(&mut self, line: &str) -> Result<Vec<String>, String> {
        if let Some(keyed) = line.strip_prefix("once ") {
            let (key, command) = keyed.split_once(' ').ok_or("a command is missing")?;
            self.key = Some(Digest::of(key.as_bytes()));
            let printed = self.run(command);
            self.key = None;
            return printed;
        }

        let mut words = line.split_whitespace();
        let command = words.next().unwrap_or_default();
        let (named, plain): (Vec<&str>, Vec<&str>) = words.partition(|word| word.contains('='));
        let words = Words { plain, named: named.iter().filter_map(|word| word.split_once('=')).collect() };

        match command {
            "cluster" => self.cluster(&words),
            "join" => self.join(&words),
            "members" => {
                self.join(&words)?;
                self.world.settle(&SimulatedRound::default());
                Ok(Vec::new())
            }
            "leave" => self
                .apply_to_each(&words, |world, node| world.apply(Command::Leave(Leave { node, now_ms: world.now_ms }))),
            "outdated" => {
                let version = words.named("version")?.ok_or("version=.. is missing")?;
                self.apply_to_each(&words, |world, node| {
                    world.apply(Command::ReportOutdated(ReportOutdated { node, version, now_ms: world.now_ms }))
                })
            }
            "validators" => self.change_validators(words.number(0)?),
            "import-set" => self.import_set(&words),
            "withdraw-set" => self.withdraw_set(&words),
            "round" => self.rounds(1, &words, false),
            "rounds" => self.rounds(words.number(0)?, &words, true),
            "services" => {
                checked_rounds::add_services(&mut self.world, &words.plain);
                Ok(Vec::new())
            }
            "report" => checked_rounds::report(&mut self.world, &words),
            "stale" => self.stale(&words),
            "unready" => {
                let policy = policy(words.plain(0)?);
                let why = words.plain(1)?.to_string();
                let outcome = self.world.apply(Command::Unready(Unready { seat: Seat(0), policy, reason: why }));
                Ok(self.print(&outcome, false))
            }
            "claim" => self.claim(&words),
            "transfer" => self.transfer(&words),
            "address" => {
                let address = words.plain.get(1).map(ToString::to_string);
                self.ask(&words, OwnerAction::SetPayoutAddress { address })
            }
            "retire" => self.ask(&words, OwnerAction::Retire { reason: String::new() }),
            "level" => {
                let raise = RaiseLevel { level: FeatureLevel(words.number(0)? as u32), now_ms: self.world.now_ms };
                self.world.apply(Command::RaiseLevel(raise));
                Ok(Vec::new())
            }
            "leader" => {
                let term = Term(self.world.term.0 + 1);
                self.world.term = term;
                let start = StartTerm { term, leader: node(words.plain(0)?), now_ms: self.world.now_ms };
                self.world.apply(Command::StartTerm(start));
                Ok(Vec::new())
            }
            "wait" => {
                self.world.now_ms += words.number(0)?;
                Ok(Vec::new())
            }
            "earn" => {
                let node = node(words.plain(0)?);
                let points = Points(words.number(1)? as i64);
                let line = Compensation { node, points, round: RoundId(0), reason: String::new() };
                self.world.operate("", Operation::Compensate(vec![line]));
                Ok(Vec::new())
            }
            "show" => Ok(words.all_nodes().iter().map(|node| print::member(&self.world.state, node)).collect()),
            "queue" => {
                Ok(vec![self.world.state.members.queue.iter().map(|node| name(*node)).collect::<Vec<_>>().join(" ")])
            }
            "treasury" => {
                let state = &self.world.state;
                let tariff = state.policies.tariff;
                Ok(vec![format!(
                    "treasury {}, issued {}, wallets {}, tariff {} bp at least {}",
                    state.ledger.treasury,
                    state.ledger.issued,
                    self.world.state.ledger.wallets.len(),
                    tariff.overclaim_bp,
                    tariff.overclaim_min
                )])
            }
            "settings" => {
                let state = &self.world.state;
                let value = |key: &&str| format!("{key} {}", state.settings.active.value(key).unwrap_or_default());
                let values: Vec<String> = words.plain.iter().map(value).collect();
                Ok(vec![format!("version {}: {}", state.settings.version, values.join(", "))])
            }
            "uptime" => {
                let state = &self.world.state;
                let [_, day, _] = state.uptimes(&state.members[&node(words.plain(0)?)]);
                Ok(vec![format!("weight {} up, {} down", day.up, day.down)])
            }
            "trusted" => {
                let state = &self.world.state;
                let up = state
                    .members
                    .queue
                    .iter()
                    .filter(|node| state.members[*node].hot.trusted_up)
                    .map(|node| name(*node));
                Ok(vec![format!("round {}: {}", state.rounds.trusted, up.collect::<Vec<_>>().join(" "))])
            }
            _ => self.operate(command, &words),
        }
    }

    /// Runs a decision of an operator.
    fn operate(&mut self, command: &str, words: &Words<'_>) -> Result<Vec<String>, String> {
        let slot = |at| words.plain(at).and_then(|text| text.parse::<Slot>().map_err(|why| why.to_string()));
        let operation = match command {
            "ban" => Operation::Ban { node: node(words.plain(0)?), rounds: words.number(1)? },
            "lift" => match (words.named.get("policy"), words.named("since")?) {
                (Some(policy_name), Some(since)) => {
                    Operation::LiftPolicy { policy: policy(policy_name), since: RoundId(since) }
                }
                _ => Operation::LiftNodes(words.all_nodes()),
            },
            "accept" if words.plain(0)? == "round" => Operation::AcceptRound,
            "accept" => Operation::AcceptMoves(slot(0)?),
            "compensate" => Operation::Compensate(vec![Compensation {
                node: node(words.plain(0)?),
                points: Points(words.plain(1)?.parse().map_err(|_| "expected points")?),
                round: RoundId(words.named("round")?.unwrap_or(0)),
                reason: "made good".into(),
            }]),
            "compensate-once" => Operation::CompensateOnce {
                key: Digest::of(words.plain(0)?.as_bytes()),
                lines: vec![Compensation {
                    node: node(words.plain(1)?),
                    points: Points(words.plain(2)?.parse().map_err(|_| "expected points")?),
                    round: RoundId(0),
                    reason: "made good".into(),
                }],
            },
            "remove" => match words.named("days")? {
                Some(days) => Operation::RemoveAbsentMembers { days },
                None => Operation::RemoveMember(node(words.plain(0)?)),
            },
            "payout" => testing::close_payout(&self.world.state, words.plain(0)?, words.named("minimum")?.unwrap_or(0)),
            "expel" => Operation::Expel(node(words.plain(0)?)),
            "admit" => Operation::Admit { node: node(words.plain(0)?), terms: Terms::default() },
            "class" => Operation::SetClass { node: node(words.plain(0)?), class: words.number(1)? as u32 },
            "set" => Operation::ChangeSettings(changes(words)),
            "file" => Operation::ApplyFileSettings(changes(words)),
            "stage" => {
                let ready = words.plain.get(1) != Some(&"unready");
                let outcome = self.world.stage(words.plain(0)?, ready);
                return Ok(self.print(&outcome, false));
            }
            "activate" => {
                let policy_name = words.plain(0)?;
                let round = words.named("round")?.map(RoundId);
                Operation::Activate {
                    slot: NativePolicy::parse(policy_name).slot(),
                    policy: policy(policy_name),
                    round,
                }
            }
            "emergency" => {
                let policy_name = words.plain(0)?;
                let round = words.named("round")?.map(RoundId);
                Operation::EmergencyActivate {
                    slot: NativePolicy::parse(policy_name).slot(),
                    policy: policy(policy_name),
                    round,
                }
            }
            "shadow" => match words.plain(0)?.parse::<Slot>() {
                Ok(slot) => Operation::SetShadow { slot, policy: None },
                Err(_) => {
                    let policy_name = words.plain(0)?;
                    Operation::SetShadow {
                        slot: NativePolicy::parse(policy_name).slot(),
                        policy: Some(policy(policy_name)),
                    }
                }
            },
            "rollback" => Operation::Rollback(slot(0)?),
            "builtin" => {
                let policy_name = words.plain(0)?;
                Operation::SetBuiltin { slot: NativePolicy::parse(policy_name).slot(), policy: policy(policy_name) }
            }
            _ => return Err("there is no such command".into()),
        };

        let outcome = match self.key {
            Some(key) => self.world.operate_once(key, None, operation),
            None => self.world.operate("", operation),
        };
        Ok(self.print(&outcome, false))
    }

    fn cluster(&mut self, words: &Words<'_>) -> Result<Vec<String>, String> {
        let mut settings = Settings::default();
        for (key, value) in words.named.iter().filter(|(key, _)| **key != "level") {
            settings.set_unchecked(key, value).map_err(|why| format!("{key}: {why}"))?;
        }
        let level = words.named("level")?.map_or(FeatureLevel::NEWEST, FeatureLevel);
        self.world = World::at_level(level, settings, &words.plain);
        Ok(Vec::new())
    }

    fn join(&mut self, words: &Words<'_>) -> Result<Vec<String>, String> {
        let ip = words.named::<std::net::Ipv4Addr>("ip")?.map(|ip| Ip::V4(ip.octets()));
        let version = words.named("version")?;
        self.apply_to_each(words, |world, node| {
            let mut join = world.join(&name(node));
            join.ip = ip.unwrap_or(join.ip);
            join.version = version.unwrap_or(join.version);
            world.apply(Command::Join(join))
        })
    }

    /// Applies a command to each node. Consecutive nodes with the same answer are printed in one line.
    fn apply_to_each(
        &mut self,
        words: &Words<'_>,
        mut apply: impl FnMut(&mut World, NodeId) -> Outcome,
    ) -> Result<Vec<String>, String> {
        let mut lines: Vec<(String, Vec<String>)> = Vec::new();
        for node in words.all_nodes() {
            let outcome = apply(&mut self.world, node);
            let text = self.print(&outcome, false).join("; ");
            match lines.last_mut() {
                Some((last, names)) if *last == text => names.push(name(node)),
                _ => lines.push((text, vec![name(node)])),
            }
        }

        let names = |names: Vec<String>| match names.as_slice() {
            [first, .., last] if names.len() > 4 => format!("{first}..{last}"),
            _ => names.join(" "),
        };
        Ok(lines.into_iter().map(|(text, nodes)| format!("{}: {text}", names(nodes))).collect())
    }

    fn parse_round(words: &Words<'_>) -> Result<SimulatedRound, String> {
        let fault = |key: &str| -> Result<Option<FaultKind>, String> {
            Ok(match words.named.get(key).copied() {
                None => None,
                Some("trap") => Some(FaultKind::Trap),
                Some("deadline") => Some(FaultKind::Deadline),
                Some(other) => return Err(format!("there is no fault {other}")),
            })
        };
        let causes: u8 = match words.named.get("suspect") {
            Some(text) => 1 << cause::NAMES.iter().position(|name| name == text).ok_or("there is no such cause")?,
            None => 0,
        };

        Ok(SimulatedRound {
            down: words.nodes("down"),
            unknown: words.nodes("unknown"),
            causes,
            ban_fault: fault("ban")?,
            reward_fault: fault("reward")?,
        })
    }

    fn rounds(&mut self, count: u64, words: &Words<'_>, short: bool) -> Result<Vec<String>, String> {
        let round = Self::parse_round(words)?;
        let mut lines = Vec::new();
        for _ in 0..count {
            let outcome = self.world.settle(&round);
            lines.extend(self.print(&outcome, short));
        }
        Ok(lines)
    }

    /// Applies a settlement with one error, and checks that it changes nothing. The errors are `round`, `again`,
    /// `report-round`, `settings`, `ban`, `reward` and `report`.
    fn stale(&mut self, words: &Words<'_>) -> Result<Vec<String>, String> {
        let mut settle = self.world.settlement(&SimulatedRound::default());
        match words.plain(0)? {
            "round" => (settle.round, settle.report.round) = (settle.round.next(), settle.round.next()),
            "again" => {
                settle.round = self.world.state.rounds.settled;
                settle.report.round = settle.round;
            }
            "report-round" => settle.report.round = settle.round.next(),
            "settings" => settle.settings_version += 1,
            "ban" => settle.ban.policy = Some(Digest::of(b"other")),
            "reward" => settle.reward.policy = None,
            "report" => settle.report.facts.push(0),
            other => return Err(format!("there is no error {other}")),
        }

        let before = self.world.state.clone();
        let outcome = self.world.apply(Command::Settle(Box::new(settle)));
        let mut after = self.world.state.clone();
        after.group.for_test().applied = before.group.applied;
        assert!(before == after, "a refused settlement changes nothing");
        Ok(self.print(&outcome, false))
    }

    fn ask(&mut self, words: &Words<'_>, action: OwnerAction) -> Result<Vec<String>, String> {
        let outcome = self.world.apply(self.world.owner_request(node(words.plain(0)?), action));
        Ok(self.print(&outcome, false))
    }

    fn claim(&mut self, words: &Words<'_>) -> Result<Vec<String>, String> {
        let signer = node(words.plain(0)?);
        let amount = match words.plain(1)? {
            "all" => Amount::All,
            _ => Amount::Exactly(words.number(1)?),
        };
        let sequence = words.named("seq")?.ok_or("seq=.. is missing")?;
        let to = words.named.get("to").map_or(signer, |to| node(to));
        let expires_ms = START_MS + words.named::<u64>("expires")?.unwrap_or(3_600_000);
        let digest = Digest::of(format!("{signer:?} {amount:?} {sequence} {to:?} {expires_ms}").as_bytes());

        let now_ms = self.world.now_ms;
        let claim = Claim { expires_ms, to, digest, key: self.key, ..testing::claim(signer, sequence, amount, now_ms) };
        let outcome = self.world.apply(Command::Claim(claim));
        Ok(self.print(&outcome, false))
    }

    fn transfer(&mut self, words: &Words<'_>) -> Result<Vec<String>, String> {
        let from = node(words.plain(0)?);
        let amount = words.number(1)?;
        let sequence = words.named("seq")?.ok_or("seq=.. is missing")?;
        let to = node(words.named.get("to").ok_or("to=.. is missing")?);
        let expires_ms = START_MS + words.named::<u64>("expires")?.unwrap_or(3_600_000);
        let digest = Digest::of(format!("{from:?} {amount} {sequence} {to:?} {expires_ms}").as_bytes());

        let now_ms = self.world.now_ms;
        let transfer =
            Transfer { expires_ms, digest, key: self.key, ..testing::transfer(from, to, sequence, amount, now_ms) };
        let outcome = self.world.apply(Command::Transfer(transfer));
        Ok(self.print(&outcome, false))
    }

    fn print(&self, outcome: &Outcome, short: bool) -> Vec<String> {
        print::outcome(&self.world, outcome, short)
    }
}

fn changes(words: &Words<'_>) -> Vec<SettingChange> {
    let change = |(key, value): (&&str, &&str)| SettingChange { key: (*key).to_string(), value: (*value).to_string() };
    words.named.iter().map(change).collect()
}
