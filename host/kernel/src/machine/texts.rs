//! Checks the texts of operators and owners in a command, before the command has any effect.

use alloc::format;

use crate::base::plain;
use crate::machine::command::{Operate, Operation};
use crate::machine::features::FeatureLevel;
use crate::machine::outcome::Rejection;
use crate::machine::state::State;
use crate::members::owner::OwnerAction;

impl State {
    pub(crate) fn check_operator_texts(&self, operate: &Operate) -> Result<(), Rejection> {
        self.check_layout("the reason", &operate.reason)?;
        let operation = &operate.operation;
        if let Operation::Compensate(lines) | Operation::CompensateOnce { lines, .. } = operation {
            for (line, number) in lines.iter().zip(1..) {
                self.check_layout(format_args!("the reason of line {number}"), &line.reason)?;
            }
        } else if let Operation::AnswerObjection { reason, .. } = operation {
            self.check_layout("the reason", reason)?;
        } else if let Operation::AddValidator(validator) = operation {
            self.check_layout("the address", &validator.address)?;
        }
        Ok(())
    }

    pub(crate) fn check_owner_texts(&self, action: &OwnerAction) -> Result<(), Rejection> {
        match action {
            OwnerAction::Retire { reason, .. } | OwnerAction::Object { reason, .. } => {
                self.check_layout("the reason", reason)
            }
            OwnerAction::DeclareMaintenance { .. }
            | OwnerAction::EndMaintenance { .. }
            | OwnerAction::SetOwner { .. }
            | OwnerAction::ReplaceKey { .. } => Ok(()),
        }
    }

    /// Each rule checks the length of its own texts, at all feature levels.
    fn check_layout(&self, name: impl core::fmt::Display, text: &str) -> Result<(), Rejection> {
        match plain::check(text, usize::MAX) {
            Err(error) if self.has_level(FeatureLevel::FIVE) => {
                Err(Rejection::Malformed { what: format!("{name}: {error}") })
            }
            Err(_) | Ok(()) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::{NodeId, RoundId};
    use crate::base::units::Points;
    use crate::machine::command::{AuthMethod, Command, Compensation, RaiseLevel};
    use crate::machine::settings::Settings;
    use crate::scripts::world::World;

    #[test]
    fn texts_that_change_the_layout_are_refused_from_level_5_on() {
        let (text, node) = ("12\u{200f} - 34", NodeId([7; 32]));
        let line = Compensation { node, points: Points(1), round: RoundId(0), reason: text.into() };
        let [earlier, mut world] = [FeatureLevel::FOUR, FeatureLevel::FIVE].map(|level| {
            let mut world = World::create(Settings::default(), &[]);
            world.apply(Command::RaiseLevel(RaiseLevel { level, now_ms: 0 })).reply.unwrap();
            world
        });
        for (reason, operation, name) in [
            (text, Operation::Ban { node, rounds: 1 }, "the reason: "),
            ("outage", Operation::Compensate(vec![line]), "the reason of line 1: "),
        ] {
            let operate = Operate { by: AuthMethod::Token, reason: reason.into(), now_ms: 0, operation, author: None };
            assert_eq!(earlier.state.check_operator_texts(&operate), Ok(()), "old history replays as before");
            let Err(Rejection::Malformed { what }) = world.apply(Command::Operate(operate)).reply else { panic!() };
            assert!(what.starts_with(name) && what.ends_with("character 3 is a direction mark (U+200F)"), "{what}");
        }
        assert!(world.state.check_owner_texts(&OwnerAction::Retire { reason: text.into() }).is_err());
    }
}
