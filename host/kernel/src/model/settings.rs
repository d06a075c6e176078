//! Cluster settings. `State` contains one set for the whole cluster, with a version. The config file of the first super
//! sets the initial values, and commands change them. See `protocol.md#settings`.
//!
//! Each key is one row of the table below. Only `accept_versions` and `readings.names` are not in the table, because their
//! values are texts.

use core::fmt;

use minicbor::{Decode, Encode};

use super::checks::CheckMode;
use super::checks::exchange::CLIENT_TIMEOUT_MS;
use super::members::{AdmissionMode, ReadingNames, readings};
use super::points::address::ADDRESS_FORMS;
use super::policies::{FaultKind, LimitSettings};
use crate::base::limits::{OPEN_BATCHES, REASON_BYTES};
use crate::{Feature, VersionRange};

pub mod config_file;
mod encoding;
pub mod page;
mod periods;

/// One key of the settings, as the config file, `cluster set` and the docs describe it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettingKey {
    /// `section.name`, as in the config file.
    pub name: &'static str,
    /// Position in the stored form.
    position: u64,
    feature: Feature,
    purpose: Option<Purpose>,
    /// Smallest value; booleans are 0 and 1. If the default is 0, the value 0 is valid as well.
    pub min: u64,
    /// Largest value.
    pub max: u64,
    /// Value of a new cluster with rounds of the default length.
    pub default: u64,
    /// Whether the value is written `true` or `false`.
    pub is_bool: bool,
    /// The names of the values 0, 1 and so on, if the value is written as a word.
    pub words: &'static [&'static str],
    /// Description in one line.
    pub doc: &'static str,
}

/// A purpose that several keys share, and for which the kernel treats them alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A number of rounds that stands for a time. Its default shrinks when rounds are long.
    Period,
    /// A time to answer, which may be at most half the interval.
    Timeout,
    /// Keeps data private. A restore applies its later value again, because that cannot wait for an admin. A cluster that
    /// has stored no value for it keeps nothing private, whatever the default is.
    Privacy,
    /// Limits a policy, which has this fault if it exceeds the limit.
    Limit(FaultKind),
}

impl SettingKey {
    /// The feature that introduced the key. Supers of earlier releases refuse to change it.
    pub const fn feature(&self) -> Feature {
        self.feature
    }

    /// The value of a cluster that has stored none. It must never change, or an upgrade would change that cluster.
    const fn unstored(&self) -> u64 {
        unstored(self.purpose, self.default)
    }

    /// A value as people write it.
    pub fn text(&self, value: u64) -> String {
        match usize::try_from(value).ok().and_then(|at| self.words.get(at)) {
            Some(word) => (*word).into(),
            None if self.is_bool => (value == 1).to_string(),
            None => value.to_string(),
        }
    }

    fn parse(&self, text: &str) -> Result<u64, SettingError> {
        let expected = |expected: String| SettingError::Type { expected };
        match (self.words, self.is_bool, text) {
            ([first @ .., last], ..) => {
                let number = (0..).zip(self.words).find_map(|(number, word)| (*word == text).then_some(number));
                number.ok_or_else(|| expected(format!("{} or {last}", first.join(", "))))
            }
            ([], true, "true") => Ok(1),
            ([], true, "false") => Ok(0),
            ([], true, _) => Err(expected("true or false".into())),
            ([], false, _) => text.replace('_', "").parse().map_err(|_| expected("a whole number".into())),
        }
    }
}

const fn unstored(purpose: Option<Purpose>, default: u64) -> u64 {
    if matches!(purpose, Some(Purpose::Privacy)) { 0 } else { default }
}

