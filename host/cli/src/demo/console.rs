//! The fault console: reads commands from standard input.

use std::time::Duration;

use config::input::{is_too_large, read_line};
use kernel::model::members::readings::{self, MISSING, NAME_RULE};
use kernel::model::policies::Slot;
use kernel::nearest;
use tokio::sync::mpsc;

use super::cluster::MAX_LAG;

/// Longest line.
const LINE_BYTES: u64 = 64 << 10;
/// Maximum number of commands that wait while another one runs.
pub const MAX_QUEUED_COMMANDS: usize = 16;

/// The text of `help`. With one more line for an error, it just fits on a screen of 80 × 24.
pub const HELP: &str = "  kill NAME           kills the node as with kill -9; a follower is soon banned
  restart NAME        starts the node again with its key and disk
  break NAME          makes the member's mirror stale; its node keeps running
  repair NAME         makes the mirror fresh again
  explain NAME        says why the member has its state, and lists its outages
  pool                lists the mirrors, and whether they may get traffic
  reading NAME t=3.5  makes the follower report a reading; t=none ends that
  lag NAME 300ms      delays all messages from and to the node; 0ms ends that
  partition A,B|C     cuts the network between A,B and C, or around one side
  heal                ends all partitions and delays
  overclaim NAME      claims too much: the node gets nothing but a penalty
  swap SLOT FILE      replaces the `reward`, `ban`, `signing` or `check` policy; FILE may be builtin:NAME, and a config in JSON may follow
  accept rounds|SLOT  accepts the loss of nodes, or a slot's paused decisions
  rollback SLOT       returns to the previous policy
  status              shows the table of all nodes
  help                shows this list
  quit                ends the demo";

