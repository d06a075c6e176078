//! Describes the demo's cluster as text: the first line, the lines above the table, and the table's rows.

use api::members::NodeState;
use api::members::explanation::Explanation;
use api::op;
use api::operation::Call;
use kernel::model::members::Member;
use kernel::model::policies::Slot;
use kernel::{Digest, NodeId, State};
use supernode::SuperPart;

use super::{ADMIN_TOKEN, Cluster, DemoNode, FOUNDER};
use crate::client::{ApiClient, printable, query_text};
use crate::demo::mirror::Mirror;
use crate::demo::screen::{Row, Status, token_file};
use crate::failure::Failure;
use crate::text::pluralize;

impl Cluster {
    /// Describes the cluster in one line.
    pub fn greeting(&self) -> String {
        let id = self.read(|state| state.group.cluster.to_string()).unwrap_or_default();
        let flaky = self.flaky();
        let flaky = if flaky.is_empty() { "none of them flaky".into() } else { format!("flaky: {}", flaky.join(", ")) };
        let supers = pluralize(&self.supers.len(), "super", "supers");
        let validators = match self.validators.len() {
            0 => String::new(),
            count => format!(" {},", pluralize(&count, "validator", "validators")),
        };
        let listed = match self.listed.len() {
            0 => String::new(),
            count => format!(" {},", pluralize(&count, "listed mirror", "listed mirrors")),
        };

        format!(
            "cluster {id}: {supers},{validators} {} ({flaky}),{listed} rounds of {}",
            pluralize(&self.followers.len(), "follower", "followers"),
            kernel::base::format::exact_duration(self.round_ms.into())
        )
    }

    /// The current state of the cluster, for the screen.
    pub fn status(&self) -> Status {
        // This is the super of `rest_url`. In a data folder, each super has its own token.
        let rest_super = self.supers.iter().find(|member| member.node.is_some()).or(self.supers.first());
        let token = match rest_super.filter(|member| member.disk.is_none()) {
            Some(member) => format!("in {}", token_file(&member.config.data_dir).display()),
            None => ADMIN_TOKEN.as_deref().unwrap_or("missing").into(),
        };

        Status {
            url: self.rest_url(),
            token,
            source: self.preferred_super().map(|source| source.name().into()),
            overview: self.overview(),
            details: self.details(),
            rows: self.rows(),
        }
    }

    /// A member's explanation, without the evidence.
    pub async fn explain(&self, name: &str) -> Result<String, Failure> {
        self.group().ok_or_else(|| self.no_super_runs())?;
        let url = self.rest_url();
        let call = Call::by_text::<op::Explain>(&query_text(name)).with("read=local");
        let explanation: Explanation = ApiClient::url(&url)?.read(call).await?;

        let mut lines = Vec::new();
        for paragraph in explanation.text.iter().filter(|paragraph| !paragraph.evidence) {
            lines.push(printable(&paragraph.title));
            lines.extend(paragraph.sentences.iter().map(|sentence| format!("  {}", printable(sentence))));
        }
        lines.push(format!("more: pingward explain {name} --evidence --api {url}"));
        Ok(lines.join("\n"))
    }

    fn overview(&self) -> String {
        let state = self.read(|state| {
            let suspect = if state.rounds.suspect_rounds > 0 { ", suspect: no strikes" } else { "" };
            (state.rounds.settled, state.ledger.treasury.0, suspect)
        });
        let up = self.followers.iter().filter(|member| member.node.is_some()).count();
        let followers = pluralize(&self.followers.len(), "follower", "followers");

        match state {
            Some((settled, treasury, suspect)) => format!(
                "round {settled} settled{suspect}   {up} of {followers} running   {} earned",
                pluralize(&0_i64.saturating_sub(treasury), "point", "points")
            ),
            None => format!("no super runs: `restart {FOUNDER}`   {up} of {followers} running"),
        }
    }

    /// A line for each super if there are several, for the records, and for each scheduled or shadow policy.
    fn details(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.supers.len() > 1 {
            let members = self.group().and_then(|group| group.members().ok()).unwrap_or_default();
            let leader = self.preferred_super().map(|leader| leader.key.id());
            lines.extend(self.supers.iter().map(|member| super_line(member, &members, leader)));
        }

        lines.extend(self.records_line());
        if let Some(part) = self.super_part() {
            lines.extend(Slot::ALL.into_iter().flat_map(|slot| policy_lines(part, slot)));
        }
        lines
    }

    /// The state of users' records; `None` without validators.
    fn records_line(&self) -> Option<String> {
        if self.validators.is_empty() {
            return None;
        }

        let up = self.validators.iter().filter(|member| member.node.is_some()).count();
        self.read(|state| {
            let counters = &state.records.counters;
            let quorum = state.quorum();
            let waiting = state.records.index.pending.len();
            let refused = if counters.refused > 0 { format!(", {} refused", counters.refused) } else { String::new() };
            let batches = pluralize(&waiting, "batch", "batches");
            let waiting = if waiting > 0 { format!(", {batches} waiting") } else { String::new() };

            format!(
                "records: {} signed{refused}{waiting}   {up} of {} running, quorum {quorum}",
                counters.signed,
                pluralize(&self.validators.len(), "validator", "validators")
            )
        })
    }