macro_rules! settings {
    ($(
        $n:literal $field:ident: $name:literal, $feature:ident, $kind:ident $(as $purpose:ident $(($fault:ident))?)?,
        $min:expr, $max:expr, $default:expr, $doc:literal;
    )*) => {
        /// All settings. Numbers are stored as u64 whatever their unit; `section.name` and bounds are in
        /// [`Settings::KEYS`].
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct Settings {
            $(#[doc = $doc] pub $field: u64,)*
            /// Protocol versions that are accepted: `accept_versions` of `[cluster]`.
            pub accept_versions: VersionRange,
            /// `readings.names`. [`State::reading_names`](crate::State::reading_names) has those that apply.
            pub reading_names: ReadingNames,
        }

        impl Settings {
            /// Every numeric and boolean key.
            pub const KEYS: &'static [SettingKey] = &[
                $(SettingKey {
                    name: $name,
                    position: $n,
                    feature: Feature::$feature,
                    purpose: settings!(@purpose $(Purpose::$purpose $((FaultKind::$fault))?)?),
                    min: $min,
                    max: $max,
                    default: $default,
                    is_bool: settings!(@bool $kind),
                    words: settings!(@words $kind),
                    doc: $doc,
                },)*
            ];

            /// The defaults, for rounds of the default length.
            pub fn of_new_cluster() -> Self {
                Self { $($field: $default,)* accept_versions: default_versions(), reading_names: ReadingNames::default() }
            }

            /// The value of a key; `None` if the key is unknown.
            pub fn number(&self, name: &str) -> Option<u64> {
                match name { $($name => Some(self.$field),)* _ => None }
            }

            /// Sets keys to their default if they are missing in a row of an earlier release.
            pub(crate) fn complete(&mut self) {
                for key in Self::KEYS {
                    if let Some(value) = self.number_mut(key.name).filter(|value| **value < key.min) {
                        *value = key.default;
                    }
                }
            }

            fn number_mut(&mut self, name: &str) -> Option<&mut u64> {
                match name { $($name => Some(&mut self.$field),)* _ => None }
            }
        }

        /// The settings of a cluster that has stored no values, and of simulations: an open network. A new cluster has
        /// those of [`Settings::of_new_cluster`].
        impl Default for Settings {
            fn default() -> Self {
                Self {
                    $($field: unstored(settings!(@purpose $(Purpose::$purpose $((FaultKind::$fault))?)?), $default),)*
                    accept_versions: default_versions(),
                    reading_names: ReadingNames::default(),
                }
            }
        }
    };
    (@purpose) => { None };
    (@purpose $purpose:expr) => { Some($purpose) };
    (@bool switch) => { true };
    (@bool $other:ident) => { false };
    (@words check_mode) => { &CheckMode::NAMES };
    (@words address_form) => { &ADDRESS_FORMS };
    (@words admission) => { &AdmissionMode::NAMES };
    (@words $other:ident) => { &[] };
}

