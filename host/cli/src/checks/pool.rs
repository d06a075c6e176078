//! `pingward pool`: shows the checked endpoints, or keeps them in a file for a load balancer or DNS server.

mod file;
mod format;
mod haproxy;
mod layout;
mod names;
mod publisher;
mod removal;
mod selection;
mod source;
mod watch;
mod weights;

use api::checks::{PoolState, PoolView};
use clap::{Args, Subcommand};
use commands::failure::Failure;
use commands::options::source::ReadOptions;
use commands::text::{Columns, field, pluralize, short, time};

use selection::Selection;

/// Number of nodes that a terminal shows, as in `pingward nodes`.
const TERMINAL_ROWS: usize = 100;
const OFF: &str = "checks are off";
const OFF_HINT: &str = "activate a check, and turn them on with `pingward cluster set checks.mode observe`";
const STALE: &str = "the super has no leader, or settles no rounds";
const STALE_HINT: &str = "`pingward status` shows why";

/// Show the nodes that may get traffic; feed a load balancer
///
/// The pool has the nodes whose service passes its checks. Each super serves it as a mirror list at
/// /v1/pool?format=urls.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward pool
  pingward pool --label country=DE
  pingward pool --list security --family ipv4
  pingward pool --class 2 --output json
  pingward pool watch --out-file /etc/nginx/pool.conf --format nginx -- sh -c 'nginx -tq && nginx -s reload'"
)]
pub struct Pool {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    source: ReadOptions,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    Watch(Box<watch::Watch>),
}

impl Pool {
    pub async fn run(self) -> Result<(), Failure> {
        if let Some(Command::Watch(watch)) = self.command {
            return watch.run().await;
        }
        let output = self.source.output();
        let limit = output.limit(None, TERMINAL_ROWS);
        let api = self.source.api()?;
        let sample = limit.map(|size| format!("sample={size}")).unwrap_or_default();
        let answer = api.get(self.selection.call().with(&sample)).await?;
        output.show(&answer, |pool| pool_text(pool, &self.selection))
    }
}

fn pool_text(pool: &PoolView, selection: &Selection) -> String {
    let remark = match (pool.state, &pool.old) {
        (PoolState::Off, _) => return format!("the pool is empty, because {OFF}; {OFF_HINT}\n"),
        (PoolState::Stale, Some(old)) => {
            let round = old.since_round;
            let at = time(old.since_ms);
            let why = field(&old.text);
            format!("this list is old, from round {round} at {at}: {why}; {STALE_HINT}\n")
        }
        (PoolState::Stale, None) => format!("this list may be old: {STALE}; {STALE_HINT}\n"),
        (PoolState::Current, _) => match pool.trusted_round {
            Some(trusted) if trusted < pool.round => format!("the rounds after round {trusted} were suspect\n"),
            Some(_) | None => String::new(),
        },
    };

    let scope = selection.text();
    if pool.entries.is_empty() {
        let hint = "`pingward explain NODE` shows a node's checks";
        return format!("no node{scope} is in the pool after round {}; {hint}\n{remark}", pool.round);
    }

    let mut columns = Columns::new(&["name", "key", "class", "scheme", "address", "path", "server name"]);
    let rest = pool.rest.unwrap_or_default();
    for entry in &pool.entries {
        columns.row([
            field(&entry.name),
            short(&entry.node),
            field(&entry.class),
            field(&entry.scheme.clone().or_else(|| pool.transport.clone())),
            format!("{}{}", field(&entry.address), if entry.old { " (old)" } else { "" }),
            field(&entry.path),
            field(&entry.server_name),
        ]);
    }

    let more = match rest.entries {
        0 => String::new(),
        more => format!("and {more} more; a pipe or --json gets all\n"),
    };
    let members = pluralize(&(pool.entries.len() + rest.entries), "node", "nodes");
    let old = match pool.entries.iter().filter(|entry| entry.old).count() + rest.old {
        0 => String::new(),
        count => format!(", {count} of them without a current pass"),
    };
    format!("{}{more}{members}{scope} after round {}{old}\n{remark}", columns.text(""), pool.round)
}

#[cfg(test)]
mod tests;
