//! Small policies that need no WebAssembly. A policy is written `name` or `name:NUMBER,..`.

use crate::Standing;
use crate::model::checks::Transport;
use crate::model::policies::interface::{flag, presence};
use crate::model::policies::{
    Call, Description, Evaluation, Fault, FaultKind, Judgement, Members, Policy, Reward, Slot, Tariff,
};
use crate::model::records::Review;

/// A native policy, parsed from its text.
#[derive(Clone, Debug)]
pub struct NativePolicy {
    name: String,
    numbers: Vec<i64>,
    /// A test may replace it. That changes no decision, except through the size of the memory.
    pub description: Description,
}

/// A ban policy's decision about one member: strikes, standing, rounds until its return, and the reason code.
type Ruling = (u16, Standing, i64, u16);

impl NativePolicy {
    /// Two ban policies with the same schema take over each other's memory: `strikes` and `lenient`, and `keeps` and
    /// `clears`. Of the reward policies, `count` and `tally` have memory. `count2` and `strikes2` are second versions,
    /// which extend the layout of the first. `strikes3` and the later versions of `credit` add to an earlier layout.
    pub fn parse(text: &str) -> Self {
        let (name, numbers) = text.split_once(':').unwrap_or((text, ""));
        let numbers = numbers.split(',').filter(|n| !n.is_empty()).map(|n| n.parse().unwrap()).collect();
        let (memory_bytes, schema, reasons) = match name {
            "strikes" | "lenient" => (1, "misses", vec!["missed", "too many misses", "not observed"]),
            "streak" | "careful-streak" => (4, "downs", vec!["missed"]),
            "tyrant" => (2, "tyrant", vec!["because"]),
            "creep" => (1, "creep", vec!["its turn came"]),
            "keeps" | "clears" => (1, "all misses", vec!["too many misses"]),
            "row" => (0, "", vec!["too many misses in a row"]),
            "sign" => (0, "", vec!["too long", "not polite"]),
            "quota" => (0, "", vec!["too many records"]),
            "check" => (0, "", vec!["answered {number}"]),
            "count" => (4, "count", vec!["counted"]),
            "count2" => (6, "count2 extends count", vec!["counted"]),
            "tally" => (1, "tally", vec!["counted"]),
            "credit" => (1, "credit", vec!["saved up"]),
            "credit2" => (2, "credit2 adds to credit", vec!["saved up"]),
            "credit-copy" => (1, "copy extends credit", vec!["saved up"]),
            "credit2b" => (3, "credit2b adds to credit", vec!["saved up"]),
            "credit3" => (4, "credit3 adds to credit2", vec!["saved up"]),
            "strikes3" => (2, "misses3 adds to misses", vec!["missed", "too many misses", "not observed"]),
            "strikes2" => (3, "misses2 extends misses", vec!["missed", "too many misses", "not observed"]),
            _ => (0, "", vec!["paid"]),
        };

        let description = Description {
            name: name.into(),
            version: "1".into(),
            memory_bytes,
            memory_schema: schema.into(),
            reasons: reasons.into_iter().map(String::from).collect(),
            extra: Vec::new(),
            transport: (name == "check").then_some(Transport::Http),
            reads_authors: name == "quota",
            answers_wasi: false,
            answers_clock: false,
            answers_seed: false,
        };
        Self { name: name.into(), numbers, description }
    }

    pub fn slot(&self) -> Slot {
        match self.name.as_str() {
            "strikes" | "streak" | "careful-streak" | "tyrant" | "lenient" | "creep" | "broken-ban" | "odd-ban"
            | "keeps" | "clears" | "row" | "score" | "strikes2" | "strikes3" => Slot::Ban,
            "sign" | "sign-all" | "quota" => Slot::Signing,
            "check" => Slot::Check,
            _ => Slot::Reward,
        }
    }

    fn number(&self, at: usize, default: i64) -> i64 {
        self.numbers.get(at).copied().unwrap_or(default)
    }

