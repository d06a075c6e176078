//! Access to the members' columns as rows.

use crate::types;

/// The presence of a member in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The member did not answer, although it could have. If checks are enforced: or its service failed.
    Down,
    /// The member answered. If checks are enforced, its service also passed.
    Up,
    /// No observer had a fair chance to see the member. Do not change any counter.
    Unknown,
}

impl Presence {
    /// The code in the column.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Down => 0,
            Self::Up => 1,
            Self::Unknown => 2,
        }
    }

    pub(crate) const fn from_code(code: u8) -> Self {
        match code {
            0 => Self::Down,
            1 => Self::Up,
            _ => Self::Unknown,
        }
    }
}

/// The standing of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// No restrictions.
    Good,
    /// Close to a limit, without any effect.
    Warned,
    /// Still pinged, but not paid.
    Suspended,
    /// Disconnected and rejected until the end of the ban.
    Banned,
    /// Returned from a ban and still supervised by the host. Only the host sets this standing.
    Probation,
}

impl Standing {
    /// The code in the column.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Good => 0,
            Self::Warned => 1,
            Self::Suspended => 2,
            Self::Banned => 3,
            Self::Probation => 4,
        }
    }

    pub(crate) const fn from_code(code: u8) -> Self {
        match code {
            1 => Self::Warned,
            2 => Self::Suspended,
            3 => Self::Banned,
            4 => Self::Probation,
            _ => Self::Good,
        }
    }

    /// Whether members with this standing are paid: good, warned and on probation.
    #[must_use]
    pub const fn is_paid(self) -> bool {
        matches!(self, Self::Good | Self::Warned | Self::Probation)
    }
}

/// Bits of [`Row::facts`].
pub mod fact {
    /// The member had no connection when its pings were due.
    pub const ABSENT: u16 = 1;
    /// The member did not answer a ping in time.
    pub const MISSED: u16 = 2;
    /// The member answered a ping too late.
    pub const LATE: u16 = 4;
    /// The member answered a ping of an earlier round, or repeated an answer within its turn.
    pub const STALE_NONCE: u16 = 8;
    /// The member sent an answer that belongs to none of its pings, or repeated one after its turn.
    pub const OUT_OF_TURN: u16 = 16;
    /// The member sent an invalid message.
    pub const MALFORMED: u16 = 32;
    /// The member sent too many unsolicited messages, so its stream was closed.
    pub const FLOOD: u16 = 64;
    /// The member's service failed its check. With `checks.mode = "enforce"` the member is then down, even if it answered.
    pub const FAILED_CHECK: u16 = 256;
}

/// Bits of [`Row::flags`].
pub mod flag {
    /// The owner or an operator declared maintenance that covers this round.
    pub const MAINTENANCE: u32 = 1;
    /// The member uses a newer protocol version than the host.
    pub const NEWER_VERSION: u32 = 2;
    /// The member asked to return since the previous settlement.
    pub const ASKED_TO_RETURN: u32 = 4;
}

/// The data of one member in one round.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// Index in the columns. It has no meaning for the member.
    pub index: usize,
    /// Up, down or unknown.
    pub presence: Presence,
    /// Bits of [`fact`].
    pub facts: u16,
    /// Lowest round-trip time in µs; 0 = none.
    pub rtt_us: u32,
    /// Seats of the supers that pinged it: bit N is seat N.
    pub asked: u8,
    /// Seats of the supers that got an answer: bit N is seat N.
    pub seen: u8,
    /// Rounds in the queue since it joined.
    pub age: u32,
    /// Standing after the previous settlement.
    pub standing: Standing,
    /// Strikes, as the ban policy last returned them.
    pub strikes: u16,
    /// Points earned and not claimed yet.
    pub earned: u64,
    /// A number that the member chooses freely: never trust it.
    pub data: u64,
    /// A number that the operator assigned to the member.
    pub class: u32,
    /// Network group.
    pub group: u32,
    /// Bits of [`flag`].
    pub flags: u32,
}

impl Row {
    /// Whether the owner or an operator declared maintenance that covers this round.
    #[must_use]
    pub const fn in_maintenance(&self) -> bool {
        self.flags & flag::MAINTENANCE != 0
    }
}

/// The members of a round. All columns have the same length.
#[derive(Clone, Copy, Debug)]
pub struct Members<'a> {
    columns: &'a types::Members,
    len: usize,
}

impl<'a> Members<'a> {
    /// Checks that all columns have the same length.
    ///
    /// # Errors
    /// The name of a column with another length.
    pub fn new(columns: &'a types::Members, population: u32) -> Result<Self, String> {
        let len = population as usize;
        let c = columns;
        let lengths = [
            ("presence", c.presence.len()),
            ("facts", c.facts.len()),
            ("rtt-us", c.rtt_us.len()),
            ("observers", c.observers.len()),
            ("age", c.age.len()),
            ("standing", c.standing.len()),
            ("strikes", c.strikes.len()),
            ("earned", c.earned.len()),
            ("data", c.data.len()),
            ("class", c.class.len()),
            ("group", c.group.len()),
            ("flags", c.flags.len()),
        ];

        let extra = c.extra.iter().map(|column| (column.name.as_str(), column.values.len()));
        match lengths.into_iter().chain(extra).find(|(_, found)| *found != len) {
            None => Ok(Self { columns, len }),
            Some((name, found)) => Err(format!("column `{name}` has {found} entries for a population of {len}")),
        }
    }

    /// Number of members.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no members.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The columns, for policies that process the whole population at once.
    #[must_use]
    pub const fn columns(&self) -> &'a types::Members {
        self.columns
    }

    /// An extra column that was requested with [`About::extra`](crate::About::extra).
    #[must_use]
    pub fn extra(&self, name: &str) -> Option<&'a [i64]> {
        self.columns.extra.iter().find(|column| column.name == name).map(|column| column.values.as_slice())
    }

    /// Iterates over the rows. Unused fields have no cost.
    #[inline]
    pub fn rows(&self) -> impl Iterator<Item = Row> + use<'a> {
        let c = self.columns;
        let observed = c.presence.iter().zip(&c.facts).zip(&c.rtt_us).zip(&c.observers);
        let known = c.age.iter().zip(&c.standing).zip(&c.strikes).zip(&c.earned).zip(&c.data);
        let set = c.class.iter().zip(&c.group).zip(&c.flags);

        observed.zip(known).zip(set).enumerate().map(
            |(
                index,
                (((((presence, facts), rtt_us), observers), ((((age, standing), strikes), earned), data)), set),
            )| {
                let ((class, group), flags) = set;
                Row {
                    index,
                    presence: Presence::from_code(*presence),
                    facts: *facts,
                    rtt_us: *rtt_us,
                    asked: (*observers >> 8) as u8,
                    seen: *observers as u8,
                    age: *age,
                    standing: Standing::from_code(*standing),
                    strikes: *strikes,
                    earned: *earned,
                    data: *data,
                    class: *class,
                    group: *group,
                    flags: *flags,
                }
            },
        )
    }
}
