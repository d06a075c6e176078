//! Lays out the help of a program. The short help has the common commands, and fits one screen. The long help has all
//! commands, in groups by reader. No line is wider than a standard terminal.

use anstream::adapter::strip_str;
use clap::Command;
use clap::builder::Resettable;
use clap::builder::styling::Style;

use crate::text::wrap::{text_width, wrap_with_indent};

/// The width of the help, unless the terminal is narrower.
pub const WIDTH: usize = 80;

/// A heading and its commands. A program shows those that it has.
type Group = (&'static str, &'static [&'static str]);

/// The commands of the short help, in the order in which a newcomer meets them.
const COMMON: Group = (
    "Common commands",
    &["demo", "init", "join", "run", "status", "doctor", "nodes", "explain", "earnings", "check", "pool", "policy"],
);

const HEADING: Style = Style::new().bold().underline();
const LITERAL: Style = Style::new().bold();

const PROGRAM_GROUPS: &[Group] = &[
    ("Run a node", &["demo", "join", "init", "run", "status", "doctor", "health", "config", "key"]),
    (
        "For owners of nodes",
        &[
            "explain",
            "earnings",
            "accounts",
            "claim",
            "transfer",
            "maintenance",
            "object",
            "notify",
            "owner",
            "retire",
            "sign",
            "submit",
        ],
    ),
    (
        "See the network",
        &["nodes", "outages", "rounds", "rewards", "objections", "events", "changes", "forecast", "queue", "pool"],
    ),
    (
        "For operators",
        &["bans", "payout", "compensate", "approve", "token", "operators", "cluster", "validators", "profile"],
    ),
    ("For authors of policies", &["policy", "check"]),
    ("Records and proofs", &["record", "statement", "verify", "audit"]),
    ("This program", &["version", "completions", "manpages"]),
];

const POLICY_GROUPS: &[Group] = &[
    ("For authors", &["new", "build", "check", "inspect", "test", "bench", "capture", "backtest"]),
    ("For operators", &["builtins", "list", "apply", "stage", "status", "shadow", "activate", "accept", "rollback"]),
    ("For approvers", &["approve", "approvers"]),
];

/// What the help of both programs ends with.
pub const CONVENTIONS: &str = "Commands ask the node of --api URL, --config FILE, PINGWARD_API or ./node.toml,
or else http://127.0.0.1:8080. A command that shows a list also takes the word `list`.
Exit codes: 0 done, 1 rejected or failed, 2 wrong usage, 78 the node is retired.";

/// Whether `pingward` has a command of this name.
pub(crate) fn is_command(word: &str) -> bool {
    PROGRAM_GROUPS.iter().any(|(_, names)| names.contains(&word))
}

/// Lays out the help of a program's commands.
pub(crate) fn arrange(program: Command) -> Command {
    let arrange_inner =
        |command: Command| if command.get_name() == "policy" { group(command, POLICY_GROUPS) } else { command };
    let program = fit_examples(group(program.mut_subcommands(arrange_inner), PROGRAM_GROUPS));
    shorten(program).max_term_width(WIDTH)
}

/// clap has only one heading for commands, and one template for the short and the long help. So the list of commands
/// is the text `before-help`, which can differ between the two, and which the template moves below the usage.
fn group(command: Command, groups: &[Group]) -> Command {
    let is_grouped = |name: &&str| groups.iter().any(|(_, names)| names.contains(name));
    let others: Vec<&str> = command.get_subcommands().map(Command::get_name).filter(|name| !is_grouped(name)).collect();
    let list = list_commands(&command, &[groups, &[("Other commands", others.as_slice())]].concat());
    command.before_help(list).help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{{before-help}}{HEADING}Options:{HEADING:#}\n{{options}}{{after-help}}"
    ))
}

/// Leaves the present texts to `--help` and `help`, and gives `-h` and the bare program the common commands.
fn shorten(program: Command) -> Command {
    let all = program.get_before_help().cloned();
    let notes = program.get_after_help().cloned();
    let common = list_commands(&program, &[COMMON]);
    let more = format!("`{} --help` lists all commands. Each command has a --help too.", program.get_name());

    program
        .before_long_help(Resettable::from(all))
        .after_long_help(Resettable::from(notes))
        .before_help(common)
        .after_help(more)
}

/// The visible commands of each group, with their summaries.
fn list_commands(command: &Command, groups: &[(&str, &[&str])]) -> String {
    let find = |name: &&str| command.find_subcommand(name).filter(|inner| !inner.is_hide_set());
    let listed = groups.iter().flat_map(|(_, names)| names.iter().filter_map(find));
    let name_width = listed.map(|inner| inner.get_name().len()).max().unwrap_or_default();

    let line = |inner: &Command| {
        let name = inner.get_name();
        let about = inner.get_about().map(ToString::to_string).unwrap_or_default();
        let indent = name_width + 4;
        let about = wrap_with_indent(&about, WIDTH - indent, 0).join(&format!("\n{:indent$}", ""));
        format!("\n  {LITERAL}{name:name_width$}{LITERAL:#}  {about}")
    };

    let mut blocks = Vec::new();
    for (title, names) in groups {
        let lines: String = names.iter().filter_map(find).map(line).collect();
        if !lines.is_empty() {
            blocks.push(format!("{HEADING}{title}:{HEADING:#}{lines}"));
        }
    }
    blocks.join("\n\n")
}

/// clap would break a long example anywhere, and nobody could copy it.
fn fit_examples(command: Command) -> Command {
    let text = command.get_after_help().map(ToString::to_string);
    let command = match text {
        Some(text) => command.after_help(text.lines().map(fit_example).collect::<Vec<_>>().join("\n")),
        None => command,
    };
    command.mut_subcommands(fit_examples)
}

/// Moves the remark of a long example above it, and continues its command in further lines as a shell does.
fn fit_example(line: &str) -> String {
    let Some(example) = line.strip_prefix("  ").filter(|_| text_width(line) > WIDTH) else { return line.into() };
    let (command, remark) = example.split_once("  ").unwrap_or((example, ""));
    let remark = remark.trim_start_matches([' ', '#']);

    let mut lines: Vec<String> = Vec::new();
    for part in unbreakable_parts(command) {
        match lines.last_mut() {
            Some(last) if text_width(last) + text_width(&part) + "  \\".len() <= WIDTH => *last += &format!(" {part}"),
            Some(_) => lines.push(format!("    {part}")),
            None => lines.push(format!("  {part}")),
        }
    }

    let remark = if remark.is_empty() { String::new() } else { format!("  # {remark}\n") };
    remark + &lines.join(" \\\n")
}

/// The words of a command. A quoted text stays together, and so does an option with its value.
fn unbreakable_parts(command: &str) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    let mut open_quote: Option<char> = None;
    let mut follows_option = false;
    for word in command.split(' ') {
        match parts.last_mut() {
            Some(last) if open_quote.is_some() || (follows_option && !word.starts_with('-')) => {
                *last += &format!(" {word}");
            }
            Some(_) | None => parts.push(word.into()),
        }

        follows_option = word.starts_with("--");
        for c in word.chars().filter(|c| ['"', '\''].contains(c)) {
            open_quote = match open_quote {
                None => Some(c),
                Some(open) if open == c => None,
                Some(open) => Some(open),
            };
        }
    }
    parts
}

