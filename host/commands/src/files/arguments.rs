//! The checks that every path on a command line passes.

use std::any::TypeId;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser as _};
use clap::{Arg, Command};
use config::paths::check_expanded;

use super::is_standard;

/// Gives all paths of a program one parser, so that a new argument follows the rules without a line of its own.
pub(crate) fn check_paths(command: Command) -> Command {
    command.mut_args(check_argument).mut_subcommands(check_paths)
}

fn check_argument(argument: Arg) -> Arg {
    if argument.get_value_parser().type_id() != TypeId::of::<PathBuf>() {
        return argument;
    }

    let takes_stream = argument.get_value_names().into_iter().flatten().any(|name| name.ends_with("|-"));
    argument.value_parser(PathBufValueParser::new().try_map(move |path| check(path, takes_stream)))
}

fn check(path: PathBuf, takes_stream: bool) -> Result<PathBuf, String> {
    if is_standard(&path) && !takes_stream {
        return Err("standard input or output is not possible here; name a file or folder, and save or unpack piped \
                    data into a file first"
            .into());
    }

    check_expanded(&path).map_err(|error| error.to_string())?;
    Ok(path)
}