    /// Judges the member at a position; `None` if the policy traps.
    fn judge_member(&self, members: &Members, at: usize, memory: &mut [u8]) -> Option<Ruling> {
        let seen = members.presence[at];
        let strikes = members.strikes[at];
        let is_down = seen == presence::DOWN;

        Some(match self.name.as_str() {
            // `strikes:WARN,SUSPEND,BAN,ROUNDS` adds a strike for each miss, and removes one for each round up.
            "strikes" | "strikes2" | "strikes3" => {
                let strikes = strikes.saturating_add(is_down.into()).saturating_sub((seen == presence::UP).into());
                if let Some(misses) = memory.first_mut() {
                    *misses = misses.saturating_add(is_down.into());
                }
                let reason = if seen == presence::UNKNOWN { 3 } else { 1 };
                match self.standing_for(strikes) {
                    Standing::Banned => (0, Standing::Banned, self.number(3, 5), 2),
                    Standing::Suspended => (strikes, Standing::Suspended, 1, reason),
                    Standing::Warned => (strikes, Standing::Warned, 0, reason),
                    Standing::Good | Standing::Probation => (strikes, Standing::Good, 0, 0),
                }
            }
            "streak" | "careful-streak" => self.judge_streak(members, at, memory),
            // `keeps:N,ROUNDS` bans for N misses in total. `clears` also clears its memory of the member then.
            "keeps" | "clears" => {
                let misses = memory.first_mut().map_or(0, |misses| {
                    *misses += u8::from(is_down);
                    *misses
                });
                if i64::from(misses) < self.number(0, 3) {
                    return Some((misses.into(), Standing::Good, 0, 0));
                }
                if self.name == "clears" {
                    memory.fill(0);
                }
                (misses.into(), Standing::Banned, self.number(1, 2), 1)
            }
            // `row:N,ROUNDS` bans for N misses in a row, without a warning.
            "row" => match seen {
                presence::UP => (0, Standing::Good, 0, 0),
                presence::DOWN if i64::from(strikes) + 1 < self.number(0, 3) => (strikes + 1, Standing::Good, 0, 0),
                presence::DOWN => (strikes + 1, Standing::Banned, self.number(1, 5), 1),
                _ => (strikes, Standing::from_policy(members.standing[at]).unwrap_or(Standing::Probation), 0, 0),
            },
            // `creep:N` suspends one more member every N rounds.
            "creep" => {
                let rounds = memory.first_mut().map_or(0, |rounds| {
                    *rounds = rounds.saturating_add(1);
                    usize::from(*rounds)
                });
                let is_suspended = rounds / self.number(0, 1).max(1) as usize > at;
                if is_suspended { (1, Standing::Suspended, 0, 1) } else { (0, Standing::Good, 0, 0) }
            }
            // `tyrant:ROUNDS` bans everybody.
            "tyrant" => {
                memory.fill(7);
                (9, Standing::Banned, self.number(0, 5), 1)
            }
            "lenient" => (0, Standing::Good, 0, 0),
            // Shows a score as strikes.
            "score" => (if seen == presence::UP { 100 } else { 99 }, Standing::Good, 0, 0),
            // Answers with a code that only the host may give.
            "odd-ban" => (0, Standing::Probation, 0, 0),
            _ => return None,
        })
    }

    /// `streak:WARN,SUSPEND,BAN,ROUNDS` adds a strike for each miss outside of maintenance, and removes all strikes for
    /// a round up. Its memory counts all those misses.
    ///
    /// After a guardrail has deferred a ban, the member has enough strikes for one. `streak` asks for it again in any
    /// round. `careful-streak` changes a standing only in a round that counts for or against the member.
    fn judge_streak(&self, members: &Members, at: usize, memory: &mut [u8]) -> Ruling {
        let is_up = members.presence[at] == presence::UP;
        let is_miss = members.presence[at] == presence::DOWN && members.flags[at] & flag::MAINTENANCE == 0;
        if let Some(misses) = memory.first_chunk_mut() {
            *misses = (u32::from_le_bytes(*misses) + u32::from(is_miss)).to_le_bytes();
        }

        let strikes = if is_up { 0 } else { members.strikes[at].saturating_add(is_miss.into()) };
        let standing = if self.name == "careful-streak" && !is_up && !is_miss {
            // A policy must not return probation. If it returns good, the kernel decides when probation ends.
            Standing::from_policy(members.standing[at]).unwrap_or(Standing::Good)
        } else {
            self.standing_for(strikes)
        };
        (strikes, standing, if standing == Standing::Banned { self.number(3, 5) } else { 0 }, (strikes > 0).into())
    }