// A row has the position in the stored form, the field, the name, the feature, the kind with an optional `Purpose`, the
// minimum, the maximum, the default, and the meaning with its unit. A new key needs a feature that no release has.
settings! {
    0 interval_ms: "round.interval_ms", Original, number, 500, 3_600_000, 10_000, "length of a round, ms";
    1 ping_timeout_ms: "round.ping_timeout_ms", Original, number as Timeout, 50, 1_800_000, 0, "time a follower has to answer, ms; 0 = a quarter of the interval, at most 2,000; at most half the interval";
    2 second_ping_bp: "round.second_ping_bp", Original, number, 0, 10_000, 1_000, "share of members that get a second ping in a round, basis points";
    3 grace_rounds: "round.grace_rounds", Original, number, 1, 60, 3, "rounds after a start or failure of a super in which absence does not count";
    4 observers: "round.observers", Original, number, 1, 8, 2, "supers that a follower connects to";
    5 require_declared_port: "round.require_declared_port", Original, switch, 0, 1, 1, "a follower must connect from the port that it declares";
    6 suspect_share_bp: "round.suspect_share_bp", Original, number, 500, 10_000, 3_000, "a round is suspect if this share of the members that were up is missing, basis points";
    7 suspect_min: "round.suspect_min", Original, number, 1, 1_000_000, 5, "`suspect_share_bp` applies only if at least this many members are missing; a loss of more than two thirds of several members always counts";
    8 disagree_share_bp: "guard.disagree_share_bp", Original, number, 500, 10_000, 2_000, "a round is suspect if supers disagree about this share of the members that two of them pinged, basis points";
    9 disagree_min: "guard.disagree_min", Original, number, 1, 1_000_000, 5, "`disagree_share_bp` applies only if supers disagree about at least this many members";
    10 suspect_rounds: "guard.suspect_rounds", Original, number, 1, 1_000, 3, "suspect rounds in a row before an event asks the operator to confirm the loss";
    11 members: "guardrails.members", Original, number, 1, 1_000_000, 20_000, "most members in the queue";
    12 rows_factor: "guardrails.rows_factor", Original, number, 1, 100, 10, "most known members, as a multiple of `members` and `group_members`";
    13 joins_round: "guardrails.joins_round", Original, number, 1, 1_000_000, 500, "new members per round";
    14 joins_group_round: "guardrails.joins_group_round", Original, number, 1, 1_000_000, 10, "new members per round from one network (/24, /64 or /48)";
    15 group_members: "guardrails.group_members", Original, number, 1, 1_000_000, 100, "most members of one network (/24, /64 or /48), without departed ones";
    16 probation_rounds: "guardrails.probation_rounds", Original, number as Period, 0, 10_000, 10, "trusted rounds of probation after a ban; the default lasts at most 6 hours";
    17 ban_rounds_max: "guardrails.ban_rounds_max", Original, number, 1, 100_000_000, 0, "longest ban, rounds; 0 = 30 days of rounds";
    18 forget_days: "guardrails.forget_days", Original, number, 1, 3_650, 30, "days after which a member that left is removed; its earned points go to its wallet, unless they wait for a payout";
    19 bans_round_bp: "guardrails.bans_round_bp", Original, number, 0, 10_000, 500, "new bans per round, basis points of the queue";
    20 bans_round_min: "guardrails.bans_round_min", Original, number, 0, 1_000_000, 3, "new bans per round that are always allowed";
    21 moves_bp: "guardrails.moves_bp", Original, number, 100, 10_000, 2_000, "members that may be suspended or banned within `moves_rounds`, basis points of the queue";
    22 moves_min: "guardrails.moves_min", Original, number, 1, 1_000_000, 5, "members that may always be suspended or banned within `moves_rounds`";
    23 moves_rounds: "guardrails.moves_rounds", Original, number as Period, 1, 1_000_000, 360, "period for `moves_bp` and `moves_min`, rounds; the default lasts at most 6 hours";
    24 points_member: "guardrails.points_member", Original, number as Limit(Points), 0, 1_000_000_000, 1_000, "most points issued per round, per member, including absent ones";
    25 wallet_fee: "guardrails.wallet_fee", Original, number, 0, 1_000, 1, "fee for the first credit to a new wallet, points";
    26 tariff_max: "guardrails.tariff_max", Original, number, 0, 1_000, 1_000, "upper limit for the minimum penalty and for record fees, points";
    27 fuel_base: "policy_limits.fuel_base", Original, number as Limit(Fuel), 1_000_000, 1_000_000_000_000, 200_000_000, "fuel of one evaluation";
    28 fuel_member: "policy_limits.fuel_member", Original, number as Limit(Fuel), 0, 10_000_000, 20_000, "additional fuel per member";
    29 memory_base_bytes: "policy_limits.memory_base_bytes", Original, number as Limit(Memory), 1_048_576, 4_294_967_296, 67_108_864, "guest memory of one evaluation, bytes";
    30 memory_member_bytes: "policy_limits.memory_member_bytes", Original, number as Limit(Memory), 0, 1_048_576, 512, "additional guest memory per member (plus three times its memory-bytes)";
    31 output_base_bytes: "policy_limits.output_base_bytes", Original, number as Limit(Output), 65_536, 1_073_741_824, 1_048_576, "output of a component beyond the size of its columns, bytes";
    32 deadline_ms: "policy_limits.deadline_ms", Original, number as Limit(Deadline), 1, 1_800_000, 1_000, "time limit of one evaluation, ms; at most half the interval. A signing policy has only the limit of fuel";
    33 log_bytes: "policy_limits.log_bytes", Original, number as Limit(Log), 0, 1_048_576, 65_536, "text that a policy may log per round, bytes";
    34 state_bytes: "policy_limits.state_bytes", Original, number, 0, 4_096, 256, "largest memory-bytes of a policy";
    35 delta_base_bytes: "policy_limits.delta_base_bytes", Original, number as Limit(Delta), 65_536, 16_777_216, 262_144, "encoded change of memory per round, bytes";
    36 delta_member_bytes: "policy_limits.delta_member_bytes", Original, number as Limit(Delta), 0, 4_096, 32, "additional encoded change of memory per member, bytes";
    37 return_faults: "policy_limits.return_faults", Original, number, 1, 10, 3, "deterministic faults within 10 rounds that end a dry run, shadow or backtest of a policy";
    38 notice_rounds: "guardrails.notice_rounds", Original, number, 0, 1_000_000, 0, "rounds of notice before a policy becomes active or fewer versions are accepted; at least 2";
    39 notice_always: "guardrails.notice_always", Original, switch, 0, 1, 0, "emergency activations need the notice too";
    40 batch_bytes: "records.batch_bytes", Original, number, 131_072, 8_388_608, 1_048_576, "bytes of records in a batch";
    41 batch_records: "records.batch_records", Original, number, 1, 512, 512, "records in a batch";
    42 batch_ms: "records.batch_ms", Original, number, 0, 1_000, 5, "time that a batch waits for more records while others are in flight, ms";
    43 pending_bytes: "records.pending_bytes", Original, number, 1_048_576, 4_294_967_296, 67_108_864, "most bytes of records that are ordered and not sealed";
    44 pending_batches: "records.pending_batches", Original, number, 1, 65_536, 1_024, "most batches that are ordered and not sealed";
    45 handed_out: "records.handed_out", Original, number, 1, OPEN_BATCHES as u64, 8, "batches that validators work on at a time";
    46 digests: "records.digests", Original, number, 1, 100_000_000, 4_000_000, "most digests of unexpired records";
    47 certificates: "records.certificates", Original, number, 1, 1_000_000, 256, "latest batches whose certificates supers store after the records have expired";
    48 turn_ms: "records.turn_ms", Original, number, 50, 600_000, 2_000, "time that a validator has to collect signatures before the next one takes over, ms";
    49 stuck_turns: "records.stuck_turns", Original, number, 1, 1_000, 3, "turns of the whole set without a quorum before a batch is reported as stuck";
    50 quorum: "records.quorum", Original, number, 0, 64, 0, "signatures that seal a batch: more than two thirds of the validators; 0 = the minimum";
    51 statement_rounds: "statements.rounds", Statements, number as Period, 0, 1_000_000, 360, "rounds between two statements of all balances and standings, which the validators sign; 0 = none; the default lasts at most 6 hours";
    52 prior_failures_milli: "forecast.prior_failures_milli", Reliability, number, 1, 1_000_000, 175, "failures that each node is assumed to start with, thousandths";
    53 prior_hours_milli: "forecast.prior_hours_milli", Reliability, number, 1, 1_000_000, 750, "hours up that each node is assumed to start with, thousandths";
    54 maintenance_minutes: "guardrails.maintenance_minutes", OwnerRequests, number, 0, 10_080, 480, "maintenance that an owner may declare for a member in any 30 days, minutes; 0 = none";
    55 checks_mode: "checks.mode", Checks, check_mode, 0, 2, 0, "what checks of the members' services do: `observe` shows their results, and with `enforce` a member is up only if it passes";
    56 checks_timeout_ms: "checks.timeout_ms", Checks, number as Timeout, 50, 1_800_000, 0, "time a service has to answer a check, ms; 0 = a quarter of the interval, at most 10,000; at most half the interval";
    57 admission: "cluster.admission", Admission, admission as Privacy, 0, 2, 2, "who may become a member: any key (`open`), only one that an operator has invited or admitted (`invited`), or also a follower that connects over loopback to a super that advertises a loopback address (`local`)";
    58 payout_addresses: "payouts.addresses", PayoutAddressSettings, address_form, 0, 1, 0, "the form of payout addresses: `any` text, or only `ethereum`; a member with an address of another form is not paid until it has a new one";
    59 hide_payout_addresses: "payouts.hide_addresses", PayoutAddressSettings, switch as Privacy, 0, 1, 1, "show a payout address only to operators, and to the key of its node or owner";
}

