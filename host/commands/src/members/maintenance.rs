//! `pingward maintenance`: declares, ends and shows planned maintenance.

use api::kinds::WindowStatus;
use api::members::{MaintenanceList, MaintenanceView, MaintenanceWindow, NextMaintenance};
use api::op;
use api::payload::{MaintenanceEndPayload, MaintenancePayload, Payload};
use clap::{Args, Subcommand};
use kernel::NodeId;
use kernel::base::limits::CLOCK_OFF_MS;
use net::cluster_time::system_time_ms;

use super::several::{Requests, Results};
use crate::block_on;
use crate::client::decode;
use crate::client::pages::List;
use crate::failure::Failure;
use crate::options::duration::duration_ms;
use crate::options::owner::{Owner, OwnerOptions, Validity, node_key};
use crate::options::pages::{Listing, PageOptions};
use crate::options::resolve;
use crate::options::source::ReadOptions;
use crate::options::values::time_ms;
use crate::text::{Columns, duration_text, field, note, short, time};

/// Show planned maintenance; declare or end it for your nodes
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward maintenance declare --config node.toml --for 30m
  pingward maintenance declare --config node.toml --start 2027-01-31T22:00+01:00 --for 2h
  pingward maintenance declare --owner-key owner.key --node home-1 --node home-2 --for 1h
  pingward maintenance end --config node.toml
  pingward maintenance follower-1"
)]
pub struct Maintenance {
    #[command(flatten)]
    show: ShowMaintenance,
    #[command(subcommand)]
    change: Option<OwnersChange>,
}

// The options of `maintenance` without a subcommand. A doc comment would become the command's help.
#[derive(Debug, Args)]
pub struct ShowMaintenance {
    /// Show all windows and the quota of this node: its key, at least 8 digits of it, or its name; the default is the
    /// follower of --config
    node: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

#[derive(Debug, Subcommand)]
pub enum OwnersChange {
    /// Declare a window in which your nodes may be down
    ///
    /// The default policies give a node that is down in the window no strikes, and no points. By default, a node may
    /// have 8 hours of maintenance in any 30 days. An operator needs no key of the node, and uses `maintenance add`.
    #[command(mut_arg("owned_node", OwnerOptions::allow_several))]
    Declare {
        /// Length of the window, such as 30m or 1h30m
        #[arg(long = "for", value_name = "DURATION", value_parser = duration_ms, required_unless_present = "end")]
        duration: Option<u64>,
        /// Start of the window, such as 2027-01-31T22:00Z; the default is the earliest, one round from now
        #[arg(long, value_name = "TIME", value_parser = time_ms)]
        start: Option<u64>,
        /// End of the window, instead of --for
        #[arg(long, value_name = "TIME", value_parser = time_ms, requires = "start", conflicts_with = "duration")]
        end: Option<u64>,
        #[command(flatten)]
        owner: OwnerOptions,
    },
    /// End a window early, or cancel a planned one; the unused time returns to the quota
    #[command(visible_alias = "cancel", mut_arg("owned_node", OwnerOptions::allow_several))]
    End {
        /// Start of the window; the default is the active window, or else the next one of a single or named node
        #[arg(long, value_name = "TIME", value_parser = time_ms)]
        start: Option<u64>,
        #[command(flatten)]
        owner: OwnerOptions,
    },
}

impl Maintenance {
    pub fn run(self) -> Result<(), Failure> {
        match self.change {
            Some(change) => block_on(change.run()),
            None => block_on(self.show.run()),
        }
    }
}

impl OwnersChange {
    pub async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Declare { duration: duration_ms, start: start_ms, end: end_ms, owner } => {
                let payload = |Validity { cluster, sequence, expires_ms, node }| MaintenancePayload {
                    cluster,
                    sequence,
                    expires_ms,
                    node,
                    start_ms,
                    end_ms,
                    duration_ms,
                };

                let selection = Selection::read(&owner).await?;
                let cluster_ms = selection.owners.first().map(|owner| owner.signing.now_ms);
                if let Some(warning) = cluster_ms.and_then(|cluster_ms| clock_warning(system_time_ms(), cluster_ms)) {
                    note(&warning);
                }
                selection.send(payload).await
            }
            Self::End { start: start_ms, owner } => {
                let payload = |Validity { cluster, sequence, expires_ms, node }| MaintenanceEndPayload {
                    cluster,
                    sequence,
                    expires_ms,
                    node,
                    start_ms,
                };

                let mut selection = Selection::read(&owner).await?;
                selection.keep_nodes_with_window(start_ms).await?;
                selection.send(payload).await
            }
        }
    }
}