    /// The standing by the first three numbers, which are the strikes for a warning, a suspension and a ban.
    fn standing_for(&self, strikes: u16) -> Standing {
        match i64::from(strikes) {
            n if n >= self.number(2, 4) => Standing::Banned,
            n if n >= self.number(1, 2) => Standing::Suspended,
            n if n >= self.number(0, 1) => Standing::Warned,
            _ => Standing::Good,
        }
    }
}

impl Policy for NativePolicy {
    fn description(&self) -> &Description {
        &self.description
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        let mut judgement = Judgement { memory: call.memory.to_vec(), ..Judgement::default() };
        for at in 0..call.members.len() {
            let memory = memory_of(&mut judgement.memory, call.members, at);
            let Some((strikes, standing, until, reason)) = self.judge_member(call.members, at, memory) else {
                return Evaluation::native(Err(Fault::new(FaultKind::Trap, "index out of bounds")));
            };
            judgement.strikes.push(strikes);
            judgement.standing.push(standing.code());
            judgement.until.push(until as u32);
            judgement.reasons.push(reason);
        }
        Evaluation::native(Ok(judgement))
    }

    /// `quota:N` signs N records of each author in a day.
    fn review(&self, review: &Review<'_>) -> Evaluation<Vec<u16>> {
        let counts = review.records.iter().map(|record| record.facts.unwrap().today.records);
        Evaluation::native(Ok(counts.map(|count| u16::from(count >= self.number(0, 2) as u64)).collect()))
    }

    /// `flat:POINTS,REASON` pays members that are up, and `all:POINTS` pays everybody. `tariff:BP,MIN` is `flat` with
    /// another tariff, `count` is `flat` and counts the rounds that it paid, and `broken` traps.
    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        let mut reward = Reward { memory: call.memory.to_vec(), ..Reward::default() };
        let reason = if self.name == "flat" { self.number(1, 1) as u16 } else { 1 };
        for (at, seen) in call.members.presence.iter().enumerate() {
            let is_up = *seen == presence::UP;
            reward.points.push(match self.name.as_str() {
                "flat" => self.number(0, 10) * i64::from(is_up),
                "all" => self.number(0, 10),
                "tariff" => 10 * i64::from(is_up),
                "count" | "count2" | "tally" => {
                    if let Some(paid) = memory_of(&mut reward.memory, call.members, at).first_mut() {
                        *paid = paid.wrapping_add(is_up.into());
                    }
                    10 * i64::from(is_up)
                }
                "credit" | "credit2" | "credit2b" | "credit3" | "credit-copy" => {
                    let is_pay_day = call.round.number.is_multiple_of(self.number(0, 10) as u64);
                    save_up(memory_of(&mut reward.memory, call.members, at), is_up, is_pay_day)
                }
                _ => return Evaluation::native(Err(Fault::new(FaultKind::Trap, "divide by zero"))),
            });
            reward.reasons.push(if is_up { reason } else { 0 });
        }

        if self.name == "tariff" {
            let bp = self.number(0, 1_000) as u32;
            let min = self.number(1, 1) as u32;
            reward.tariff = Tariff { overclaim_bp: bp, overclaim_min: min, ..Tariff::default() };
        }
        Evaluation::native(Ok(reward))
    }
}

/// `credit:ROUNDS` owes a point for each answer, and pays once in that many rounds. Its first byte is the credit. The later
/// versions also count the answers in their last byte. Returns the pay.
fn save_up(memory: &mut [u8], is_up: bool, is_pay_day: bool) -> i64 {
    memory[0] += u8::from(is_up);
    if let [_, .., answers] = memory {
        *answers = answers.saturating_add(is_up.into());
    }
    if is_pay_day { core::mem::take(&mut memory[0]).into() } else { 0 }
}

/// The part of a policy's memory that belongs to the member at a position.
fn memory_of<'a>(memory: &'a mut [u8], members: &Members, at: usize) -> &'a mut [u8] {
    let bytes = memory.len() / members.len();
    &mut memory[at * bytes..(at + 1) * bytes]
}
