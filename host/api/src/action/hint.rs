//! A text with actions in it.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Action, ActionKind};

/// Joins texts, actions and other hints to a [`Hint`].
///
/// A command that lacks an option leaves out all that is listed together with the option. So give an option's clause a
/// `hint!` of its own: `hint!["wait", hint![", or add ", Force]]`.
#[macro_export]
macro_rules! hint {
    ($($part:expr),+ $(,)?) => {
        $crate::action::Hint::join([$($crate::action::Hint::from($part)),+])
    };
}

/// A hint in parts, for clients that show its actions in their own way.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Hint(Vec<HintPart>);

/// A piece of text, or an action in its place in the sentence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct HintPart {
    /// Plain text. For an action, it is the command in backticks, or else the route.
    pub text: String,
    /// The action; missing for plain text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<Action>,
    /// The option that this part is about, such as `--read`. A client without this option leaves the part out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub option: Option<String>,
}

impl Hint {
    /// The function behind [`hint!`](crate::hint).
    pub fn join(pieces: impl IntoIterator<Item = Self>) -> Self {
        let mut parts: Vec<HintPart> = pieces.into_iter().flat_map(|piece| piece.0).collect();

        // An option of an inner hint has its clause already.
        let is_free = |part: &&HintPart| part.option.is_none();
        let option = parts.iter().filter(is_free).find_map(|part| part.action.as_ref()?.kind.option());
        for part in parts.iter_mut().filter(|part| part.option.is_none()) {
            part.option = option.map(String::from);
        }
        Self(parts)
    }

    /// Whether the hint has no text.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The actions, in the order of the text.
    pub fn actions(&self) -> impl Iterator<Item = &Action> {
        self.0.iter().filter_map(|part| part.action.as_ref())
    }

    /// Whether the parts spell `text`, and each action is the one that its part shows.
    pub fn spells(&self, text: &str) -> bool {
        let shows_its_action = |part: &HintPart| part.action.as_ref().is_none_or(|it| it.to_string() == part.text);
        self.0.iter().all(shows_its_action) && self.to_string() == text
    }

    /// The hint for a field `hint_parts`, which plain text does not need.
    pub fn if_actionable(self) -> Option<Self> {
        let has_action = self.actions().next().is_some();
        has_action.then_some(self)
    }

    /// The hint without the clauses about options that a command lacks.
    #[must_use]
    pub fn for_command(mut self, has_option: impl Fn(&str) -> bool) -> Self {
        self.0.retain(|part| part.option.as_deref().is_none_or(&has_option));
        self
    }

    /// The text with the route of each action.
    pub fn for_rest(&self) -> String {
        self.0.iter().map(|part| part.action.as_ref().map_or_else(|| part.text.clone(), Action::for_rest)).collect()
    }
}

/// The text with the command of each action.
impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| f.write_str(&part.text))
    }
}

impl From<String> for Hint {
    fn from(text: String) -> Self {
        if text.is_empty() { Self::default() } else { Self(vec![HintPart { text, action: None, option: None }]) }
    }
}

impl From<&str> for Hint {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Action> for Hint {
    fn from(action: Action) -> Self {
        Self(vec![HintPart { text: action.to_string(), action: Some(action), option: None }])
    }
}

impl From<ActionKind> for Hint {
    fn from(kind: ActionKind) -> Self {
        Action::from(kind).into()
    }
}

#[cfg(test)]
mod tests {
    use super::ActionKind::{Force, ListNodes};

    #[test]
    fn a_command_leaves_out_the_clause_of_an_option_that_it_lacks() {
        let hint = hint!["see ", ListNodes, hint![", or add ", Force, " to go on"], "."];

        assert_eq!(hint.for_rest(), "see `pingward nodes` (GET /v1/nodes), or add `--force` (?force=true) to go on.");
        assert_eq!(hint.clone().for_command(|option| option == "--force"), hint);
        assert_eq!(hint.for_command(|_| false).to_string(), "see `pingward nodes`.");
    }
}