const COMMANDS: [&str; 17] = [
    "kill",
    "restart",
    "break",
    "repair",
    "explain",
    "pool",
    "reading",
    "lag",
    "partition",
    "heal",
    "overclaim",
    "swap",
    "accept",
    "rollback",
    "status",
    "help",
    "quit",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsoleCommand {
    /// Kill a node.
    Kill(String),
    /// Start a node again.
    Restart(String),
    /// Make a follower's mirror stale.
    Break(String),
    /// Make a follower's mirror fresh.
    Repair(String),
    /// Explain a member's state.
    Explain(String),
    /// List the pool.
    Pool,
    /// Set a follower's reading.
    Reading {
        /// The node's name.
        follower: String,
        /// The reading's name.
        name: String,
        /// [`MISSING`] removes the reading.
        millionths: i64,
    },
    /// Delay a node's messages.
    Lag {
        /// The node's name.
        name: String,
        /// The delay of each message.
        delay: Duration,
    },
    /// Cut the network into these sides.
    Partition(Vec<Vec<String>>),
    /// End all partitions and delays.
    Heal,
    /// Make a node claim more than it earned.
    Overclaim(String),
    /// Replace a policy.
    Swap {
        /// The policy's slot.
        slot: Slot,
        /// `builtin:NAME` or a path.
        component: String,
        /// Its config as JSON.
        config: Option<String>,
    },
    /// Accept the paused decisions of a slot. `None` = accept the loss of missing nodes.
    Accept(Option<Slot>),
    /// Return to the previous policy.
    Rollback(Slot),
    /// Show the table.
    Status,
    /// Show the commands.
    Help,
    /// End the demo.
    Quit,
}

/// The typed commands. An error is the message to show for an invalid line.
pub type Commands = mpsc::Receiver<Result<ConsoleCommand, String>>;

/// Reads standard input in a separate thread. Nothing waits for that thread, because a read from a terminal cannot be
/// cancelled. If standard input is closed, the demo continues without the console.
pub fn read_commands() -> Option<Commands> {
    let (commands, receiver) = mpsc::channel(MAX_QUEUED_COMMANDS);
    let thread = std::thread::Builder::new().name("console".into()).spawn(move || {
        let mut input = std::io::stdin().lock();
        loop {
            let line = match read_line(&mut input, LINE_BYTES) {
                Ok(line) if !line.is_empty() => line,
                Err(error) if is_too_large(&error) => {
                    let _closed = commands.blocking_send(Err(format!("{error}; no more commands are read")));
                    return;
                }
                Ok(_) | Err(_) => return,
            };

            if let Some(command) = parse(&line)
                && commands.blocking_send(command).is_err()
            {
                return;
            }
        }
    });

    thread.is_ok().then_some(receiver)
}

/// Parses a line; `None` if it is empty. The error is the message to show.
pub fn parse(line: &str) -> Option<Result<ConsoleCommand, String>> {
    let mut words = line.split_whitespace();
    let word = words.next()?;
    let rest: Vec<&str> = words.collect();

    let with_name = |command: fn(String) -> ConsoleCommand| match rest.as_slice() {
        [name] => Ok(command((*name).to_string())),
        _ => Err(format!("write `{word} NAME`, such as `{word} follower-1`")),
    };
    let without_arguments = |command: ConsoleCommand| {
        if rest.is_empty() { Ok(command) } else { Err(format!("`{word}` takes no arguments")) }
    };

    Some(match word {
        "kill" => with_name(ConsoleCommand::Kill),
        "restart" => with_name(ConsoleCommand::Restart),
        "break" => with_name(ConsoleCommand::Break),
        "repair" => with_name(ConsoleCommand::Repair),
        "explain" => with_name(ConsoleCommand::Explain),
        "pool" => without_arguments(ConsoleCommand::Pool),
        "reading" => reading(&rest),
        "lag" => lag(&rest),
        "partition" => partition(&rest),
        "heal" => without_arguments(ConsoleCommand::Heal),
        "overclaim" => with_name(ConsoleCommand::Overclaim),
        "swap" => swap(line, &rest),
        "accept" => match rest.as_slice() {
            ["rounds"] => Ok(ConsoleCommand::Accept(None)),
            [name] => slot(name).map(|slot| ConsoleCommand::Accept(Some(slot))),
            _ => Err("write `accept rounds` or `accept SLOT`, such as `accept ban`".into()),
        },
        "rollback" => match rest.as_slice() {
            [name] => slot(name).map(ConsoleCommand::Rollback),
            _ => Err("write `rollback SLOT`, such as `rollback ban`".into()),
        },
        "status" => without_arguments(ConsoleCommand::Status),
        "help" | "?" => without_arguments(ConsoleCommand::Help),
        "quit" | "exit" => without_arguments(ConsoleCommand::Quit),
        other => {
            let near = nearest(other, COMMANDS.into_iter())
                .map(|near| format!(", did you mean `{near}`?"))
                .unwrap_or_default();
            Err(format!("unknown command `{}`{near}; the commands are:\n{HELP}", crate::client::printable(other)))
        }
    })
}

fn reading(rest: &[&str]) -> Result<ConsoleCommand, String> {
    let usage = "write `reading NAME READING=NUMBER`, such as `reading follower-1 temp=21.4`; `temp=none` removes it";
    let [follower, assignment] = rest else { return Err(usage.into()) };
    let (name, value) = assignment.split_once('=').ok_or(usage)?;
    if !readings::is_name(name) {
        return Err(format!("`{}` cannot name a reading: {NAME_RULE}", crate::client::printable(name)));
    }

    let millionths = match value {
        "none" => MISSING,
        _ => readings::parse(value).map_err(|error| format!("`{}` is {error}", crate::client::printable(value)))?,
    };
    Ok(ConsoleCommand::Reading { follower: (*follower).to_string(), name: name.into(), millionths })
}

fn lag(rest: &[&str]) -> Result<ConsoleCommand, String> {
    let usage = "write `lag NAME 300ms`, such as `lag super-2 300ms`; `0ms` ends the delay";
    let [name, delay] = rest else { return Err(usage.into()) };

    let (number, unit) = match delay.strip_suffix("ms") {
        Some(number) => (number, 1),
        None => (delay.strip_suffix('s').ok_or(usage)?, 1_000),
    };
    let delay = number.parse().ok().and_then(|number: u64| number.checked_mul(unit)).map(Duration::from_millis);

    match delay {
        Some(delay) if delay <= MAX_LAG => Ok(ConsoleCommand::Lag { name: (*name).to_string(), delay }),
        Some(_) => Err(format!("the delay can be at most {} s", MAX_LAG.as_secs())),
        None => Err(usage.into()),
    }
}

fn partition(rest: &[&str]) -> Result<ConsoleCommand, String> {
    let usage = "write `partition A,B|C`, such as `partition super-1|super-2,super-3`; nodes on no side reach all";
    let sides: Vec<Vec<String>> = rest
        .concat()
        .split('|')
        .map(|side| side.split(',').filter(|name| !name.is_empty()).map(str::to_string).collect())
        .collect();

    if sides.iter().any(Vec::is_empty) {
        return Err(usage.into());
    }
    Ok(ConsoleCommand::Partition(sides))
}

fn swap(line: &str, rest: &[&str]) -> Result<ConsoleCommand, String> {
    let usage = "write `swap SLOT FILE`, such as `swap ban my-ban.wasm` or `swap ban builtin:ban-strikes {\"warn\":3}`";
    let [name, component, ..] = rest else { return Err(usage.into()) };
    // The config is the rest of the line after three words, because it may contain spaces.
    let config =
        (0..3).fold(line, |left, _| left.trim_start().split_once(char::is_whitespace).map_or("", |(_, left)| left));
    let config = Some(config.trim().to_string()).filter(|config| !config.is_empty());
    Ok(ConsoleCommand::Swap { slot: slot(name)?, component: (*component).to_string(), config })
}

fn slot(name: &str) -> Result<Slot, String> {
    name.parse().map_err(|error| format!("`{}`: {error}", crate::client::printable(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_every_command() {
        for word in COMMANDS {
            assert!(HELP.lines().any(|line| line.trim().starts_with(word)), "{word}");
        }
        assert_eq!(HELP.lines().count(), COMMANDS.len());

        for line in [
            "kill super-1",
            "restart a",
            "break a",
            "repair a",
            "explain a",
            "pool",
            "reading a t=3.5",
            "reading a t=none",
            "lag a 300ms",
            "partition a,b|c",
            "heal",
            "overclaim a",
            "swap ban a.wasm",
            "accept rounds",
            "accept ban",
            "rollback ban",
            "status",
            "help",
            "quit",
        ] {
            assert!(parse(line).unwrap().is_ok(), "{line}");
        }
    }

    #[test]
    fn a_swap_takes_the_rest_of_the_line_as_config() {
        let command = parse("swap ban builtin:ban-strikes {\"warn\": 3, \"text\": \"a b\"}\n").unwrap().unwrap();
        let config = Some("{\"warn\": 3, \"text\": \"a b\"}".into());
        assert_eq!(command, ConsoleCommand::Swap { slot: Slot::Ban, component: "builtin:ban-strikes".into(), config });

        let command = parse(" swap  reward reward {}").unwrap().unwrap();
        assert_eq!(
            command,
            ConsoleCommand::Swap { slot: Slot::Reward, component: "reward".into(), config: Some("{}".into()) }
        );

        let command = parse("swap reward r.wasm").unwrap().unwrap();
        assert_eq!(command, ConsoleCommand::Swap { slot: Slot::Reward, component: "r.wasm".into(), config: None });
    }

    #[test]
    fn sides_of_a_partition_may_have_spaces() {
        let sides = || vec![vec!["a".to_string(), "b".into()], vec!["c".into()]];
        for line in ["partition a,b|c", "partition a, b | c", "partition a,b |c"] {
            assert_eq!(parse(line).unwrap().unwrap(), ConsoleCommand::Partition(sides()), "{line}");
        }
        let delay = Duration::from_secs(2);
        assert_eq!(parse("lag a 2s").unwrap().unwrap(), ConsoleCommand::Lag { name: "a".into(), delay });
    }

    #[test]
    fn an_invalid_line_gets_a_usage_message() {
        assert_eq!(parse("  \n"), None);
        for (line, expected) in [
            ("kill", "write `kill NAME`"),
            ("break", "write `break NAME`"),
            ("kill a b", "write `kill NAME`"),
            ("swap dance a.wasm", "the slots are `reward`, `ban`"),
            ("swap ban", "write `swap SLOT FILE`"),
            ("accept", "write `accept rounds`"),
            ("accept dance", "the slots are `reward`, `ban`"),
            ("rollback", "write `rollback SLOT`"),
            ("quit now", "`quit` takes no arguments"),
            ("kil a", "did you mean `kill`?"),
            ("reading a temp", "write `reading NAME READING=NUMBER`"),
            ("reading a 2m=1", "`2m` cannot name a reading"),
            ("reading a temp=21,4", "`21,4` is not a number"),
            ("reading a temp=1e10", "`1e10` is not between"),
            ("lag a", "write `lag NAME 300ms`"),
            ("lag a 300", "write `lag NAME 300ms`"),
            ("lag a 61s", "at most 60 s"),
            ("partition", "write `partition A,B|C`"),
            ("partition a|", "write `partition A,B|C`"),
            ("heal a", "`heal` takes no arguments"),
            ("dance a", "the commands are:\n  kill NAME"),
        ] {
            let wrong = parse(line).unwrap().unwrap_err();
            assert!(wrong.contains(expected), "{line}: {wrong}");
        }
    }
}
