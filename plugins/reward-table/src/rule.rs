//! A rule, its conditions, and the search for rules that can never match.

use std::fmt;

use pingward_sdk::Standing;
use pingward_sdk::check::Limit;

use crate::labels::{Bits, HasLabel, MinLabel, Numbers};

/// The standings that are paid, with their names in a config.
pub(crate) const PAID: [(&str, Standing); 3] =
    [("good", Standing::Good), ("warned", Standing::Warned), ("probation", Standing::Probation)];

/// The properties of a member that conditions can test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member {
    /// `None` stands for a class that no rule names.
    pub class: Option<u32>,
    pub labels: Bits,
    pub numbers: Numbers,
    /// For a listed member, the duration of its check.
    pub rtt_us: Option<i64>,
    pub standing: Standing,
    pub age_us: u64,
    /// The value of a passed check.
    pub value: Option<i64>,
}

#[derive(Clone, Debug)]
pub(crate) enum Condition {
    Class(u32),
    Label(HasLabel),
    MinLabel(MinLabel),
    MaxRtt(Limit),
    Standing(Vec<Standing>),
    MinAge(Limit),
    /// Both bounds are included.
    Value(i64, i64),
}

impl Condition {
    pub(crate) fn holds(&self, member: &Member) -> bool {
        match self {
            Self::Class(class) => member.class == Some(*class),
            Self::Label(label) => label.holds(&member.labels),
            Self::MinLabel(label) => label.holds(&member.numbers),
            Self::MaxRtt(limit) => member.rtt_us.is_some_and(|rtt_us| rtt_us <= limit.us),
            Self::Standing(standings) => standings.contains(&member.standing),
            Self::MinAge(limit) => member.age_us >= limit.us.unsigned_abs(),
            Self::Value(low, high) => member.value.is_some_and(|value| (*low..=*high).contains(&value)),
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Class(class) => write!(f, "class {class}"),
            Self::Label(label) => label.fmt(f),
            Self::MinLabel(label) => label.fmt(f),
            Self::MaxRtt(limit) => write!(f, "an answer within {limit}"),
            Self::Standing(standings) => {
                let named = PAID.iter().filter(|(_, standing)| standings.contains(standing));
                write!(f, "the standing {}", named.map(|(name, _)| *name).collect::<Vec<_>>().join(" or "))
            }
            Self::MinAge(limit) => write!(f, "an age of at least {limit}"),
            Self::Value(low, i64::MAX) => write!(f, "a passed check with a value of at least {low}"),
            Self::Value(i64::MIN, high) => write!(f, "a passed check with a value of at most {high}"),
            Self::Value(low, high) => write!(f, "a passed check with a value from {low} to {high}"),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Rule {
    pub conditions: Vec<Condition>,
    pub points: i64,
}

impl Rule {
    pub(crate) fn matches(&self, member: &Member) -> bool {
        self.conditions.iter().all(|condition| condition.holds(member))
    }

    fn labels(&self) -> impl Iterator<Item = &HasLabel> {
        self.conditions.iter().filter_map(|one| if let Condition::Label(label) = one { Some(label) } else { None })
    }

    /// The bounds for the value of a check, if the rule has any.
    pub(crate) fn values(&self) -> Option<(i64, i64)> {
        self.conditions.iter().find_map(|condition| match condition {
            Condition::Value(low, high) => Some((*low, *high)),
            Condition::Class(_)
            | Condition::Label(_)
            | Condition::MinLabel(_)
            | Condition::MaxRtt(_)
            | Condition::Standing(_)
            | Condition::MinAge(_) => None,
        })
    }

    /// Members that match this rule, and as few earlier ones as possible: they are as slow and as young as it allows.
    /// If earlier rules match all of these members, they match all members of this rule.
    fn borderline_members(&self, earlier: &[Self]) -> Vec<Member> {
        let mut member = Member {
            class: None,
            labels: Bits::default(),
            numbers: Numbers::default(),
            rtt_us: None,
            standing: Standing::Good,
            age_us: 0,
            value: None,
        };

        for condition in &self.conditions {
            match condition {
                Condition::Class(class) => member.class = Some(*class),
                Condition::MaxRtt(limit) => member.rtt_us = Some(limit.us),
                Condition::MinAge(limit) => member.age_us = limit.us.unsigned_abs(),
                Condition::Value(low, _) => member.value = Some(*low),
                Condition::Label(own) => {
                    for label in earlier.iter().chain([self]).flat_map(Self::labels) {
                        label.set_if_implied_by(own, &mut member.labels);
                    }
                }
                Condition::MinLabel(label) => label.set_lowest(&mut member.numbers),
                Condition::Standing(_) => {}
            }
        }

        // A gap between the earlier ranges of values begins at this rule's lower bound, or just above one of them.
        let mut values = vec![member.value];
        if member.value.is_some() {
            values.extend(earlier.iter().filter_map(Self::values).map(|(_, high)| high.checked_add(1)));
        }

        let mut members = Vec::new();
        for value in values {
            member.value = value;
            for (_, standing) in PAID {
                member.standing = standing;
                if self.matches(&member) {
                    members.push(member);
                }
            }
        }

        members
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} for ", self.points, if self.points == 1 { "point" } else { "points" })?;
        if self.conditions.is_empty() {
            return f.write_str("any answer");
        }
        f.write_str(&self.conditions.iter().map(Condition::to_string).collect::<Vec<_>>().join(", "))
    }
}

/// Refuses a rule if earlier rules, alone or together, match all of its members.
pub(crate) fn refuse_unreachable(rules: &[Rule]) -> Result<(), String> {
    for (index, rule) in rules.iter().enumerate() {
        let earlier = rules.get(..index).unwrap_or_default();
        let first_match = |member: &Member| earlier.iter().position(|rule| rule.matches(member));
        let matches: Option<Vec<usize>> = rule.borderline_members(earlier).iter().map(first_match).collect();
        let Some(matches) = matches else { continue };

        let names: Vec<String> =
            (0..index).filter(|other| matches.contains(other)).map(|other| format!("rule {}", other + 1)).collect();
        return Err(format!(
            "rule {} can never match, because {} matches all its members first; move it up, or remove it",
            index + 1,
            names.join(" or ")
        ));
    }
    Ok(())
}
