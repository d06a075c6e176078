//! Runs a policy natively, without WebAssembly and host, within microseconds.
//!
//! [`Cluster`] runs rounds. It passes standing, strikes and memory from round to round like the host, but without the
//! host's guardrails. [`Batch`] runs a signing policy, and [`Trial`] a check.
//!
//! ```
//! # use pingward_sdk::{About, BanPolicy, Config, Judgement, Members, Memory, Policy, Round, Verdict};
//! # struct Rule;
//! # impl Policy for Rule {
//! #     fn configure(_: &mut Config) -> Result<Self, String> { Ok(Self) }
//! #     fn about(&self) -> About { About::new("rule", "1") }
//! # }
//! # impl BanPolicy for Rule {
//! #     fn judge(&self, _: &Round, members: &Members<'_>, _: &mut Memory) -> Result<Judgement, String> {
//! #         Ok(Judgement::each(members, |row| Verdict::stay(&row)))
//! #     }
//! # }
//! use pingward_sdk::{Standing, testing::Cluster};
//! let mut cluster = Cluster::new(2);
//! cluster.judge::<Rule>("{}", "+-").unwrap(); // the first answers, the second does not
//! assert_eq!(cluster.standing(1), Standing::Good);
//! ```

use std::cell::RefCell;

use crate::authors::{AuthorFacts, AuthorPolicy};
#[cfg(not(target_arch = "wasm32"))]
pub use crate::check::trial::Trial;
use crate::{
    BanPolicy, Policy, Presence, Reason, Records, RewardPolicy, SigningPolicy, Standing, export, extra, flag, types,
};

thread_local! {
    pub(crate) static LOGGED: RefCell<Vec<(u8, String)>> = const { RefCell::new(Vec::new()) };
}

/// Returns and clears the lines that policies logged on this thread: level and text.
#[must_use]
pub fn logged() -> Vec<(u8, String)> {
    LOGGED.take()
}

/// Calls `describe` of a policy with a config.
///
/// # Errors
/// The policy rejects the config.
pub fn describe<P: Policy>(config: &str) -> Result<types::Description, String> {
    export::describe::<P>(config)
}

/// A simulated cluster. Its columns may be changed between rounds.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The next round.
    pub round: types::Round,
    /// The columns of the next round.
    pub members: types::Members,
    /// The policy's memory; empty before the first round.
    pub memory: Vec<u8>,
    /// Reasons of the last round.
    pub reasons: Vec<Reason>,
    /// Rounds until the earliest return, as the policy last returned them.
    pub until: Vec<u32>,
}

impl Cluster {
    /// Creates a cluster with `population` new members in good standing.
    #[must_use]
    pub fn new(population: u32) -> Self {
        let n = population as usize;
        Self {
            round: types::Round {
                number: 1,
                now_ms: 1_767_225_600_000,
                elapsed_ms: 10_000,
                interval_ms: 10_000,
                population,
                suspect: false,
                seed: vec![7; 32],
            },
            members: types::Members {
                presence: vec![Presence::Up.code(); n],
                facts: vec![0; n],
                rtt_us: vec![0; n],
                observers: vec![0; n],
                age: vec![0; n],
                standing: vec![0; n],
                strikes: vec![0; n],
                earned: vec![0; n],
                data: vec![0; n],
                class: vec![0; n],
                group: vec![0; n],
                flags: vec![0; n],
                extra: Vec::new(),
            },
            memory: Vec::new(),
            reasons: vec![Reason::NONE; n],
            until: vec![0; n],
        }
    }

    /// A member's standing.
    ///
    /// # Panics
    /// There is no member with this index.
    #[must_use]
    #[allow(clippy::indexing_slicing, reason = "a test names members that exist")]
    pub fn standing(&self, member: usize) -> Standing {
        Standing::from_code(self.members.standing[member])
    }