/// Breaks the usage lines of a help text with colours, which clap leaves long.
pub fn fit_usage(help: &str) -> String {
    const INDENT: &str = "           ";
    let width = |text: &str| text_width(&strip_str(text).to_string());

    let mut is_usage = false;
    let mut fitted = String::new();
    for line in help.lines() {
        is_usage = (is_usage && !line.is_empty()) || strip_str(line).to_string().starts_with("Usage:");
        let mut used = 0;
        for word in line.split_inclusive(' ') {
            if is_usage && used + width(word.trim_end()) > WIDTH {
                fitted.truncate(fitted.trim_end().len());
                fitted.extend(["\n", INDENT]);
                used = INDENT.len();
            }
            fitted.push_str(word);
            used += width(word);
        }
        fitted.push('\n');
    }
    fitted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_example_can_still_be_pasted_into_a_shell() {
        let line =
            "  pingward object --config node.toml --reason \"my node's route to super-2 was down\" --yes    a remark";
        assert_eq!(
            fit_example(line),
            "  # a remark\n  pingward object --config node.toml \\\n    --reason \"my node's route to super-2 was down\" --yes"
        );
        assert_eq!(fit_example("  pingward nodes    a remark"), "  pingward nodes    a remark");
    }

    #[test]
    fn a_command_without_a_group_is_still_listed() {
        let program = Command::new("pingward").subcommands([Command::new("dance"), Command::new("claim")]);
        let help = arrange(program).render_long_help().to_string();
        assert!(help.contains("For owners of nodes:\n  claim") && help.contains("Other commands:\n  dance"), "{help}");
        assert!(!help.contains("For operators"), "{help}");
    }
}
