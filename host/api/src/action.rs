//! The steps that hints suggest, as values.
//!
//! A [`Hint`] is a text with [`Action`]s in it. The command line shows an action as a command, REST as a route, and the
//! console as a link, a button, or a command for a machine. The table of [`ActionKind`] has all commands and operations.
//! Tests compare its commands with the program's arguments, and its queries with `openapi.json`.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::shell_word;

mod hint;
mod kinds;

pub use hint::{Hint, HintPart};
pub use kinds::ActionKind;

/// The machine on which to take an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Machine {
    /// Any machine that reaches the API.
    Any,
    /// That of the node that gives the hint.
    ThisNode,
    /// That of the member that the hint is about.
    Member,
    /// The one that has the owner key of that member.
    Owner,
    /// That of a super.
    Super,
    /// That of a validator.
    Validator,
    /// A machine that only a later release knows.
    #[serde(other)]
    Unknown,
}

/// A step that a hint suggests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Action {
    /// What to do, such as `list_nodes` or `accept_rounds`. Later releases add kinds.
    #[schema(value_type = String)]
    pub kind: ActionKind,
    /// The values that are known, by name, such as `node` or `slot`.
    pub arguments: BTreeMap<String, String>,
    /// Where to do it: `any` machine that reaches the API, or that of `this_node`, of the `member` that the hint is
    /// about, of its `owner` key, of a `super` or of a `validator`. Later releases may add values.
    #[schema(value_type = String)]
    pub machine: Machine,
    /// The name of the node on that machine; null if the hint names none.
    pub machine_name: Option<String>,
    /// The command, or an option to add to the command that failed; null if only a route does it. The reader fills in
    /// the words in capitals.
    pub command: Option<String>,
    /// The route, or a parameter or field to add to the request that failed; null if only a command does it.
    pub route: Option<String>,
}

impl ActionKind {
    /// The action with the values of its placeholders, in their order in the command. A placeholder without a value
    /// is shown in capitals. To skip one, pass its name in capitals.
    pub fn of<T: Display>(self, values: impl IntoIterator<Item = T>) -> Action {
        let values = values.into_iter().map(|value| value.to_string());
        let known = self.placeholders().into_iter().zip(values).filter(|(name, value)| *value != capitals(name));
        self.render(&self.command().replace('|', ""), known.collect())
    }

    /// The action with all its placeholders in capitals, also those that its short form leaves out.
    pub fn in_full(self) -> Action {
        self.of::<&str>([])
    }

    fn render(self, shown: &str, arguments: BTreeMap<String, String>) -> Action {
        let program = if self.option().is_some() { "" } else { "pingward " };
        let command = fill(shown, |name| arguments.get(name).map_or_else(|| capitals(name), |it| shell_word(it)));

        let route = fill(&self.route(), |name| match arguments.get(name) {
            Some(value) => value.clone(),
            None if placeholders(shown).any(|it| it == name) => capitals(name),
            None => format!("{{{name}}}"),
        });

        Action {
            kind: self,
            machine: self.machine(),
            machine_name: None,
            command: (!command.is_empty()).then(|| format!("{program}{command}")),
            route: (!route.is_empty()).then_some(route),
            arguments,
        }
    }

    /// The names of the values that [`Self::of`] takes.
    pub fn placeholders(self) -> Vec<String> {
        let template = if self.command().is_empty() { &self.route() } else { self.command() };
        placeholders(template).map(String::from).collect()
    }

    /// The name of the option, such as `--read`, if the action is to repeat a command with an option.
    pub fn option(self) -> Option<&'static str> {
        self.command().split(' ').next().filter(|word| word.starts_with("--"))
    }
}

fn placeholders(template: &str) -> impl Iterator<Item = &str> {
    template.split(['{', '}']).skip(1).step_by(2)
}

fn fill(template: &str, value: impl Fn(&str) -> String) -> String {
    let pieces = template.split(['{', '}']).enumerate();
    pieces.map(|(index, piece)| if index % 2 == 1 { value(piece) } else { piece.to_owned() }).collect()
}

fn capitals(placeholder: &str) -> String {
    if placeholder == "address" { "HOST:PORT".into() } else { placeholder.to_uppercase() }
}

