//! The part of `main` that all programs share: parsing, failures and exit codes.
//!
//! Exit code 0 = done, 1 = rejected or failed, 2 = wrong command line or missing `--yes`, 78 = the node is retired.
//! A failure shows what happened and, if known, where and how to fix it. With `--output json`, it is one line of JSON.
//! Scripts and container probes rely on 1 for every failure, so only the JSON tells causes apart, in `code` or `cause`.

use std::ffi::OsString;
use std::pin::Pin;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, Parser};

use crate::failure::{Failure, hints};
use crate::options::output::Format;
use crate::program::Program;
use crate::text::{fit_terminal, print, print_coloured};
use crate::{files, help, lists, orphans, renaming};

/// Parses the command line as `C`, passes it to `run`, prints a failure, and returns the exit code.
pub fn main<C: Parser>(program: &Program, run: fn(C) -> Result<ExitCode, Failure>) -> ExitCode {
    orphans::reap_during(&|| run_command(program, run))
}

fn run_command<C: Parser>(program: &Program, run: fn(C) -> Result<ExitCode, Failure>) -> ExitCode {
    if let Some(commit) = program.build.commit {
        rest::metrics::COMMIT.get_or_init(|| commit);
    }
    fit_terminal();

    let arguments: Vec<OsString> = std::env::args_os().collect();
    let done = |()| ExitCode::SUCCESS;
    let (outcome, format) = match parse(definition(program, C::command()), &arguments) {
        Ok((cli, format, options)) => {
            hints::offer_options(options);
            (run(cli), format)
        }
        Err(error) if asks_for_json(&arguments) && error.kind() == ErrorKind::DisplayVersion => {
            (print(&format!("{:#}\n", program.build.facts())).map(done), Format::Json)
        }
        Err(error) if asks_for_json(&arguments) && error.use_stderr() => {
            usage_failure(&error).print(true);
            return ExitCode::from(2);
        }
        Err(error) if error.use_stderr() => {
            // If standard error is closed, the error cannot be shown anywhere.
            let _ = error.print();
            return ExitCode::from(2);
        }
        // clap also returns the text of `--help` and `--version` as an error.
        Err(text) => (print_coloured(&text.render().ansi().to_string()).map(done), Format::Table),
    };

    exit_code(outcome, format)
}

/// Reports the outcome of a command, and chooses the exit code for it.
fn exit_code(outcome: Result<ExitCode, Failure>, format: Format) -> ExitCode {
    match outcome {
        Ok(code) => {
            crate::options::confirm::warn_if_not_previewed();
            code
        }
        Err(failure) if failure.output_closed => ExitCode::SUCCESS,
        Err(failure) => {
            failure.print(format == Format::Json);
            match failure {
                Failure { is_usage_error: true, .. } => ExitCode::from(2),
                // `EX_CONFIG` of sysexits.h, after which the systemd unit does not restart the node.
                Failure { is_permanent: true, .. } => ExitCode::from(78),
                Failure { .. } => ExitCode::FAILURE,
            }
        }
    }
}

/// A program's commands with their help and the checks of their paths, as that program has them.
pub fn definition(program: &Program, command: Command) -> Command {
    help::fit_examples(renaming::adapt(program, files::check_paths(command))).max_term_width(help::WIDTH)
}

/// Parses the command line. Also returns what a failure needs: the output format, and the options of the command.
fn parse<C: Parser>(mut command: Command, arguments: &[OsString]) -> Result<(C, Format, Vec<String>), clap::Error> {
    let arguments = lists::without_word(expand_json(&command, arguments.to_vec()));
    let matches = command.try_get_matches_from_mut(&arguments)?;
    let format = output_format(&matches);
    let cli = C::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
    Ok((cli, format, hints::options_of(&command, &matches)))
}

/// Replaces `--json`, wherever it stands, by the option with which the command prints JSON: its results, or else its
/// log. The arguments after `--` belong to another program.
fn expand_json(program: &Command, mut arguments: Vec<OsString>) -> Vec<OsString> {
    let rest = arguments.split_off(arguments.iter().position(|word| word == "--").unwrap_or(arguments.len()));
    if arguments.iter().any(|word| word == "--json") {
        arguments.retain(|word| word != "--json");
        let command = innermost(program, &arguments);
        let has = |option: &&str| command.get_arguments().any(|argument| argument.get_long() == Some(*option));
        if let Some(option) = ["output", "log-format"].into_iter().find(has)
            && !asks_for_json(&arguments)
        {
            arguments.push(OsString::from(format!("--{option}=json")));
        }
    }

    [arguments, rest].concat()
}

