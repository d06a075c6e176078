//! Why a command failed: what happened, where, and how to fix it.

use std::fmt;
use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use api::problem::Code;
use kernel::base::plain;
use serde_json::{Map, Value, json};

use crate::renaming;
use crate::text::sentences;

pub(crate) mod hints;

/// How long to wait until a blocked terminal accepts the output.
const PRINT_TIMEOUT: Duration = Duration::from_secs(5);

/// A command's failure. Exit code 1, or 2 when the command line itself was wrong or lacked `--yes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// What happened.
    pub message: String,
    /// Where it happened: a route, or a file with its line.
    pub location: Option<String>,
    /// How to fix it.
    pub hint: Option<String>,
    /// The API's error code.
    pub code: Option<String>,
    /// More facts for programs, such as the other fields of the API's problem. Only JSON shows them.
    pub more: Option<Box<Map<String, Value>>>,
    /// The command line was wrong: exit code 2.
    pub is_usage_error: bool,
    /// The node must not be started again: exit code 78.
    pub is_permanent: bool,
    /// The reader of standard output has closed it, as `| head` does, which ends a stream. Exit code 0, and no message.
    pub output_closed: bool,
}

impl Failure {
    /// A failure with a hint how to fix it.
    pub fn new(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            location: None,
            hint: Some(hint.into()),
            code: None,
            more: None,
            is_usage_error: false,
            is_permanent: false,
            output_closed: false,
        }
    }

    /// A wrong command line.
    pub fn usage(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { is_usage_error: true, ..Self::new(message, hint) }
    }

    /// A failure that needs no hint, such as a list of config problems.
    pub fn plain(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            location: None,
            hint: None,
            code: None,
            more: None,
            is_usage_error: false,
            is_permanent: false,
            output_closed: false,
        }
    }

    /// The reader of standard output has closed it.
    pub fn output_closed() -> Self {
        Self { output_closed: true, ..Self::plain("standard output is closed") }
    }

    /// Lets a command go on whose output nobody reads.
    pub(crate) fn unless_output_closed(self) -> Result<(), Self> {
        if self.output_closed { Ok(()) } else { Err(self) }
    }

    /// Adds the location of the problem, such as a route or a file.
    #[must_use]
    pub fn at(mut self, location: impl Into<String>) -> Self {
        self.location = Some(location.into());
        self
    }

    /// Begins the hint with the word that the user probably meant, if there is one.
    #[must_use]
    pub fn suggesting(mut self, word: Option<&str>) -> Self {
        if let Some(word) = word {
            let otherwise = self.hint.map(|hint| format!(" If not: {hint}")).unwrap_or_default();
            self.hint = Some(format!("did you mean `{word}`?{otherwise}"));
        }
        self
    }

    /// Adds a fact for programs.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.more.get_or_insert_default().insert(name.into(), value.into());
        self
    }

    /// A fact for programs, such as a field of the API's problem.
    pub fn fact(&self, name: &str) -> Option<&Value> {
        self.more.as_ref()?.get(name)
    }

    /// Whether the node has refused the request itself, so that a repetition would get the same answer.
    pub fn is_refusal(&self) -> bool {
        let status = self.fact("status").and_then(Value::as_u64);
        matches!(status, Some(400..500)) && !matches!(status, Some(408 | 429))
    }

    /// Whether no connection to the node could be opened.
    pub fn is_unreachable(&self) -> bool {
        self.fact("cause").is_some_and(|cause| cause == "unreachable")
    }

    /// Whether the request was not sent, because other machines could have read a secret in it.
    pub fn needs_encryption(&self) -> bool {
        self.fact("cause").is_some_and(|cause| cause == "plain_http")
    }

    /// Whether the API's error code is this one.
    pub fn has_code(&self, code: Code) -> bool {
        self.known_code() == Some(code)
    }

    /// The API's error code, if this release knows it.
    pub fn known_code(&self) -> Option<Code> {
        Code::parse(self.code.as_deref()?)
    }

    /// Gives a failure that this program has found itself the code with which the API would report it.
    #[must_use]
    pub fn with_code(self, code: Code) -> Self {
        Self { code: Some(code.row().code.into()), ..self }
    }

    /// The failure with the field names of the API's problems. `where` is the route or the file.
    pub fn to_json(&self) -> Value {
        let mut problem = self.more.as_deref().cloned().unwrap_or_default();
        let text = |text: &str| Value::from(anstream::adapter::strip_str(text).to_string());
        problem.insert("detail".into(), text(self.message.trim_end()));
        for (name, value) in [("code", &self.code), ("hint", &self.hint), ("where", &self.location)] {
            problem.insert(name.into(), value.as_deref().map_or(Value::Null, text));
        }
        problem.into()
    }

    /// The failure as text, whose hint fits a terminal.
    fn fitted(&self) -> String {
        let Some(hint) = self.hint.as_ref().filter(|_| std::io::stderr().is_terminal()) else {
            return self.to_string();
        };
        // The program's name changes the length.
        let hint = sentences(&renaming::hint(&format!("  hint: {hint}")));
        Self { hint: None, ..self.clone() }.to_string() + &hint
    }

    /// Prints the failure to standard error: as text, or as one line of JSON. A blocked terminal does not keep the
    /// process from ending.
    pub fn print(&self, as_json: bool) {
        let (done_tx, done_rx) = std::sync::mpsc::channel();
        let text = if as_json { format!("{}\n", plain::lines(&self.to_json().to_string())) } else { self.fitted() };
        std::thread::spawn(move || {
            // If standard error is closed, the error cannot be shown anywhere.
            let _ = write!(anstream::stderr().lock(), "{}", renaming::hint(&text));
            let _ = done_tx.send(());
        });
        let _in_time = done_rx.recv_timeout(PRINT_TIMEOUT);
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The output stream removes the colours for pipes and with NO_COLOR.
        write!(f, "\u{1b}[1;31merror\u{1b}[0m: {}", plain::lines(&self.message))?;
        if let Some(code) = &self.code {
            write!(f, " [{}]", plain::line(code))?;
        }
        writeln!(f)?;

        if let Some(location) = &self.location {
            writeln!(f, "  where: {}", plain::line(location))?;
        }
        if let Some(hint) = &self.hint {
            writeln!(f, "  hint: {}", plain::lines(hint))?;
        }
        Ok(())
    }
}

