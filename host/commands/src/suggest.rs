//! Adds a tip to clap's error about an unknown command or option.

use std::ffi::OsString;

use clap::Command;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use kernel::nearest;

use crate::{help, renaming};

/// Words that people know from other programs, each after the command that it follows, and what to type instead.
const USUAL_WORDS: &[(&[&str], &str)] = &[
    (&["ban"], "`pingward bans add` bans a node"),
    (
        &["unban", "bans unban", "bans remove", "bans rm", "bans delete"],
        "`pingward bans lift` ends a ban; an owner asks for that with `pingward object`",
    ),
    (&["log", "logs", "tail"], "`pingward events` shows what happens; a node writes its log to standard error"),
    (&["login", "logout", "auth"], "there is no login: give each command --token-file FILE, or a node's --config FILE"),
    (&["start", "serve", "up"], "`pingward run` starts a node"),
    (&["stop", "restart", "down"], "Ctrl-C or SIGTERM stops a node, and `pingward run` starts it again"),
    (&["list", "ls", "ps", "peers"], "`pingward nodes` lists the nodes"),
    (&["info"], "`pingward status` shows how a node is doing"),
    (
        &["cluster status", "cluster info"],
        "`pingward cluster members` shows the supers, and `pingward status` one node",
    ),
    (&["balance", "wallet", "points"], "`pingward accounts` shows a node's points"),
    (&["uptime"], "`pingward nodes NODE` shows a node's uptime, and `pingward status` the health of the network"),
    (&["console", "dashboard", "web"], "open a node's REST address in a browser, by default http://127.0.0.1:8080"),
    (&["plugin", "plugins"], "plugins are called policies: see `pingward policy`"),
    (&["swap", "policy swap"], "`pingward policy stage SLOT FILE --activate` swaps a policy"),
    (
        &["nodes add"],
        "`pingward nodes sync FILE` adds the URLs in a file, and `pingward token create` invites a node that runs pingward",
    ),
    (&["record sign"], "`pingward record submit FILE` has the validators sign a file"),
    (&["invite"], "`pingward token create` invites a node"),
    (&["earnings --month"], "choose a month with `--from 2027-01 --to 2027-01`"),
];

/// The innermost command that a command line names, the words that lead to it, and the word that follows.
pub(crate) fn innermost<'a>(
    program: &'a Command,
    arguments: &'a [OsString],
) -> (&'a Command, Vec<&'a str>, Option<&'a str>) {
    let mut command = program;
    let mut path = Vec::new();
    for word in arguments.iter().skip(1).map_while(|word| word.to_str()).filter(|word| *word != "help") {
        let Some(inner) = command.find_subcommand(word) else { return (command, path, Some(word)) };
        command = inner;
        path.push(inner.get_name());
    }
    (command, path, None)
}

/// Replaces clap's guess at a command, and its advice to pass an unknown option as a value.
pub(crate) fn add_tip(program: &Command, arguments: &[OsString], mut error: clap::Error) -> clap::Error {
    let (command, path, next) = innermost(program, arguments);
    let mut tips = match error.remove(ContextKind::Suggested) {
        Some(ContextValue::StyledStrs(tips)) => tips,
        Some(_) | None => Vec::new(),
    };
    tips.retain(|tip| !tip.to_string().contains("'-- --"));

    let tip = if error.get(ContextKind::InvalidSubcommand).is_some() {
        error.remove(ContextKind::SuggestedSubcommand);
        next.and_then(|word| usual_word(&path, word).or_else(|| similar_command(command, &path, word)))
    } else {
        error.get(ContextKind::InvalidArg).and_then(|option| usual_word(&path, &option.to_string()))
    };
    if let (Some(word), Some(_), ErrorKind::ArgumentConflict) = (next, &tip, error.kind()) {
        error = unknown_command(program, word, error);
    }
    tips.extend(tip.map(|tip| StyledStr::from(renaming::hint(&tip))));

    if !tips.is_empty() {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}

/// In `nodes add URL`, clap takes the wrong word for the name of a node, and blames the URL.
fn unknown_command(program: &Command, word: &str, mut conflict: clap::Error) -> clap::Error {
    let mut error = clap::Error::new(ErrorKind::InvalidSubcommand).with_cmd(program);
    error.insert(ContextKind::InvalidSubcommand, ContextValue::String(word.into()));
    if let Some(usage) = conflict.remove(ContextKind::Usage) {
        error.insert(ContextKind::Usage, usage);
    }
    error
}

fn usual_word(path: &[&str], word: &str) -> Option<String> {
    let typed = [path, &[word]].concat().join(" ");
    USUAL_WORDS.iter().find(|(words, _)| words.contains(&typed.as_str())).map(|(_, tip)| (*tip).into())
}

fn similar_command(command: &Command, path: &[&str], word: &str) -> Option<String> {
    if path.is_empty() && help::is_command(word) {
        return Some(format!("only the program `pingward` has the command `{word}`"));
    }

    let visible = || command.get_subcommands().filter(|inner| !inner.is_hide_set() && inner.get_name() != "help");
    let line = |words: &[&str]| format!("`pingward {}`", [path, words].concat().join(" "));
    let groups = visible().filter(|group| group.find_subcommand(word).is_some());
    let mut lines: Vec<String> = groups.map(|group| line(&[group.get_name(), word])).collect();
    if lines.is_empty() {
        lines.extend(nearest(word, visible().map(Command::get_name)).map(|name| line(&[name])));
    }

    if lines.is_empty() {
        return None;
    }
    Some(format!("did you mean {}?", lines.join(" or ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swap_leads_to_policy_stage() {
        for tip in [usual_word(&["policy"], "swap"), usual_word(&[], "swap")] {
            assert!(tip.unwrap().contains("policy stage SLOT FILE --activate"));
        }
    }
}
