//! Reads the file and the environment into typed values by key, each with its location.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use kernel::model::policies::Slot;
use kernel::nearest;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::keys::Key;
use super::problem::{ConfigProblem, SourceLocation, curly_quotes_hint, line_and_column};
use super::schema::{ConfigKey, SECTIONS, schema};
use super::value::{Invalid, Value, from_text, from_toml};

pub const PREFIX: &str = "PINGWARD_";

/// Whether an environment variable overrides a key.
pub fn is_override(name: &str) -> bool {
    name.strip_prefix(PREFIX).is_some_and(|rest| rest.contains("__"))
}

/// The values that the file and the environment set, and their problems.
#[derive(Default)]
pub struct Values {
    pub file: PathBuf,
    /// The valid values by full name of the key, such as `round.interval_ms`.
    values: BTreeMap<&'static str, (Value, SourceLocation)>,
    /// The keys whose value was rejected.
    rejected: BTreeSet<&'static str>,
    pub has_syntax_error: bool,
    /// About variables that override nothing.
    pub warnings: Vec<String>,
    /// The problems, in the order in which they were found.
    pub problems: Vec<ConfigProblem>,
}

impl Values {
    pub fn read(path: &Path, source: &str, env: &[(String, String)]) -> Self {
        let mut values = Self { file: path.into(), ..Self::default() };
        values.read_file(path, source);
        values.read_environment(env);
        values.warnings = crate::warnings::of_variables(env);
        values
    }

    /// The folder to which paths are relative.
    pub fn folder(&self) -> &Path {
        self.file.parent().unwrap_or(Path::new(""))
    }

    pub fn configured(&self, name: &str) -> Option<&(Value, SourceLocation)> {
        self.values.get(name)
    }

    /// The configured value, or the default.
    pub fn get<T>(&self, key: &Key<T>) -> T {
        key.convert(self.configured(key.name).map(|(value, _)| value), self.folder())
    }

    pub fn is_set<T>(&self, key: &Key<T>) -> bool {
        self.values.contains_key(key.name)
    }

    /// A rejected value looks like a missing one, but has its own problem already.
    pub fn is_rejected<T>(&self, key: &Key<T>) -> bool {
        self.rejected.contains(key.name)
    }

    /// The location that sets a key; the whole file if the key is not set.
    pub fn location(&self, name: &str) -> SourceLocation {
        self.configured(name).map_or_else(|| SourceLocation::File(self.file.clone()), |(_, location)| location.clone())
    }

    /// Adds a problem at the location of a key.
    pub fn report(&mut self, name: &str, message: String, hint: &str) {
        self.problems.push(ConfigProblem { location: self.location(name), message, hint: hint.into() });
    }

    fn read_file(&mut self, path: &Path, source: &str) {
        let (table, errors) = DeTable::parse_recoverable(source);
        self.has_syntax_error = !errors.is_empty();

        for error in errors {
            let span = error.span().unwrap_or(source.len()..source.len());
            let message = format!("this is not TOML: {}", error.message());
            let (line, _) = line_and_column(source, span.start);
            let mut hint = curly_quotes_hint(source, line).unwrap_or_default().to_owned();
            if error.message() == "duplicate key" {
                hint = "the file has this section or key already; make the change there".into();
            }

            let problem = ConfigProblem { location: SourceLocation::of(path, source, &span), message, hint };
            // The parser may report several errors for the same cause.
            if self.problems.last() != Some(&problem) {
                self.problems.push(problem);
            }
        }

        // After a syntax error the rest of the table is a guess, so keys are checked only in valid TOML.
        if !self.has_syntax_error {
            self.read_table("", table.get_ref(), &|span| SourceLocation::of(path, source, span));
        }
    }

    fn read_table(
        &mut self,
        section: &str,
        table: &DeTable<'_>,
        locate: &dyn Fn(&std::ops::Range<usize>) -> SourceLocation,
    ) {
        for (key, value) in table {
            let name = join(section, key.get_ref());
            if let Some(entry) = schema().iter().find(|entry| entry.name == name) {
                self.read_value(entry, value, locate);
            } else if SECTIONS.iter().any(|(known, _)| is_within(known, &name)) {
                if let Some(inner) = value.get_ref().as_table() {
                    self.read_table(&name, inner, locate);
                } else {
                    self.problems.push(ConfigProblem {
                        location: locate(&value.span()),
                        message: format!("`{name}` is a section, found {}", type_name(value.get_ref())),
                        hint: format!("write [{name}] and its keys below it"),
                    });
                }
            } else {
                let (message, hint) = describe_unknown_key(section, key.get_ref(), value.get_ref().as_table());
                self.problems.push(ConfigProblem { location: locate(&key.span()), message, hint });
            }
        }
    }