impl From<config::ConfigError> for Failure {
    fn from(error: config::ConfigError) -> Self {
        let count = error.problems.len();
        let summary =
            if count == 1 { "the config has a problem".into() } else { format!("the config has {count} problems") };

        let problems: Vec<Value> = error
            .problems
            .iter()
            .map(|problem| {
                let location = problem.location.to_string();
                json!({ "where": location.trim_end_matches(": "), "detail": problem.message, "hint": problem.hint })
            })
            .collect();
        Self::plain(format!("{summary}\n\n{error}\n")).with("problems", problems)
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::plain(format!("{error:#}"))
    }
}

/// An error with all its causes.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", error_chain(source)),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_has_the_fields_of_a_problem_and_no_colours() {
        let failure = Failure::new("\u{1b}[1mbad\u{1b}[0m line\n", "fix it").at("a.csv:3").with("line", 3);
        let expected = json!({ "detail": "bad line", "hint": "fix it", "where": "a.csv:3", "code": null, "line": 3 });
        assert_eq!(failure.to_json(), expected);
    }

    #[test]
    fn every_problem_of_a_config_is_listed() {
        let text = "[node]\nrole = \"super\"\nnmae = \"a\"\n[round]\ninterval_ms = \"x\"\n";
        let error = config::parse(std::path::Path::new("node.toml"), text, &[]).unwrap_err();
        let json = Failure::from(error).to_json();

        let places: Vec<&str> =
            json["problems"].as_array().unwrap().iter().map(|problem| problem["where"].as_str().unwrap()).collect();
        assert!(
            places.len() == 2 && places[0].starts_with("node.toml:3") && places[1].starts_with("node.toml:5"),
            "{json}"
        );
    }
}
