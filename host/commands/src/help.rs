//! What the help of both programs shares. clap lays it out, except for the examples, which must work as they are shown.

use clap::Command;

use crate::text::wrap::text_width;

/// The width of the help, unless the terminal is narrower.
pub const WIDTH: usize = 80;

/// What the help of both programs ends with.
pub const CONVENTIONS: &str = "Commands ask the node of --api URL, --config FILE, PINGWARD_API or ./node.toml,
or else http://127.0.0.1:8080. A command that shows a list also takes the word `list`.
Exit codes: 0 done, 1 rejected or failed, 2 wrong usage, 78 the node is retired.";

/// clap would break a long example anywhere, and nobody could copy it.
pub(crate) fn fit_examples(command: Command) -> Command {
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
}
