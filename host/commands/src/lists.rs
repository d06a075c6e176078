//! Lets every command that shows a list take the word `list`, as the commands that only group others do.

use std::ffi::OsString;

/// The commands that show a list without a subcommand.
pub const LISTS: &[&str] = &[
    "bans",
    "changes",
    "cluster members",
    "cluster settings",
    "events",
    "forecast",
    "maintenance",
    "nodes",
    "nodes keys",
    "objections",
    "outages",
    "owner nodes",
    "policy approvers",
    "pool",
    "queue",
    "rewards",
    "rounds",
];

/// Removes a `list` that follows such a command. A subcommand would have to repeat all of its options.
pub fn without_word(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let words: Vec<_> = arguments.iter().skip(1).take(3).map(|word| word.to_string_lossy()).collect();
    let at = words.iter().position(|word| word == "list");
    let at = at.filter(|at| LISTS.contains(&words.get(..*at).unwrap_or_default().join(" ").as_str()));
    if let Some(at) = at {
        arguments.remove(at + 1);
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_word_after_a_list_is_removed() {
        for (line, expected) in [
            ("p bans list --limit 5", "p bans --limit 5"),
            ("p nodes keys list", "p nodes keys"),
            ("p policy list", "p policy list"),
            ("p nodes --name list", "p nodes --name list"),
            ("p bans lift list", "p bans lift list"),
        ] {
            let words = without_word(line.split(' ').map(Into::into).collect());
            assert_eq!(words, expected.split(' ').map(OsString::from).collect::<Vec<_>>());
        }
    }
}
