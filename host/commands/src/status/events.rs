//! `pingward events`: shows a node's events.

mod sentences;

use api::events::EventKind;
use api::op;
use clap::Args;
use clap::builder::PossibleValuesParser;
use rest::bus::STORED_EVENTS;
pub use sentences::change_text;
use sentences::line;
use serde_json::json;

use api::operation::Read;

use crate::block_on;
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::output::Format;
use crate::stream::{Event, EventReader, LiveStream};
use crate::text::{note, print_part};

/// Number of past events in a terminal, and before new ones.
const RECENT: usize = 20;

/// Show recent events, and with --follow also new ones
///
/// Events report rounds, changes of standing, bans, claims, records, policies, leaders and operators' changes. A
/// follower's events show only its own results. With --output json, each event is one line of JSON. Events about
/// operators and join tokens need --token-file or the super's --config.
///
/// With --follow, the command reconnects after a lost connection, and shows the event `lagged` if it may have missed
/// events. With several --api, the next node is used when one fails.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward events
  pingward events --kinds ban,change --limit 5
  pingward events --follow --output json | jq .")]
pub struct Watch {
    /// Continue with new events until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Start with the last N events of the chosen kinds; without it, JSON and pipes get all that the node has, and a
    /// terminal or --follow 20
    #[arg(long, value_name = "N")]
    limit: Option<u16>,
    /// Show only these kinds of events, separated by commas
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', value_parser = kind_names())]
    kinds: Vec<String>,
    #[command(flatten)]
    source: ConnectionOptions,
}

impl Watch {
    pub fn run(self) -> Result<(), Failure> {
        if self.follow { block_on(self.follow()) } else { block_on(self.list()) }
    }

    async fn follow(self) -> Result<(), Failure> {
        let call = self.call(self.limit.map_or(RECENT, usize::from));
        let stream = LiveStream::new(self.source.node_apis()?, call);
        Err(stream.follow(|event| print_part(&self.text(&event))).await)
    }

    async fn list(self) -> Result<(), Failure> {
        let api = self.source.node_api()?;
        let output = self.source.output;
        let limit = output.limit(self.limit.map(usize::from), RECENT);

        // A table reads one more event than it shows, to learn whether there are earlier ones.
        let is_table = output.output == Format::Table;
        let call = self.call(limit.map_or(STORED_EVENTS, |limit| STORED_EVENTS.min(limit + usize::from(is_table))));
        let mut reader = EventReader::new(api.stored_events(call, None).await?);

        let mut lines = Vec::new();
        while let Some(event) = reader.next_event().await? {
            let text = self.text(&event);
            if is_table { lines.push(text) } else { print_part(&text)? }
        }

        let left_out = lines.len().saturating_sub(limit.unwrap_or(usize::MAX));
        lines.iter().skip(left_out).try_for_each(|line| print_part(line))?;
        if left_out > 0 {
            note("there are earlier events: a higher --limit shows them");
        }
        if is_table && lines.is_empty() {
            note("no events since the node started");
        }
        Ok(())
    }

    fn call(&self, recent: usize) -> Read<String> {
        let kinds = if self.kinds.is_empty() { String::new() } else { format!("&kinds={}", self.kinds.join(",")) };
        op::Events.with(&format!("recent={recent}{kinds}"))
    }

    fn text(&self, event: &Event) -> String {
        match self.source.output.output {
            Format::Json => format!("{}\n", json!({ "id": event.id, "event": event.kind, "data": event.data })),
            Format::Table => line(&event.kind, &event.data),
        }
    }
}

fn kind_names() -> PossibleValuesParser {
    PossibleValuesParser::new(EventKind::ALL.map(EventKind::name))
}
