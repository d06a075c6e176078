//! `pingward notify watch`: sends notifications about some nodes, from the public API of a super.
//!
//! An event only makes a read sooner. The notifications follow from the node's condition, so it does not matter which
//! super answers, whether events were missed, or whether the super has a stream for this watcher.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::events::{EventKind, WarningEvent};
use api::members::{NodeDetail, OwnerEvent};
use api::op;
use api::problem::Code;
use api::standing::MoveView;
use api::status::Status;
use clap::Args;
use clap::builder::PossibleValuesParser;
use config::{Audience, NotifyConfig, parse_public_url};
use kernel::NodeId;
use local::json_file::JsonFile;
use local::retry::RetryDelay;
use net::cluster_time::system_time_ms;
use notify::delivery::{is_queue_file, select};
use notify::senders::watcher::Reported;
use notify::{Kind, Notification, Sink};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout_at};

use super::HookOptions;
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::files::{Destination, Existing, OwnFile};
use crate::hooks::{self, Hook};
use crate::options::connection::ConnectionOptions;
use crate::options::duration::duration_ms;
use crate::options::logs::Logs;
use crate::options::output::Format;
use crate::options::resolve;
use crate::stream::{LiveStream, Update};
use crate::text::{format_utc, print};

/// The events after which something may have changed.
const EVENT_KINDS: &str = "kinds=standing,warning,owner,round";
/// Shortest and longest time between two readings of all nodes, and between two attempts to connect.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// Each node lengthens the shortest time between two readings, so that short rounds cause few requests.
const PAUSE_PER_NODE: Duration = Duration::from_millis(100);

const STATE_FILE: OwnFile =
    OwnFile { name: "the state of a watcher", matches: |content| serde_json::from_slice::<Reported>(content).is_ok() };
const QUEUE_FILE: OwnFile = OwnFile { name: "a watcher's undelivered notifications", matches: is_queue_file };

/// Watch nodes, and send notifications about them until Ctrl-C
///
/// A dead node cannot report its own failure, so run this on another machine. It needs no key. It prints
/// each notification, and sends it to the hooks. At its start it reports the problems that exist already.
///
/// With --config, it uses the hooks in that file. With several --api, the next super is used when one fails.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  PINGWARD_NOTIFY__WEBHOOK=https://chat.example.org/hooks/TOKEN pingward notify watch follower-1 8a88e3dd --audience people
  pingward notify watch follower-1 --api http://10.0.0.1:8080 --api http://10.0.0.2:8080 -- ./page.sh")]
pub struct Watch {
    /// Each node's key, at least 8 digits of it, or its name; the default is the follower of --config
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// Report a node as offline, or the supers as silent, after this time without an answer
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = duration_ms)]
    offline_after: u64,
    /// Report only these kinds of notifications, separated by commas
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', value_parser = PossibleValuesParser::new(Kind::NAMES))]
    kinds: Vec<String>,
    /// Who reads the hooks: people get only messages with a text, programs also get each symptom at once
    #[arg(long, value_name = "WHO", value_parser = PossibleValuesParser::new(Audience::NAMES))]
    audience: Option<String>,
    /// Store the reported problems in this file and undelivered ones beside it, so that a restart repeats and loses nothing
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    hooks: HookOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    logs: Logs,
}

impl Watch {
    pub async fn run(mut self) -> Result<(), Failure> {
        if self.nodes.is_empty() {
            self.connection = self.connection.with_default_config();
            self.nodes.push(self.connection.require_own_node()?.to_string());
        }

        let mut config = self.hooks.load(self.connection.config_file())?;
        if !self.kinds.is_empty() {
            config.kinds = self.kinds;
        }
        config.audience = self.audience.as_deref().and_then(Audience::parse).unwrap_or(config.audience);

        let state = self.state.as_deref().map(|state| find_state_file(state, &config)).transpose()?;
        let apis = self.connection.apis()?;
        let _flush_guard = self.logs.start("info")?;
        let offline_after = Duration::from_millis(self.offline_after);
        let (file, mut reported) = JsonFile::open::<Reported>(state);

        let mut nodes = Ok(Vec::new());
        for api in &apis {
            nodes = find_nodes(api, &self.nodes, &reported).await;
            if nodes.is_ok() {
                break;
            }
        }
        reported.watch(nodes?);

        let listen = |kind| signal(kind).map_err(|error| Failure::plain(format!("cannot handle signals: {error}")));
        let mut terminate = listen(SignalKind::terminate())?;
        let mut interrupt = listen(SignalKind::interrupt())?;

        let notifier = hooks::start(&config, self.state.as_deref());
        let sink = notifier.sink();
        let format = self.connection.output.output;
        let mut watcher =
            Watcher { reported, file, offline_after, config, sink, format, outage: None, super_url: None, round: None };

        let ended = tokio::select! {
            ended = Box::pin(watcher.run(&apis)) => ended,
            _ = terminate.recv() => Ok(()),
            _ = interrupt.recv() => Ok(()),
        };
        notifier.finish().await;
        ended
    }
}