    /// Runs a round. Each letter is a member: `+` up, `-` down, `?` unknown, `m` down during declared maintenance.
    /// A member on probation (after [`Cluster::end_ban`]) stays there unless the policy suspends or bans it.
    ///
    /// # Errors
    /// The policy's error.
    pub fn judge<P: BanPolicy>(&mut self, config: &str, seen: &str) -> Result<(), String> {
        self.observe::<P>(config, seen)?;
        let judged = export::judge::<P>(config, &self.round, &self.inputs::<P>(config)?, self.memory.clone())?;

        for (now, wanted) in self.members.standing.iter_mut().zip(judged.standing) {
            let stays = *now == Standing::Probation.code() && wanted <= Standing::Warned.code();
            *now = if stays { *now } else { wanted };
        }

        self.members.strikes = judged.strikes;
        self.memory = judged.memory;
        self.reasons = judged.reasons.into_iter().map(Reason::from_code).collect();
        self.until = judged.until;

        self.next_round();
        Ok(())
    }

    /// Runs a round of a reward policy and returns each member's points. Letters as in [`Cluster::judge`].
    ///
    /// # Errors
    /// The policy's error.
    pub fn settle<P: RewardPolicy>(&mut self, config: &str, seen: &str) -> Result<Vec<i64>, String> {
        self.observe::<P>(config, seen)?;
        let settled = export::settle::<P>(config, &self.round, &self.inputs::<P>(config)?, self.memory.clone())?;

        for (earned, points) in self.members.earned.iter_mut().zip(&settled.points) {
            *earned = earned.saturating_add_signed(*points);
        }

        self.memory = settled.memory;
        self.reasons = settled.reasons.into_iter().map(Reason::from_code).collect();

        self.next_round();
        Ok(settled.points)
    }

    /// Sets an [`extra`] column for the next rounds. Until then, the response times are the round trips, and the other
    /// columns of that module are 0.
    #[inline]
    pub fn set_column(&mut self, name: &str, values: &[i64]) {
        self.members.extra.retain(|column| column.name != name);
        self.members.extra.push(types::Column { name: name.into(), values: values.into() });
    }

    /// Lets a member return from a ban as the host does: on probation, without strikes, and with cleared memory.
    ///
    /// Call it after the round that banned the member. The columns [`extra::LAST_BAN_MS`] and [`extra::LAST_BAN_END_MS`]
    /// then describe that ban. For any other member, it acts like the end of an operator's ban, which sets no column.
    ///
    /// # Panics
    /// There is no member with this index.
    #[inline]
    #[allow(clippy::indexing_slicing, reason = "a test names members that exist")]
    pub fn end_ban(&mut self, member: usize) {
        if self.standing(member) == Standing::Banned {
            let length_ms = u64::from(self.until[member].max(1)).saturating_mul(self.round.interval_ms);
            for (name, ms) in [(extra::LAST_BAN_MS, length_ms), (extra::LAST_BAN_END_MS, self.round.now_ms)] {
                let column = self.members.extra.iter().find(|column| column.name == name);
                let mut values = column.map_or_else(|| vec![0; self.until.len()], |column| column.values.clone());
                values[member] = i64::try_from(ms).unwrap_or(i64::MAX);
                self.set_column(name, &values);
            }
        }

        self.members.standing[member] = Standing::Probation.code();
        self.members.strikes[member] = 0;
        self.until[member] = 0;
        let bytes = self.memory.len() / self.until.len();
        self.memory[member * bytes..(member + 1) * bytes].fill(0);
    }

    fn inputs<P: Policy>(&self, config: &str) -> Result<types::Members, String> {
        let mut members = self.members.clone();
        for name in describe::<P>(config)?.extra {
            let has_default = name.starts_with("member.") || name.starts_with("label.");
            if has_default && members.extra.iter().all(|column| column.name != name) {
                let value = |rtt_us: &u32| if name == extra::RESPONSE_US { i64::from(*rtt_us) } else { 0 };
                members.extra.push(types::Column { values: members.rtt_us.iter().map(value).collect(), name });
            }
        }

        Ok(members)
    }

    fn observe<P: Policy>(&mut self, config: &str, seen: &str) -> Result<(), String> {
        let population = self.round.population as usize;
        if seen.chars().count() != population {
            return Err(format!("`{seen}` does not have a letter for each of {population} members"));
        }

        let columns = self.members.presence.iter_mut().zip(&mut self.members.flags);
        for ((presence, flags), letter) in columns.zip(seen.chars()) {
            *flags &= !flag::MAINTENANCE;
            *presence = match letter {
                '+' => Presence::Up,
                '-' => Presence::Down,
                '?' => Presence::Unknown,
                'm' => {
                    *flags |= flag::MAINTENANCE;
                    Presence::Down
                }
                other => return Err(format!("`{other}` is none of + - ? m")),
            }
            .code();
        }

        let bytes = export::configured::<P>(config)?.about().memory_bytes() as usize;
        if self.memory.is_empty() {
            self.memory = vec![0; population * bytes];
        }
        Ok(())
    }

