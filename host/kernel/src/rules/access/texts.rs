//! Checks the texts of operators and owners.
//!
//! From feature level 5 on, all of them pass [`plain::check_chars`]. Lower levels count bytes and allow more characters, so
//! that their history replays as it happened.

use core::fmt::Display;

use crate::base::limits::REASON_CHARS;
use crate::base::plain;
use crate::{Feature, FeatureLevel, Operate, Operation, Rejection, State};

impl State {
    /// Checks the texts of a decision, before it has any effect.
    pub(crate) fn check_operator_texts(&self, operate: &Operate) -> Result<(), Rejection> {
        self.check_reason(&operate.reason)?;

        let operation = &operate.operation;
        let level = self.settings.level;
        if let Operation::Compensate(lines) | Operation::CompensateOnce { lines, .. } = operation {
            for (line, number) in lines.iter().zip(1..) {
                check_typed(format_args!("the reason of line {number}"), &line.reason, REASON_CHARS, level)?;
            }
        } else if let Operation::AddValidator(validator) = operation {
            check_typed("the address", &validator.address, usize::MAX, level)?;
        }
        Ok(())
    }

    /// Checks the reason of an operator. Previews call this too.
    pub fn check_reason(&self, reason: &str) -> Result<(), Rejection> {
        if !self.has(Feature::PlainTexts) && reason.len() > REASON_CHARS {
            return Err(Rejection::malformed(format!("the reason: use at most {REASON_CHARS} bytes")));
        }
        check_typed("the reason", reason, REASON_CHARS, self.settings.level)
    }
}

/// Checks the reason of a retirement, of an objection or of its answer.
pub(crate) fn check_public_reason(reason: &str, max_chars: usize, level: FeatureLevel) -> Result<(), Rejection> {
    let changes_layout = |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let what = if level.has(Feature::PlainTexts) {
        return check_typed("the reason", reason, max_chars, level);
    } else if reason.len() > max_chars {
        format!("the reason has {} bytes: use at most {max_chars}", reason.len())
    } else if reason.contains(changes_layout) {
        "the reason: use one line without control characters".into()
    } else {
        return Ok(());
    };
    Err(Rejection::malformed(what))
}

fn check_typed(name: impl Display, text: &str, max_chars: usize, level: FeatureLevel) -> Result<(), Rejection> {
    match plain::check_chars(text, max_chars) {
        Err(error) if level.has(Feature::PlainTexts) => Err(Rejection::malformed(format!("{name}: {error}"))),
        Err(_) | Ok(()) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::World;
    use crate::{AuthMethod, Command, Compensation, NodeId, Points, RoundId, Settings};

    #[test]
    fn texts_that_change_the_layout_are_refused_from_level_5_on() {
        let text = "12\u{200f} - 34";
        let node = NodeId([7; 32]);
        let line = Compensation { node, points: Points(1), round: RoundId(0), reason: text.into() };
        let [earlier, mut world] =
            [FeatureLevel::FOUR, FeatureLevel::NEWEST].map(|level| World::at_level(level, Settings::default(), &[]));

        for (reason, operation, name) in [
            (text, Operation::Ban { node, rounds: 1 }, "the reason: "),
            ("outage", Operation::Compensate(vec![line]), "the reason of line 1: "),
        ] {
            let operate = Operate { by: AuthMethod::Token, reason: reason.into(), now_ms: 0, operation, author: None };
            assert_eq!(earlier.state.check_operator_texts(&operate), Ok(()), "old history replays as before");
            let Err(Rejection::Malformed { what, .. }) = world.apply(Command::Operate(operate)).reply else { panic!() };
            assert!(what.starts_with(name) && what.ends_with("character 3 is a direction mark (U+200F)"), "{what}");
        }

        assert!(check_public_reason(text, REASON_CHARS, FeatureLevel::NEWEST).is_err());
        assert_eq!(check_public_reason(text, REASON_CHARS, FeatureLevel::FOUR), Ok(()));
    }

    #[test]
    fn the_limit_of_a_reason_counts_characters_from_level_5_on() {
        let longest = "я".repeat(REASON_CHARS);
        let too_long = "я".repeat(REASON_CHARS + 1);
        let mut world = World::at_level(FeatureLevel::FOUR, Settings::default(), &[]);
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        let node = crate::transcripts::world::node("A");
        let line = Compensation { node, points: Points(1), round: RoundId(0), reason: longest.clone() };

        for (level, is_accepted) in [(FeatureLevel::FOUR, false), (FeatureLevel::NEWEST, true)] {
            world.raise_level(level);
            assert_eq!(world.operate(&longest, Operation::Ban { node, rounds: 1 }).reply.is_ok(), is_accepted);
            assert_eq!(world.operate("", Operation::Compensate(vec![line.clone()])).reply.is_ok(), is_accepted);
            assert_eq!(check_public_reason(&longest, REASON_CHARS, level).is_ok(), is_accepted);
        }

        let what = "the reason: use at most 200 characters, not 201";
        assert_eq!(world.operate(&too_long, Operation::Ban { node, rounds: 1 }).reply, Err(Rejection::malformed(what)));
    }
}