/// The file behind `--state`. Fails if that file, or the file of a hook beside it, has anything else.
fn find_state_file(state: &Path, config: &NotifyConfig) -> Result<PathBuf, Failure> {
    let destination = Destination::find(state, Existing::ReplaceOwn(STATE_FILE))?;
    let Some(file) = destination.file() else {
        return Err(Failure::usage("the state cannot be stored in a pipe or a device", "name a file in --state"));
    };

    Hook::all(config).iter().try_for_each(|hook| QUEUE_FILE.check(&hook.queue_file(state)))?;
    Ok(file.into())
}

/// The key of each named follower. A name keeps the key that it had in an earlier run, and needs no super then.
async fn find_nodes(api: &ApiClient, names: &[String], reported: &Reported) -> Result<Vec<(String, NodeId)>, Failure> {
    let mut nodes = Vec::new();
    for name in names {
        let node = match reported.key_of(name) {
            Some(node) => node,
            None => find_follower(api, name).await?,
        };
        nodes.push((name.clone(), node));
    }
    Ok(nodes)
}

/// A key that the cluster does not know is no error: the node may have been removed since the last run.
async fn find_follower(api: &ApiClient, name: &str) -> Result<NodeId, Failure> {
    let node = resolve::node(api, name).await?;
    let detail = match read_detail(api, node).await {
        // The first reading reports the replacement, and continues with the new key.
        Err(failure) if successor(&failure).is_some() => None,
        detail => detail?,
    };

    if detail.is_some_and(|detail| detail.node.standing.is_none()) {
        let hint = "`pingward nodes --role follower` lists the followers";
        return Err(Failure::new(format!("`{name}` is not a follower"), hint));
    }
    Ok(node)
}

/// `None` if the cluster does not know the node.
async fn read_detail(api: &ApiClient, node: NodeId) -> Result<Option<NodeDetail>, Failure> {
    match api.read(op::Node(node)).await {
        Err(failure) if failure.has_code(Code::UnknownNode) => Ok(None),
        answer => answer.map(Some),
    }
}

/// The key that has replaced the one in a request.
fn successor(failure: &Failure) -> Option<NodeId> {
    NodeId::parse(failure.fact("successor").filter(|_| failure.has_code(Code::KeyReplaced))?.as_str()?).ok()
}

/// The node that an update is about; `None` if it can concern any node.
fn node_of(update: &Update) -> Option<NodeId> {
    let Update::Event(event) = update else { return None };
    let node = match EventKind::parse(&event.kind)? {
        EventKind::Standing => decode::<MoveView>(&event.data).ok()?.node,
        EventKind::Warning => decode::<WarningEvent>(&event.data).ok()?.node,
        EventKind::Owner => {
            decode::<OwnerEvent>(&event.data).ok().map(|event| event.former_key.unwrap_or(event.node))?
        }
        _ => return None,
    };
    node.known()
}

struct Watcher {
    reported: Reported,
    file: JsonFile,
    offline_after: Duration,
    config: NotifyConfig,
    sink: Option<Sink>,
    format: Format,
    outage: Option<Outage>,
    /// Where links lead: to the console of the super that answered last.
    super_url: Option<String>,
    /// The last round after which all nodes were read.
    round: Option<u64>,
}

/// A period in which no super answers.
struct Outage {
    since: Instant,
    delay: RetryDelay,
}