    fn next_round(&mut self) {
        self.round.number += 1;
        self.round.now_ms += self.round.interval_ms;
        for age in &mut self.members.age {
            *age += 1;
        }
    }
}

/// A batch of records. All fields may be changed before the review.
///
/// ```
/// # use pingward_sdk::{About, Config, Context, Policy, Records, Review, SigningPolicy, reasons};
/// # struct Rule;
/// # reasons! { enum Why of rule: &Rule { Empty: "the body is empty" } }
/// # impl Policy for Rule {
/// #     fn configure(_: &mut Config) -> Result<Self, String> { Ok(Self) }
/// #     fn about(&self) -> About { About::new("rule", "1").reasons(Why::texts(self)) }
/// # }
/// # impl SigningPolicy for Rule {
/// #     fn review(&self, _: &Context, records: &Records<'_>) -> Result<Review, String> {
/// #         Ok(Review::each(records, |record| if record.body.is_empty() { Err(Why::Empty) } else { Ok(()) }))
/// #     }
/// # }
/// use pingward_sdk::testing::Batch;
/// let reviewed = Batch::of(["hello", ""]).review::<Rule>("{}").unwrap();
/// assert_eq!(reviewed, ["", "the body is empty"]); // the first is signed
/// ```
#[derive(Clone, Debug)]
pub struct Batch {
    /// Properties of the batch.
    pub context: types::Context,
    /// The records.
    pub records: Vec<types::Record>,
}

impl Batch {
    /// Creates records with these bodies and the same author.
    #[must_use]
    pub fn of<B: AsRef<[u8]>>(bodies: impl IntoIterator<Item = B>) -> Self {
        let context = types::Context { batch: 1, round: 1, ordered_ms: 1_767_225_600_000, set_size: 4 };

        let record = |(sequence, body): (u64, B)| {
            let mut digest = vec![0; 24];
            digest.extend(sequence.to_be_bytes());
            types::Record {
                sequence,
                author: vec![1; 32],
                digest,
                expires_ms: context.ordered_ms + 60_000,
                body: body.as_ref().to_vec(),
            }
        };

        Self { context, records: (1..).zip(bodies).map(record).collect() }
    }

    /// Reviews the batch. Returns for each record the reason for its refusal, or an empty text if it is signed.
    ///
    /// # Errors
    /// The policy's error, or a code without a text.
    pub fn review<P: SigningPolicy>(&self, config: &str) -> Result<Vec<String>, String> {
        reason_texts::<P>(config, export::review::<P>(config, &self.records, &self.context)?)
    }

    /// Like [`Batch::review`], for a policy that knows authors. `author` has the facts of the first record, and its counts
    /// rise with each further one.
    ///
    /// # Errors
    /// The policy's error, or a code without a text.
    pub fn review_by<P: AuthorPolicy>(&self, config: &str, mut author: AuthorFacts) -> Result<Vec<String>, String> {
        let mut authors = Vec::new();
        for record in &self.records {
            authors.push(author);
            author.records_today = author.records_today.saturating_add(1);
            author.bytes_today = author.bytes_today.saturating_add(record.body.len() as u64);
        }

        let review = export::configured::<P>(config)?.review(&self.context, &Records::new(&self.records)?, &authors)?;
        reason_texts::<P>(config, review.into_wit())
    }
}

fn reason_texts<P: Policy>(config: &str, codes: Vec<u16>) -> Result<Vec<String>, String> {
    let reasons = describe::<P>(config)?.reasons;
    let text = |code: u16| match usize::from(code).checked_sub(1) {
        None => Ok(String::new()),
        Some(at) => reasons.get(at).cloned().ok_or_else(|| format!("code {code}: there are {} texts", reasons.len())),
    };

    codes.into_iter().map(text).collect()
}