fn default_versions() -> VersionRange {
    // Parsing cannot fail, because the text is a constant and tests cover it.
    ">=0.1, <0.2".parse().unwrap_or_else(|_| unreachable!())
}

/// Why a setting is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SettingError {
    /// The key does not exist.
    #[n(0)]
    Unknown {
        /// The most similar key, if there is a similar one.
        #[n(0)]
        near: Option<String>,
    },
    /// The text is not a number or boolean, as the key requires.
    #[n(1)]
    Type {
        /// What is expected.
        #[n(0)]
        expected: String,
    },
    /// The value is outside the bounds.
    #[n(2)]
    Range {
        /// Smallest value.
        #[n(0)]
        min: u64,
        /// Largest value.
        #[n(1)]
        max: u64,
    },
    /// The value contradicts another setting.
    #[n(3)]
    Conflict {
        /// The conflict, and how to resolve it.
        #[n(0)]
        text: String,
    },
}

impl fmt::Display for SettingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown { near: Some(near) } => write!(f, "there is no such setting; did you mean `{near}`?"),
            Self::Unknown { near: None } => f.write_str("there is no such setting"),
            Self::Type { expected } => write!(f, "expected {expected}"),
            Self::Range { min, max } => write!(f, "must be from {min} to {max}"),
            Self::Conflict { text } => f.write_str(text),
        }
    }
}