impl ShowMaintenance {
    pub async fn run(mut self) -> Result<(), Failure> {
        match self.source.named_or_own(self.node)? {
            Some(node) => {
                let node = resolve::node(&self.source.api()?, &node).await?;
                self.source.show(op::NodeMaintenance(node), node_text).await
            }
            None => {
                let api = self.source.api()?;
                let listing = Listing::new(List::new(&api, op::Maintenance, "windows"), self.source.output());
                self.page.show(listing, |page: &MaintenanceList| windows_text(&page.windows)).await.map(drop)
            }
        }
    }
}

/// The nodes for which a command declares or ends maintenance.
struct Selection<'a> {
    requests: Requests<'a>,
    owners: Vec<Owner<'a>>,
    /// Whether these are all nodes of an owner who has several and named none.
    is_all: bool,
}

impl<'a> Selection<'a> {
    /// Checks all nodes before any request is sent, so that a wrong name changes nothing.
    async fn read(options: &'a OwnerOptions) -> Result<Self, Failure> {
        let (api, signer, mut nodes) = options.load_all().await?;
        let is_unnamed = nodes.is_empty();
        if is_unnamed {
            let active = options.request.active_nodes(&api, signer.id()).await?;
            nodes = active.iter().map(node_key).collect::<Result<_, _>>()?;
        }

        let requests = Requests { options: &options.request, api, signer };
        let mut owners = Vec::new();
        for node in &nodes {
            let owner = options.request.connect(requests.api.clone(), requests.signer.clone(), *node).await?;
            if nodes.len() > 1 {
                owner.require_owner().map_err(|failure| failure.at(owner.name()))?;
            }
            owners.push(owner);
        }
        Ok(Self { requests, owners, is_all: is_unnamed && nodes.len() > 1 })
    }

    /// Narrows all nodes of an owner to those that have the window to end: see [`may_end`].
    async fn keep_nodes_with_window(&mut self, start_ms: Option<u64>) -> Result<(), Failure> {
        if !self.is_all {
            return Ok(());
        }

        for owner in std::mem::take(&mut self.owners) {
            if next_own_window(&owner).await?.is_some_and(|window| may_end(&window, start_ms)) {
                self.owners.push(owner);
            }
        }
        if self.owners.is_empty() {
            let hint = "`pingward maintenance` lists the windows; cancel a planned one with --start or --node";
            return Err(Failure::new("none of this owner's nodes has a window to end", hint));
        }
        Ok(())
    }

    async fn send<P: Payload>(&self, payload: impl Fn(Validity) -> P) -> Result<(), Failure> {
        if !self.is_all
            && let [owner] = self.owners.as_slice()
        {
            let Some(answer) = owner.send(None, payload).await? else { return Ok(()) };
            return owner.output().show(&answer, node_text);
        }

        let nodes: Vec<NodeId> = self.owners.iter().map(|owner| owner.node).collect();
        let results = Results {
            heading: "maintenance",
            cell: |answer| decode::<MaintenanceView>(answer).map(|answer| summary_text(&answer)),
            hint: "the others have the change; correct the causes, and repeat the command for these nodes, with --node",
        };
        self.requests.send(&nodes, payload, results).await
    }
}

/// The active or next window that the owner has declared. In the node's details, an operator's window can hide it.
async fn next_own_window(owner: &Owner<'_>) -> Result<Option<MaintenanceWindow>, Failure> {
    let next = owner.detail.as_ref().and_then(|detail| detail.maintenance.clone());
    if !next.as_ref().is_some_and(MaintenanceWindow::is_by_operator) {
        return Ok(next);
    }

    let all: MaintenanceView = owner.api.read(op::NodeMaintenance(owner.node)).await?;
    Ok(all.windows.into_iter().find(is_own_and_open))
}

fn is_own_and_open(window: &MaintenanceWindow) -> bool {
    !window.is_by_operator() && window.status != WindowStatus::Over
}