    /// The table's rows, one for each follower and listed mirror.
    fn rows(&self) -> Vec<Row> {
        let rows = |state: Option<&State>| {
            let row = |name, id, fault| row(name, id, fault, self.mirrors.get(&id), state);
            let followers = self.followers.iter().map(|member| row(member.name(), member.key.id(), fault_of(member)));
            followers.chain(self.listed.iter().map(|listed| row(&listed.name, listed.node, None))).collect()
        };
        self.read(|state| rows(Some(state))).unwrap_or_else(|| rows(None))
    }
}

/// A slot's scheduled policy and its shadow, one line each.
fn policy_lines(part: &SuperPart, slot: Slot) -> Vec<String> {
    let name = |state: &State, policy: Option<Digest>| {
        let row = policy.and_then(|policy| state.policies.get(&policy));
        row.map_or_else(|| "none".into(), |row| format!("{} {}", row.description.name, row.description.version))
    };

    let (scheduled, shadow) = part.group.read(|state| {
        let row = &state.slot(slot).row;
        let scheduled = row.scheduled.map(|next| (name(state, next.policy), next.round));
        (scheduled, row.shadow.map(|shadow| name(state, Some(shadow.policy))))
    });

    let mut lines = Vec::new();
    if let Some((next, round)) = scheduled {
        lines.push(format!("next {slot} policy, from round {round} on: {next}"));
    }
    if let (Some(shadow), Some(status)) = (shadow, part.shadows.status(slot)) {
        lines.push(format!(
            "shadow {slot} policy: {shadow}, {}, different decisions for {}",
            pluralize(&status.tally.rounds, "round", "rounds"),
            pluralize(&status.tally.differing_members, "node", "nodes")
        ));
    }
    lines
}

/// A super in one line: its role in the group, its last settled round, the number of attached followers, and its lag.
fn super_line(member: &DemoNode, members: &[raft::Member], leader: Option<NodeId>) -> String {
    let name = member.name();
    let Some(part) = member.super_part() else { return format!("{name:<12} killed: `restart {name}`") };

    let id = member.key.id();
    let row = members.iter().rfind(|row| row.key == id);
    let leads = member.leadership().is_some_and(|now| now.ready);
    let role = match row {
        _ if leads && leader == Some(id) => "leader",
        // A disconnected super still acts as leader, although the others have elected a new one.
        _ if leads => "deposed",
        Some(row) if row.voter => "voter",
        Some(_) => "learner",
        None => "not a member",
    };

    let settled = part.group.read(|state| state.rounds.settled);
    let lag = row.and_then(|row| row.lag).map_or_else(String::new, |lag| format!("   lag {lag}"));
    let unreachable = if row.is_some_and(|row| row.reachable == Some(false)) { "   unreachable" } else { "" };
    format!("{name:<12} {role:<8} round {settled}   {} attached{lag}{unreachable}", part.streams.count())
}

fn fault_of(follower: &DemoNode) -> Option<&'static str> {
    if follower.node.is_none() {
        Some("killed")
    } else if follower.faults.current().offline {
        Some("silent")
    } else {
        None
    }
}

fn row(name: &str, id: NodeId, fault: Option<&str>, mirror: Option<&Mirror>, state: Option<&State>) -> Row {
    let member = state.and_then(|state| state.members.get(&id));
    let wallet = state.map_or(0, |state| state.wallet_balance(&id).0);

    let mut notes: Vec<String> = fault.into_iter().map(Into::into).collect();
    if mirror.is_some_and(Mirror::is_broken) {
        notes.push("broken".into());
    }

    let mut shown = NodeState::Unknown;
    let mut standing = "";
    if let Some((state, member)) = state.zip(member) {
        shown = views::node_state(&id, member, state);
        if !shown.hides_standing(Some(member.hot.standing), state.last_served_ms(member).is_some()) {
            standing = member.hot.standing.name();
        }
        if shown == NodeState::Banned {
            notes.push(format!("until round {}", member.hot.until));
        }
    }

    Row {
        name: name.into(),
        key: id.short(),
        state: shown,
        standing,
        strikes: member.map_or(0, |member| member.hot.strikes),
        earned: member.map_or(0, |member| member.hot.earned.0),
        wallet,
        penalties: member.map_or(0, |member| member.hot.penalties.0),
        rtt_us: member.map_or(0, |member| member.hot.rtt_us),
        note: notes.join(", "),
        is_unclaimed: member.is_some_and(Member::is_unclaimed),
    }
}