impl core::error::Error for SettingError {}

impl Settings {
    pub const ACCEPT_VERSIONS: &'static str = "cluster.accept_versions";
    pub const ADMISSION: &'static str = "cluster.admission";
    pub const READING_NAMES: &'static str = "readings.names";
    /// The meaning of `readings.names`, like [`SettingKey::doc`].
    pub const READING_NAMES_DOC: &'static str = "names of the readings that supers keep from pongs; at most 8";

    /// The feature that introduced a key; `None` if the key is unknown.
    pub(crate) fn feature_of(name: &str) -> Option<Feature> {
        match name {
            Self::ACCEPT_VERSIONS => Some(Feature::Original),
            Self::READING_NAMES => Some(Feature::Readings),
            _ => Self::KEYS.iter().find(|key| key.name == name).map(SettingKey::feature),
        }
    }

    pub(crate) fn keys_for(purpose: Purpose) -> impl Iterator<Item = &'static SettingKey> {
        Self::KEYS.iter().filter(move |key| key.purpose == Some(purpose))
    }

    /// The keys that limit a policy, each with the fault of a policy that exceeds it.
    pub(crate) fn limit_keys() -> impl Iterator<Item = (FaultKind, &'static str)> {
        Self::KEYS.iter().filter_map(|key| match key.purpose? {
            Purpose::Limit(fault) => Some((fault, key.name)),
            Purpose::Period | Purpose::Timeout | Purpose::Privacy => None,
        })
    }

    /// Takes the limits of policies from other settings.
    pub(crate) fn copy_limits(&mut self, from: &Self) {
        for (_, name) in Self::limit_keys() {
            if let (Some(own), Some(other)) = (self.number_mut(name), from.number(name)) {
                *own = other;
            }
        }
    }

    /// Every key with its value as text, in the order of the table.
    pub fn entries(&self) -> Vec<(&'static str, String)> {
        let mut all: Vec<_> =
            Self::KEYS.iter().map(|key| (key.name, key.text(self.number(key.name).unwrap_or(key.default)))).collect();
        all.push((Self::READING_NAMES, self.reading_names.to_string()));
        all.push((Self::ACCEPT_VERSIONS, self.accept_versions.to_string()));
        all
    }

    /// Sets one key from text. Digits may be grouped with `_`.
    ///
    /// # Errors
    /// [`SettingError`]; the settings are then unchanged.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), SettingError> {
        let mut next = self.clone();
        next.set_unchecked(name, value)?;
        next.check()?;
        *self = next;
        Ok(())
    }

    /// The name of a key with its section. `accept_versions` may be written without its section.
    pub fn full_name(name: &str) -> &str {
        if name == "accept_versions" { Self::ACCEPT_VERSIONS } else { name }
    }

    /// The value of a key as text; `None` if the key is unknown.
    pub fn value(&self, name: &str) -> Option<String> {
        let name = Self::full_name(name);
        self.entries().into_iter().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// Sets one key from text, without checking it against other settings. After several changes, check them together
    /// with [`Settings::check`].
    ///
    /// # Errors
    /// [`SettingError`]; the settings are then unchanged.
    pub fn set_unchecked(&mut self, name: &str, value: &str) -> Result<(), SettingError> {
        let name = Self::full_name(name);
        if name == Self::ACCEPT_VERSIONS {
            let expected = || SettingError::Type { expected: "a range of versions such as `>=0.1, <0.2`".into() };
            if value.len() > REASON_BYTES {
                return Err(expected());
            }
            self.accept_versions = value.parse().map_err(|_| expected())?;
            return Ok(());
        }
        if name == Self::READING_NAMES {
            self.reading_names = value.parse::<ReadingNames>().map_err(|error| SettingError::Type {
                expected: format!("names with commas between them, such as `temp,pm25`, but {error}"),
            })?;
            return Ok(());
        }

        let key = Self::KEYS.iter().find(|key| key.name == name).ok_or_else(|| Self::unknown(name))?;
        let number = key.parse(value)?;
        // If the default of a key is 0, the value 0 means "derived" or "none", and is valid even if it is below the
        // minimum.
        let derived = number == 0 && key.default == 0;
        if !derived && !(key.min..=key.max).contains(&number) {
            return Err(SettingError::Range { min: key.min, max: key.max });
        }

        if let Some(value) = self.number_mut(name) {
            *value = number;
        }
        Ok(())
    }

    /// Checks that the settings do not contradict each other.
    pub fn check(&self) -> Result<(), SettingError> {
        for SettingKey { name, .. } in Self::keys_for(Purpose::Timeout) {
            let interval_ms = self.interval_ms;
            let half_ms = self.interval_ms / 2;
            if let Some(ms) = self.number(name).filter(|ms| *ms > half_ms) {
                let text = format!(
                    "{name} {ms} is more than half of round.interval_ms {interval_ms}; use at most {half_ms} or leave it out"
                );
                return Err(SettingError::Conflict { text });
            }
        }
        self.check_members("guardrails.members", self.members)
    }

    /// Checks that a number of members is not too high for `readings.names`. `what` names that number in the error.
    pub(crate) fn check_members(&self, what: &str, members: u64) -> Result<(), SettingError> {
        if self.reading_names.is_empty() || members <= readings::MAX_MEMBERS {
            return Ok(());
        }
        let text = format!(
            "{what} is {members}, but with readings.names it may be at most {}; lower it, or use no readings",
            readings::MAX_MEMBERS
        );
        Err(SettingError::Conflict { text })
    }

    fn unknown(name: &str) -> SettingError {
        let near =
            crate::nearest(name, Self::KEYS.iter().map(|key| key.name).chain([Self::READING_NAMES])).map(Into::into);
        SettingError::Unknown { near }
    }

    /// The effective ping timeout, ms. If the setting is 0, this is a quarter of the interval, at most 2 s.
    pub fn timeout_ms(&self) -> u64 {
        if self.ping_timeout_ms == 0 { (self.interval_ms / 4).min(2_000) } else { self.ping_timeout_ms }
    }

    /// The most members, in the queue or not.
    pub(crate) const fn known_members(&self) -> u64 {
        self.members.saturating_mul(self.rows_factor)
    }

    /// The value of `checks.mode`. [`State::check_mode`](crate::State::check_mode) is the one that applies.
    pub const fn check_mode(&self) -> CheckMode {
        CheckMode::from_number(self.checks_mode)
    }

    /// The value of `cluster.admission`. [`State::admission_mode`](crate::State::admission_mode) is the one that applies.
    pub const fn admission_mode(&self) -> AdmissionMode {
        AdmissionMode::from_number(self.admission)
    }

    /// Whether a key with [`Purpose::Privacy`] protects more here than in `other`.
    pub(crate) fn is_more_private(&self, name: &str, other: &Self) -> bool {
        if name == Self::ADMISSION {
            return self.admission_mode() > other.admission_mode();
        }
        self.number(name) > other.number(name)
    }

    /// The effective time limit of a check, ms. If the setting is 0, this is a quarter of the interval, at most 10 s.
    pub fn check_timeout_ms(&self) -> u64 {
        if self.checks_timeout_ms == 0 { (self.interval_ms / 4).min(CLIENT_TIMEOUT_MS) } else { self.checks_timeout_ms }
    }

    /// The effective length of the longest ban, rounds. If the setting is 0, this is 30 days.
    pub fn longest_ban_rounds(&self) -> u64 {
        if self.ban_rounds_max == 0 { self.rounds_in_days(30) } else { self.ban_rounds_max }
    }

    /// The number of rounds in this many days, at least 1.
    pub fn rounds_in_days(&self, days: u64) -> u64 {
        (days.saturating_mul(86_400_000) / self.interval_ms.max(1)).max(1)
    }

    /// Whether a follower must connect from the port that it declares.
    pub const fn requires_declared_port(&self) -> bool {
        self.require_declared_port == 1
    }

    /// The limits for one call of a policy. The time limit is at most half the interval.
    pub fn policy_limits(&self) -> LimitSettings {
        LimitSettings {
            fuel_base: self.fuel_base,
            fuel_member: self.fuel_member,
            memory_base_bytes: self.memory_base_bytes,
            memory_member_bytes: self.memory_member_bytes,
            output_base_bytes: self.output_base_bytes,
            deadline_ms: self.deadline_ms.min(self.interval_ms / 2),
            log_bytes: self.log_bytes,
            state_bytes: u32::try_from(self.state_bytes).unwrap_or(u32::MAX),
        }
    }
}

#[cfg(test)]
mod tests;
