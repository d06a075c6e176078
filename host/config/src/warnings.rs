//! Finds what a valid config says without the effect that its author expects. These are warnings and no errors,
//! because a node that has run with them must still start.

use std::path::Path;

use kernel::nearest;

use crate::paths::unexpanded_part;
use crate::read::{PREFIX, Values, is_override, variable_of};
use crate::schema::{ConfigKey, Kind, ListKind, TextKind, schema};
use crate::{Role, SourceLocation};

pub fn of_keys(values: &Values, role: Role) -> Vec<String> {
    let mut warnings = Vec::new();
    for entry in schema() {
        let Some((value, location)) = values.configured(&entry.name) else { continue };
        let name = &entry.name;

        // A validator accepts this key, but stores every record.
        let is_overruled = role == Role::Validator && name == "records.keep" && value.to_bare_string() == "none";
        if !entry.roles.contains(&role) || is_overruled {
            warnings.push(format!("{location}`{name}` is not read by a {role}"));
        } else if has_placeholder(entry.kind, &value.to_bare_string()) {
            warnings.push(format!("{location}`{name}` is taken literally: nothing replaces `~` or `${{…}}` in it"));
        }
    }
    warnings
}

fn has_placeholder(kind: Kind, text: &str) -> bool {
    match kind {
        Kind::Text(TextKind::Path { .. } | TextKind::Component { .. }) => unexpanded_part(Path::new(text)).is_some(),
        // The program may be a shell.
        Kind::List(ListKind::Command) => false,
        _ => text.contains("${"),
    }
}

/// Names the variables that override nothing, although they nearly name a key. Their values may be secrets.
pub fn of_variables(env: &[(String, String)]) -> Vec<String> {
    let warning = |(name, value): &(String, String)| {
        // The keys named `config` are too far from what people mean by this one.
        if name == "PINGWARD_CONFIG" {
            return Some(format!("{}it has no effect; use --config", SourceLocation::Variable(name.clone())));
        }
        if is_override(name) || is_of_container(name, value, env) {
            return None;
        }
        let key = intended_key(name.to_ascii_uppercase().strip_prefix(PREFIX)?)?;
        let location = SourceLocation::Variable(name.clone());
        Some(format!("{location}it has no effect; did you mean {}?", variable_of(&key.name)))
    };
    env.iter().filter_map(warning).collect()
}

/// Kubernetes and Docker describe each service in variables, such as `PINGWARD_SERVICE_PORT` for one named `pingward`.
fn is_of_container(name: &str, value: &str, env: &[(String, String)]) -> bool {
    let is_of_service = |(other, _): &(String, String)| {
        other
            .strip_suffix("SERVICE_HOST")
            .and_then(|service| name.strip_prefix(service))
            .is_some_and(|rest| rest.starts_with("SERVICE_") || rest.starts_with("PORT"))
    };
    value.starts_with("tcp://") || env.iter().any(is_of_service)
}

/// The key whose name has these letters, also with a typo or without its section.
fn intended_key(words: &str) -> Option<&'static ConfigKey> {
    let letters = |name: &str| name.to_ascii_lowercase().replace(['_', '.', '-'], "");
    let typed = letters(words);
    let names: Vec<String> = schema().iter().map(|entry| letters(&entry.name)).collect();

    // A short word, such as that of `PINGWARD_TOKEN`, is a part of some key's name without meaning that key.
    let similar = names.iter().map(String::as_str).filter(|name| name.len().abs_diff(typed.len()) <= 2);
    let by_name = nearest(&typed, similar).and_then(|near| schema().iter().find(|entry| letters(&entry.name) == near));
    by_name.or_else(|| schema().iter().find(|entry| letters(entry.key()) == typed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(env: &[(&str, &str)]) -> Vec<String> {
        of_variables(&env.iter().map(|&(name, value)| (name.into(), value.into())).collect::<Vec<_>>())
    }

    #[test]
    fn a_near_miss_of_any_key_names_its_variable() {
        for entry in schema() {
            let right = variable_of(&entry.name);
            assert_eq!(warnings(&[(&right, "secret")]), [""; 0]);

            for wrong in [right.replace("__", "_"), right.replace("__", "."), right.to_lowercase()] {
                let expected = format!("environment variable {wrong}: it has no effect; did you mean {right}?");
                assert_eq!(warnings(&[(&wrong, "secret")]), [expected]);
            }
        }

        assert!(warnings(&[("PINGWARD_REST_PUBLIK", "false")])[0].ends_with("PINGWARD_REST__PUBLIC?"));
        assert!(warnings(&[("PINGWARD_DATA_DIR", "/data")])[0].ends_with("PINGWARD_NODE__DATA_DIR?"));
    }

    #[test]
    fn variables_with_another_meaning_get_no_warning() {
        let own = [
            "API",
            "TOKEN",
            "ALLOW_HTTP",
            "JOIN_TOKEN",
            "TEXT",
            "TEST_CACHE",
            "SMALL_RESERVATION",
            "COMMIT",
            "IMAGE",
            "FOLLOWER",
        ];
        for name in own.map(|name| format!("PINGWARD_{name}")) {
            assert_eq!(warnings(&[(&name, "x")]), [""; 0]);
        }

        let of_kubernetes = [
            ("PINGWARD_SERVICE_HOST", "10.0.0.1"),
            ("PINGWARD_SERVICE_PORT", "8080"),
            ("PINGWARD_SERVICE_PORT_REST", "8080"),
            ("PINGWARD_PORT", "tcp://10.0.0.1:8080"),
            ("PINGWARD_PORT_8080_TCP_PORT", "8080"),
        ];
        assert_eq!(warnings(&of_kubernetes), [""; 0]);
    }

    #[test]
    fn every_key_that_a_role_does_not_read_gets_a_warning() {
        for entry in schema().iter().filter(|entry| entry.default.is_some()) {
            for role in Role::ALL {
                let source = format!("{} = {}", entry.name, entry.default.as_deref().unwrap());
                let values = Values::read(Path::new("node.toml"), &source, &[]);
                assert_eq!(values.problems, [], "{source}");
                assert_eq!(of_keys(&values, role).is_empty(), entry.roles.contains(&role), "{source} on a {role}");
            }
        }
    }

    #[test]
    fn a_placeholder_gets_a_warning() {
        for (source, is_literal) in [
            ("node.key_file = '~/old.key'", true),
            ("notify.webhook = 'https://chat.example.org/${TOKEN}'", true),
            ("policy.check.config = { header = '${TOKEN}' }", true),
            ("notify.command = ['sh', '-c', 'echo ${PINGWARD_TEXT}']", false),
        ] {
            let warnings = of_keys(&Values::read(Path::new("node.toml"), source, &[]), Role::Super);
            assert_eq!(warnings.len(), usize::from(is_literal), "{source}");
            assert!(!warnings.concat().contains("TOKEN"), "{warnings:?}");
        }
    }
}