/// The short form of the action, without values.
impl From<ActionKind> for Action {
    fn from(kind: ActionKind) -> Self {
        let short = kind.command().split_once(" |").map_or(kind.command(), |(short, _)| short);
        kind.render(short, BTreeMap::new())
    }
}

impl Action {
    /// Replaces the usual machine of the action's kind.
    #[must_use]
    pub fn on(self, machine: Machine) -> Self {
        Self { machine, ..self }
    }

    /// Like [`Self::on`], for the machine of the node with this name.
    #[must_use]
    pub fn on_node(self, machine: Machine, name: impl Into<String>) -> Self {
        Self { machine, machine_name: Some(name.into()), ..self }
    }

    /// Adds an option to the command.
    #[must_use]
    pub fn with(mut self, option: impl Into<Self>) -> Self {
        let option = option.into();
        self.command = self.command.zip(option.command).map(|(command, option)| format!("{command} {option}"));
        self.arguments.extend(option.arguments);
        self
    }

    /// Puts `words` in place of `option`, if that is the last one that [`Self::with`] has added.
    pub fn replace_last_option(&mut self, option: &Self, words: &str) {
        if let Some(start) = self.command.as_ref().and_then(|command| command.strip_suffix(option.words())) {
            self.command = Some(format!("{}{words}", start.trim_end()));
        }
    }

    /// The command, or else the route, without backticks.
    pub fn words(&self) -> &str {
        self.command.as_deref().or(self.route.as_deref()).unwrap_or_default()
    }

    /// The text for a client of REST. It keeps the command, because people read these answers too.
    pub fn for_rest(&self) -> String {
        match (&self.command, &self.route) {
            (Some(_), Some(route)) => format!("{self} ({route})"),
            _ => self.to_string(),
        }
    }
}

/// The command in backticks, or the route if there is no command.
impl Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.words();
        if self.command.is_some() || words.starts_with('?') { write!(f, "`{words}`") } else { f.write_str(words) }
    }
}

/// Like its [`Action`] without values.
impl Display for ActionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Action::from(*self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::ActionKind::*;
    use super::*;

    #[test]
    fn an_action_has_its_values_in_the_command_and_in_the_route() {
        for (action, expected) in [
            (Explain.of(["f-1"]), "`pingward explain f-1` (GET /v1/nodes/f-1/explain)"),
            (Explain.into(), "`pingward explain NODE` (GET /v1/nodes/NODE/explain)"),
            (RemoveSuper.into(), "`pingward cluster remove` (DELETE /v1/cluster/members/{node})"),
            (RemoveSuper.of(["s-2"]), "`pingward cluster remove s-2` (DELETE /v1/cluster/members/s-2)"),
            (AdmitKey.in_full(), "`pingward nodes admit KEY` (POST /v1/keys/KEY/admit)"),
            (AddSuper.of(["ab"]), "`pingward cluster add ab@HOST:PORT` (POST /v1/cluster/members)"),
            (SetSetting.of(["a.b", "x; {y}"]), "`pingward cluster set a.b 'x; {y}'` (PUT /v1/settings)"),
            (ReadLocal.into(), "`--read local` (?read=local)"),
            (Action::from(Doctor).with(Config.of(["node.toml"])), "`pingward doctor --config node.toml`"),
            (GetOpenApi.into(), "GET /openapi.json"),
        ] {
            assert_eq!(action.for_rest(), expected);
        }
    }

    #[test]
    fn the_json_of_an_action_has_its_machine_and_only_known_values() {
        let expected = json!({
            "kind": "claim",
            "arguments": { "key": "ab" },
            "machine": "member",
            "machine_name": "f-1",
            "command": "pingward claim --amount POINTS --to ab",
            "route": "POST /v1/claims",
        });
        assert_eq!(json!(Claim.of(["POINTS", "ab"]).on_node(Machine::Member, "f-1")), expected);
    }

    #[test]
    fn an_action_of_a_later_release_keeps_its_command() {
        let later = json!({ "kind": "fly", "arguments": {}, "machine": "moon", "command": "pingward fly" });
        let action: Action = serde_json::from_value(later).unwrap();
        assert_eq!((action.kind, action.machine), (Unknown, Machine::Unknown));
        assert_eq!(action.to_string(), "`pingward fly`");
    }
}