/// Whether `maintenance end` concerns a node with this next window. A repeated command must not cancel the planned windows
/// of other nodes.
fn may_end(window: &MaintenanceWindow, start_ms: Option<u64>) -> bool {
    match start_ms {
        // A node's later windows are unknown here, so the super decides.
        Some(start_ms) => window.start_ms <= start_ms,
        None => window.is_active(),
    }
}

/// The owner's active and planned windows of a node and its quota, in one line.
fn summary_text(answer: &MaintenanceView) -> String {
    let windows = answer.windows.iter().filter(|window| is_own_and_open(window));
    let windows: Vec<String> = windows.map(|it| format!("{} to {}", time(it.start_ms), time(it.end_ms))).collect();
    let windows = if windows.is_empty() { "none".into() } else { windows.join(", ") };
    format!("{windows}; {} of the quota left", duration_text(answer.available_ms))
}

/// Warns if this machine's clock is not the cluster's, because the owner plans the work by the former.
fn clock_warning(machine_ms: u64, cluster_ms: u64) -> Option<String> {
    let off_ms = machine_ms.abs_diff(cluster_ms);
    if off_ms <= CLOCK_OFF_MS {
        return None;
    }

    let off = duration_text(off_ms);
    let side = if machine_ms < cluster_ms { "behind" } else { "ahead of" };
    Some(format!(
        "warning: this machine's clock is {off} {side} the cluster's time, which is {}; a window counts by that time \
         and by the supers' clocks. If this clock is right, tell the operator before you begin",
        time(cluster_ms)
    ))
}

fn windows_text(windows: &[NextMaintenance]) -> String {
    let mut columns = Columns::new(&["name", "key", "start", "end", "status", "by"]);
    for NextMaintenance { node, name, window, .. } in windows {
        let by = window.reason.as_ref().map_or_else(|| "owner".into(), |reason| format!("operator: {}", field(reason)));
        columns.row([field(name), short(node), time(window.start_ms), time(window.end_ms), field(&window.status), by]);
    }
    columns.text("no maintenance is planned")
}

pub(crate) fn node_text(answer: &MaintenanceView) -> String {
    let row =
        |window| NextMaintenance { node: answer.node.clone(), name: answer.name.clone(), window, others: Vec::new() };
    let windows: Vec<_> = answer.windows.iter().cloned().map(row).collect();
    let available = duration_text(answer.available_ms);
    let quota = duration_text(answer.quota_ms);
    format!("{}quota: {available} left of {quota} in 30 days\n", windows_text(&windows))
}

#[cfg(test)]
mod tests {
    use api::typed::Typed;

    use super::*;

    #[test]
    fn a_declaration_warns_if_the_clock_differs_from_the_cluster_time() {
        assert_eq!(clock_warning(30_000, 0), None);
        assert!(clock_warning(3_600_000, 0).unwrap().contains("ahead of the cluster's time, which is 1970-01-01"));
        assert!(clock_warning(0, 3_600_000).unwrap().contains("behind the cluster's time"));
    }

    #[test]
    fn the_end_of_active_windows_spares_the_planned_ones_of_other_nodes() {
        let window = |start_ms, status: &'static str| MaintenanceWindow {
            start_ms,
            end_ms: 99,
            status: Typed::read(status.into()),
            reason: None,
        };
        let all = [window(1, "active"), window(50, "planned")];
        let ends = |all: &[MaintenanceWindow], start_ms| -> Vec<bool> {
            all.iter().map(|window| may_end(window, start_ms)).collect()
        };

        assert_eq!(ends(&all, None), [true, false]);
        assert_eq!(ends(&all[1..], None), [false]);
        assert_eq!(ends(&all, Some(1)), [true, false]);
    }

    #[test]
    fn durations_need_a_unit_and_times_an_offset_and_both_are_read_as_they_are_shown() {
        for text in ["1h30m", "90min", "1.5h", "1 h 30 min"] {
            assert_eq!(duration_ms(text), Ok(5_400_000), "{text}");
        }
        assert!(["30", "-5m", "0s"].iter().all(|text| duration_ms(text).is_err()));

        for text in
            ["1970-01-01 01:00:00Z", "1970-01-01T02:00+01:00", "1970-01-01 01:00 UTC", "1970-01-01 02:00 +01:00"]
        {
            assert_eq!(time_ms(text), Ok(3_600_000), "{text}");
        }
        assert!(time_ms("2027-01-31T22:00").is_err());
    }
}