/// The innermost command that a command line names.
fn innermost<'a>(program: &'a Command, arguments: &[OsString]) -> &'a Command {
    let mut command = program;
    for word in arguments.iter().skip(1).filter(|word| *word != "help") {
        let Some(inner) = command.find_subcommand(word) else { break };
        command = inner;
    }
    command
}

/// The `--output` option of the command that runs, which is the innermost one.
fn output_format(matches: &ArgMatches) -> Format {
    match matches.subcommand() {
        Some((_, inner)) => output_format(inner),
        // A command without this option prints text.
        None => matches.try_get_one("output").ok().flatten().copied().unwrap_or_default(),
    }
}

/// Whether a command line that cannot be parsed has the option `--output json` or `--json`.
fn asks_for_json(arguments: &[OsString]) -> bool {
    let arguments: Vec<_> = arguments.iter().map(|argument| argument.to_string_lossy()).collect();
    arguments.iter().any(|argument| ["--json", "--output=json", "-o=json", "-ojson"].contains(&argument.as_ref()))
        || arguments.windows(2).any(|pair| matches!(pair, [a, b] if (a == "--output" || a == "-o") && b == "json"))
}

fn usage_failure(error: &clap::Error) -> Failure {
    let text = error.render().to_string();
    let text = text.strip_prefix("error: ").unwrap_or(&text);
    Failure::usage(text, "`pingward --help` lists the commands, and COMMAND --help the options of one")
}

/// Runs a short request on this thread.
pub fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| Failure::new(format!("cannot start the runtime: {error}"), "check this process's limits"))?;

    // As a trait object, all commands share one copy of the runtime's code.
    let work: Pin<Box<dyn Future<Output = _>>> = Box::pin(work);
    let result = runtime.block_on(work);

    // A pending DNS lookup must not delay the end of the process.
    runtime.shutdown_background();
    result
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::members::nodes;
    use crate::setup::run;
    use crate::status;

    #[derive(Debug, Parser)]
    #[command(version)]
    enum Cli {
        Run(run::Run),
        Status(status::Status),
        Nodes(Box<nodes::Nodes>),
        Earnings(crate::points::earnings::Earnings),
    }

    #[test]
    fn a_failure_is_printed_in_the_format_of_the_innermost_command() {
        let format = |line: &str| {
            let arguments: Vec<OsString> = line.split(' ').map(Into::into).collect();
            let parsed = parse::<Cli>(Cli::command(), &arguments);
            parsed.map(|(_, format, _)| format).map_err(|error| (error.kind(), asks_for_json(&arguments)))
        };

        assert_eq!(format("pingward status --output json").unwrap(), Format::Json);
        assert_eq!(format("pingward nodes set a --class 5 -o json").unwrap(), Format::Json);
        assert_eq!(format("pingward nodes").unwrap(), Format::Table);
        assert_eq!(format("pingward run").unwrap(), Format::Table);

        assert_eq!(format("pingward --version --output json").unwrap_err(), (ErrorKind::DisplayVersion, true));
        assert_eq!(format("pingward nodes -ojson --lmit 5").unwrap_err(), (ErrorKind::UnknownArgument, true));
        assert_eq!(format("pingward nodes --lmit 5").unwrap_err(), (ErrorKind::UnknownArgument, false));
    }

    #[test]
    fn a_wrong_command_line_is_explained_in_json() {
        let error = Cli::try_parse_from(["pingward", "status", "--ouput"]).unwrap_err();
        let json = usage_failure(&error).to_json();
        let detail = json["detail"].as_str().unwrap();
        assert!(detail.starts_with("unexpected argument") && detail.contains("--output"), "{json}");
    }

    fn parse_line(line: &str) -> Result<(Cli, Format, Vec<String>), clap::Error> {
        parse(Cli::command(), &format!("pingward {line}").split(' ').map(Into::into).collect::<Vec<OsString>>())
    }

    #[test]
    fn json_may_stand_anywhere() {
        let parsed = |line: &str| format!("{:?}", parse_line(line).unwrap());
        for (short, long) in [
            ("--json status", "status -o json"),
            ("status --json -o json", "status -o json"),
            ("nodes --json list", "nodes -o json"),
            ("nodes --json set a --class 5", "nodes set a --class 5 -o json"),
            ("run a.toml --json", "run a.toml --log-format json"),
        ] {
            assert_eq!(parsed(short), parsed(long));
        }
        assert!(parsed("earnings -- --json").contains(r#"nodes: ["--json"]"#));
    }

    #[test]
    fn a_typo_gets_a_tip() {
        for (line, tip) in [("statsu", "'status'"), ("nodes --lmit 5", "'--limit'")] {
            let error = parse_line(line).unwrap_err().to_string();
            assert!(error.lines().any(|line| line.contains("tip:") && line.contains(tip)), "{line}: {error}");
        }
    }
}