impl Watcher {
    /// Ends only if the token fails for every super, in a way that no retry can mend. The hooks learn of that first.
    async fn run(&mut self, apis: &[ApiClient]) -> Result<(), Failure> {
        let mut refusals = 0;
        for api in apis.iter().cycle() {
            let Err(failure) = Box::pin(self.follow(api)).await;
            refusals = if api.needs_restart(&failure) { refusals + 1 } else { 0 };

            let delay = RetryDelay::new(MIN_PAUSE, MAX_PAUSE);
            let outage = self.outage.get_or_insert(Outage { since: Instant::now(), delay });
            let wait = outage.delay.after_failure();
            tracing::warn!(api = api.address(), error = failure.message, retry_in_s = wait.as_secs(), "cannot watch");

            if outage.since.elapsed() >= self.offline_after {
                let alert = self.reported.begin_outage(&failure.message, system_time_ms());
                self.report(Vec::from_iter(alert)).await;
                if refusals >= apis.len() {
                    return Err(failure);
                }
            }
            sleep(wait).await;
        }
        Ok(())
    }

    /// Follows one super until a read fails.
    async fn follow(&mut self, api: &ApiClient) -> Result<Infallible, Failure> {
        let mut status: Status = api.read(op::Status).await?;
        // The reader of a message may be unable to use the address that this process uses.
        let announced = status.group.take().and_then(|group| group.public_url);
        self.super_url = announced.into_iter().chain([api.address()]).find_map(|url| parse_public_url(&url).ok());
        tracing::info!(api = api.address(), nodes = self.reported.nodes().len(), "watching");

        let mut stream = LiveStream::new(vec![api.clone()], op::Events.with(EVENT_KINDS));
        loop {
            self.read_all(api, status.round).await?;
            self.follow_events(api, &mut stream).await?;
            status = api.read(op::Status).await?;
        }
    }

    /// Reads all nodes, because one that was shut down, or is missing in suspect rounds, causes no event. `round` is the
    /// last settled one.
    async fn read_all(&mut self, api: &ApiClient, round: Option<u64>) -> Result<(), Failure> {
        for node in self.reported.nodes() {
            self.read_node(api, node).await?;
        }

        self.outage = None;
        let mut changes = Vec::from_iter(self.reported.end_outage(system_time_ms()));
        if std::mem::replace(&mut self.round, round) != round {
            changes.extend(self.reported.end_round(system_time_ms()));
        }
        self.report(changes).await;
        Ok(())
    }

    /// Follows the events until it is time to read all nodes.
    async fn follow_events(&mut self, api: &ApiClient, stream: &mut LiveStream) -> Result<(), Failure> {
        let nodes = u32::try_from(self.reported.nodes().len()).unwrap_or(u32::MAX);
        let earliest = Instant::now() + (PAUSE_PER_NODE * nodes).clamp(MIN_PAUSE, MAX_PAUSE);
        let mut next_reading = Instant::now() + (self.offline_after / 2).clamp(MIN_PAUSE, MAX_PAUSE);

        while let Ok(update) = timeout_at(next_reading, stream.next()).await {
            match node_of(&update) {
                Some(node) if self.reported.watches(&node) => self.read_node(api, node).await?,
                Some(_) => {}
                None => next_reading = next_reading.min(earliest),
            }
        }
        Ok(())
    }

    async fn read_node(&mut self, api: &ApiClient, node: NodeId) -> Result<(), Failure> {
        let changes = match read_detail(api, node).await {
            Ok(detail) => self.reported.update(node, detail.as_ref(), self.offline_after, system_time_ms()),
            Err(failure) => {
                let new_key = successor(&failure).ok_or(failure)?;
                vec![self.reported.replace_key(node, new_key, system_time_ms())]
            }
        };

        if !changes.is_empty() {
            self.report(changes).await;
        }
        Ok(())
    }

    async fn report(&mut self, notifications: Vec<Notification>) {
        notifications.into_iter().for_each(|notification| self.send(notification));
        if let Some(sink) = &self.sink {
            sink.store().await;
        }
        self.file.store(&self.reported).await;
    }

    fn send(&self, notification: Notification) {
        let notification = notification.linked_to(self.super_url.as_deref());
        let Some(notification) = select(&self.config, notification) else { return };

        let Notification { kind, time_ms, text, link, .. } = &notification;
        let line = match self.format {
            Format::Json => format!("{}\n", json!(notification)),
            Format::Table if notification.is_symptom => String::new(),
            Format::Table => {
                let link = link.as_ref().map(|link| format!(" {link}")).unwrap_or_default();
                format!("{}  {:9}  {text}{link}\n", format_utc(*time_ms), kind.name())
            }
        };

        if let Some(sink) = &self.sink {
            sink.send(notification);
        }
        // The hooks must go on even if the output is closed or its disk is full.
        if let Err(failure) = print(&line) {
            tracing::warn!(error = failure.message, "cannot print a notification");
        }
    }
}