    fn read_value(
        &mut self,
        entry: &'static ConfigKey,
        value: &Spanned<DeValue<'_>>,
        locate: &dyn Fn(&std::ops::Range<usize>) -> SourceLocation,
    ) {
        match from_toml(entry.kind, value) {
            Ok(parsed) => {
                self.values.insert(&entry.name, (parsed, locate(&value.span())));
            }
            Err(problems) => {
                self.rejected.insert(&entry.name);
                for (span, Invalid { message, hint }) in problems {
                    let message = format!("`{}` {message}", entry.name);
                    self.problems.push(ConfigProblem { location: locate(&span), message, hint });
                }
            }
        }
    }

    fn read_environment(&mut self, env: &[(String, String)]) {
        for (variable, text) in env.iter().filter(|(name, _)| is_override(name)) {
            let location = SourceLocation::Variable(variable.clone());
            let name = variable.strip_prefix(PREFIX).unwrap_or_default().replace("__", ".").to_lowercase();
            let Some(entry) = schema().iter().find(|entry| entry.name == name) else {
                let near = nearest(&name, schema().iter().map(|entry| entry.name.as_str()));
                let hint = match near {
                    Some(near) => format!("did you mean {}?", variable_of(near)),
                    None => "unset it; `pingward config show` then lists the keys".into(),
                };
                self.problems.push(ConfigProblem { location, message: format!("there is no key `{name}`"), hint });
                continue;
            };

            match from_text(entry.kind, text) {
                Ok(value) => {
                    self.values.insert(&entry.name, (value, location));
                }
                Err(Invalid { message, hint }) => {
                    self.rejected.insert(&entry.name);
                    self.problems.push(ConfigProblem { location, message, hint });
                }
            }
        }
    }
}

/// The variable that overrides a key.
pub fn variable_of(key: &str) -> String {
    format!("{PREFIX}{}", key.replace('.', "__").to_uppercase())
}

/// The type of a TOML value in words, for error messages.
pub fn type_name(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "text",
        DeValue::Integer(_) => "a whole number",
        DeValue::Float(_) => "a number with a fraction",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}

fn join(section: &str, key: &str) -> String {
    if section.is_empty() { key.into() } else { format!("{section}.{key}") }
}

/// Whether `known` is `section` or one of its subsections.
fn is_within(known: &str, section: &str) -> bool {
    known.strip_prefix(section).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// What to do about the unknown section `key` within `section`.
fn section_hint(section: &str, key: &str, table: &DeTable<'_>) -> String {
    // Such as [reward], [policy_reward] or [reward.policy].
    if let Some(slot) = Slot::ALL.into_iter().find(|slot| key.split(['_', '-']).any(|word| word == slot.name()))
        && section.is_empty()
    {
        return format!("did you mean [policy.{slot}]?");
    }

    let is_misspelt_policy = section.is_empty() && nearest(key, ["policy", "policies"].into_iter()).is_some();
    let is_policy = is_misspelt_policy || section == "policy";
    let meant = match table.iter().next() {
        Some((slot, _)) if is_misspelt_policy => join("policy", slot.get_ref()),
        _ => join(section, key),
    };

    let all = SECTIONS.iter().map(|(known, _)| *known);
    let known: Vec<&str> = all.filter(|known| !is_policy || is_within(known, "policy")).collect();
    match nearest(&meant, known.iter().copied()) {
        Some(near) => format!("did you mean [{near}]?"),
        None => format!("the sections are {}", known.join(", ")),
    }
}

/// `table` is the key's value, if that is a table.
fn describe_unknown_key(section: &str, key: &str, table: Option<&DeTable<'_>>) -> (String, String) {
    if let Some(table) = table.filter(|_| section.is_empty() || section == "policy") {
        return (format!("there is no section [{}]", join(section, key)), section_hint(section, key, table));
    }

    let message = if section.is_empty() {
        format!("there is no key `{key}` outside a section")
    } else {
        format!("there is no key `{key}` in [{section}]")
    };

    let section_keys: Vec<&ConfigKey> = schema().iter().filter(|entry| entry.section() == section).collect();
    if let Some(near) = nearest(key, section_keys.iter().map(|entry| entry.key())) {
        return (message, format!("did you mean `{near}`?"));
    }
    // The key exists, but in another section.
    if let Some(elsewhere) = schema().iter().find(|entry| entry.key() == key) {
        return (message, format!("`{key}` belongs to [{}]", elsewhere.section()));
    }

    let keys: Vec<&str> = section_keys.iter().map(|entry| entry.key()).collect();
    let hint =
        if keys.is_empty() { "every key is in a section".into() } else { format!("the keys are {}", keys.join(", ")) };
    (message, hint)
}
