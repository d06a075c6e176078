//! Checks the running node, its ports, and what the supers see: their cluster, version and time, and this node.

use std::net::SocketAddr;
use std::time::Duration;

use api::checks::ServiceView;
use api::directory::ValidatorEntry;
use api::members::{NodeState, StateView};
use api::op;
use api::policies::{PoliciesView, PreviousPolicy};
use api::problem::Code;
use api::rounds::HistoryReach;
use api::status::{Alert, AlertCode, OwnStatus, Status};
use api::typed::Typed;
use config::{Config, PeerAddress, Role};
use follower::role::messages::{Explanation, explain_admission};
use futures_util::future::join_all;
use kernel::base::plain;
use kernel::model::policies::Slot;
use kernel::{NodeId, ProtocolVersion};
use net::connect::{LocalEndpoint, resolve};
use net::dial::{free_port, host_port};
use net::joining::applicant::token_file;
use net::joining::client::{Description, SetupClient, SetupError, answer_calls_back};
use net::joining::token::{UNUSABLE_TOKEN_HINT, read_invitation, try_read_token};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::super::health::local_api;
use super::super::start_command;
use super::{Finding, Verdict, backup, data_files, differences, history, service, sets, url};
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::options::connection::own_port;
use crate::text::format_duration;

const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Above the delay of an answer on any usable network.
const CLOCK_TOLERANCE_MS: u64 = 2_000;
/// Time for the node on this machine to answer. It is shorter than the client's time to connect, which also runs out if
/// the node hangs.
const NODE_TIMEOUT: Duration = Duration::from_secs(4);
const NEW_TOKEN_HINT: &str = "check this machine's network. If the supers have moved or the cluster was created again, \
                              ask the operator for a new token, run `pingward join NEW_TOKEN --no-run` in the node's folder, and restart the node";

pub(super) async fn check(config: &Config) -> Result<Vec<Finding>, Failure> {
    let own_key = NodeKey::load(&config.key_file).ok();
    let key = own_key.clone().map_or_else(NodeKey::generate, Ok).map_err(anyhow::Error::new)?;
    let known = KnownPeers::read_only(&config.data_dir);
    known.set_configured(&config.supers);
    if known.is_retired(key.id()) {
        let hint = "disable its service, and keep its key for the wallet; a new node needs another node.key_file";
        return Ok(vec![Finding::problem("node", "the owner has retired this node, so it does not start", hint)]);
    }

    let mut findings = removed_supers(config, &known);
    let mut supers = known.supers();
    findings.extend(unusable_token(config));

    let api = local_api(config)?;
    // A running node answers a call back with its own key, so the check needs that key.
    let running = timeout(NODE_TIMEOUT, Box::pin(check_running(config, &api, own_key.as_ref().map(NodeKey::id)))).await;
    let can_answer = if running.is_err() {
        findings.push(Finding::problem(
            "node",
            format!("{} is in use, but gives no answer within {} s", api.address(), NODE_TIMEOUT.as_secs()),
            "the node hangs, or was paused with SIGSTOP: see its log, then restart it",
        ));
        false
    } else if let Ok(Some(found)) = running {
        findings.extend(found);
        let current = timeout(NODE_TIMEOUT, current_supers(&api)).await.ok().flatten().unwrap_or_default();
        let is_new = |found: &PeerAddress| supers.iter().all(|named| host_port(named) != host_port(found));
        let added: Vec<PeerAddress> = current.into_iter().filter(is_new).collect();
        supers.extend(added);
        own_key.is_some()
    } else {
        findings.push(Finding::warning("node", "it is not running", start_command(&config.file)));
        listen_instead(config, &key, &mut findings).await
    };

    let port = config.advertise.as_ref().map_or(config.grpc.port(), |address| address.port);
    let call_back = if can_answer && config.role != Role::Follower { Some(port) } else { None };
    findings.extend(check_supers(config, &key, &known, &supers, call_back).await);
    Ok(findings)
}

/// Checks the ports of a node that is not running. Returns whether this process answers calls back in its place.
async fn listen_instead(config: &Config, key: &NodeKey, findings: &mut Vec<Finding>) -> bool {
    listen("listen.rest", config.rest, findings).await;
    let listener = match config.role {
        Role::Follower => None,
        Role::Super | Role::Validator | Role::Bootstrap => listen("listen.grpc", config.grpc, findings).await,
    };

    let Some(listener) = listener else { return false };
    tokio::spawn(answer_calls_back(listener, key.clone()));
    true
}

fn unusable_token(config: &Config) -> Option<Finding> {
    let file = token_file(&config.data_dir);
    let error = try_read_token(&file).err()?;
    Some(Finding::warning("token", format!("cannot use {}: {error}", file.display()), UNUSABLE_TOKEN_HINT))
}

fn removed_supers(config: &Config, known: &KnownPeers) -> Vec<Finding> {
    let removed = config.supers.iter().filter(|to| known.expected_key(to).is_some_and(|key| known.is_removed(key)));
    let finding = |to| {
        let detail = format!("the cluster has removed the super at {}, so this node ignores it", host_port(to));
        let hint = "delete it from cluster.supers; if it has restored a backup, run `pingward join` with a new token";
        Finding::warning("super", detail, hint)
    };
    removed.map(finding).collect()
}

/// `None` if the node does not run. Another node may answer on its port.
async fn check_running(config: &Config, api: &ApiClient, node: Option<NodeId>) -> Option<Vec<Finding>> {
    if let Err(failure) = own_port(config).ok()?.download(op::Startupz, &mut |_| Ok(())).await
        && failure.has_code(Code::NotReady)
    {
        return Some(vec![Finding::problem("node", format!("it is starting: {}", failure.message), "see its log")]);
    }

    let status: Status = match decode(&api.get(op::Status).await.ok()?) {
        Ok(status) => status,
        Err(failure) => return Some(vec![Finding::problem("node", failure.message, failure.hint.unwrap_or_default())]),
    };
    if node.is_some_and(|node| status.node != node) {
        return None;
    }

    // A super's refusal of a validator names the cure.
    let refusal = status.validator.as_ref().and_then(|validator| validator.refused.as_deref());
    let mut findings = vec![match (api.get(op::Readyz).await, refusal) {
        (Ok(_), _) => Finding::ok("node", "it is running and ready"),
        (Err(_), Some(refusal)) => {
            Finding::problem("node", "it is not ready: a super refuses it", plain::line(refusal))
        }
        (Err(failure), None) => {
            let remedy = status.own.as_ref().and_then(|own| own.refused.as_ref()).map(|refused| &*refused.hint);
            Finding::problem("node", format!("it is not ready: {}", failure.message), remedy.unwrap_or("see its log"))
        }
    }];
    findings.extend(status.own.as_ref().and_then(assess_member));
    let health = status.own.as_ref().and_then(|own| own.health.as_ref());
    findings
        .extend(health.iter().flat_map(|health| &health.warnings).map(String::as_str).map(super::health::lost_output));
    if let Some(why) = status.kept.as_ref().and_then(|kept| kept.records_incomplete.clone()) {
        let hint = if status.kept.as_ref().is_some_and(|kept| kept.records_budget_bytes == Some(0)) {
            "free disk space; the node earns without records too"
        } else {
            "the node copies them from the validators; `pingward validators list` shows whether those have them"
        };
        findings.push(Finding::warning("records", why, hint));
    }

    // A super checks the service of the config on request, but in rounds the one that the node declares.
    if status.own.is_some_and(|own| own.service != config.service.as_ref().map(ServiceView::from)) {
        let detail = "the running node declares another service than its config";
        findings.push(Finding::warning("service", detail, "restart the node"));
    }

    if let Some(group) = status.group.as_ref().filter(|group| group.voters > 1) {
        findings.extend(status.round.zip(group.state_ms).map(|(round, ms)| data_files::end_of_files(round, ms)));
    }
    if status.group.as_ref().is_some_and(|group| group.voters == 1 && group.storage == "disk") {
        let missing = server::ClusterMarker::beside(&config.key_file).missing_warning();
        findings.extend(missing.map(|(warning, hint)| Finding::warning("key", warning, hint)));
    }
    findings.extend(status.group.as_ref().map(url::check_own));
    findings.extend(status.group.iter().flat_map(|group| &group.history).flat_map(history::check));
    let last_backup = status.group.as_ref().and_then(|group| group.backup);
    findings.extend(last_backup.map(|last| backup::check(last, config.backup_max_age_hours)));

    if let Some(group) = &status.group
        && let Err(failure) = check_rules(config, api, &group.alerts, &mut findings).await
    {
        let detail = format!("cannot check the cluster's policies and settings: {}", failure.message);
        findings.push(Finding::warning("node", detail, "see its log, and run this command again"));
    }

    if status.group.is_some() {
        match api.read(op::ValidatorKeys).await {
            Ok(directory) => findings.extend(sets::check(&directory)),
            Err(failure) => {
                let detail = format!("cannot check the earlier sets of validators: {}", failure.message);
                findings.push(Finding::warning("validators", detail, "see the node's log, and run this command again"));
            }
        }
    }

    if let Some(validator) = status.validator {
        let checked = validator.checked_round.map(|round| format!("it has checked the rounds up to {round}"));
        findings.extend(checked.map(|detail| Finding::ok("statements", detail)));
        findings.extend(
            validator.signing_policy.map(|policy| Finding::ok("policy", format!("it signs records by {policy}"))),
        );
        findings.extend(validator.unreachable.iter().map(unreachable_validator));
        findings.extend(validator.alerts.into_iter().map(validator_problem));
    }

    let alerts = status.group.into_iter().flat_map(|group| group.alerts);
    let alerts = alerts.filter(|alert| alert.code != HistoryReach::ALERT_CODE);
    findings.extend(alerts.map(|alert| Finding::warning("node", alert.summary, alert.hint)));

    let running = status.version;
    if running != RELEASE {
        let detail = format!("the node runs {running}, but this program is {RELEASE}");
        findings.push(Finding::warning("version", detail, "restart the node to complete its upgrade"));
    }
    Some(findings)
}

fn unreachable_validator(ValidatorEntry { node, name, address }: &ValidatorEntry) -> Finding {
    let name = if name.is_empty() { node } else { name };
    let hint = "if it is down, start it. If it runs, check the firewalls and routes between the two machines";
    Finding::warning("validators", format!("the validator {name} at {address} cannot be reached"), hint)
}

fn validator_problem(alert: Alert) -> Finding {
    let check = match AlertCode::parse(&alert.code) {
        Some(AlertCode::ValidatorUnreachable) => "validators",
        Some(AlertCode::ValidatorFileGone) => "files",
        Some(_) | None => "statements",
    };
    Finding::problem(check, alert.summary, alert.hint)
}

/// Checks the policies and settings of a running super.
async fn check_rules(
    config: &Config,
    api: &ApiClient,
    alerts: &[Alert],
    findings: &mut Vec<Finding>,
) -> Result<(), Failure> {
    // Other reads would wait for a leader, and look like a node that hangs.
    let policies = api.read(op::Policies.with("read=local")).await?;
    findings.extend(earlier_failures(&policies, alerts));

    let settings = api.read(op::Settings.with("read=local")).await?;
    findings.extend(differences::check(config, &settings, &policies));
    Ok(())
}

/// Reports faults whose alert has ended. A policy that fails once per pay day has no alert for most of the time.
fn earlier_failures(policies: &PoliciesView, alerts: &[Alert]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for slot in Slot::ALL {
        let view = policies.slots.get(slot);
        let previous = view.rollback_target().map(PreviousPolicy::from);
        for failure in view.failures.iter().filter(|failure| failure.replaced || failure.is_deterministic()) {
            let headline = failure.headline(slot);
            if !alerts.iter().any(|alert| alert.summary.starts_with(&headline)) {
                let hint = failure.hint(slot, previous.as_ref()).to_string();
                findings.push(Finding::warning("policy", failure.summary(slot), hint));
            }
        }
    }
    findings
}

/// Reports the supers' diagnosis of a running follower, and what threatens its pay.
fn assess_member(own: &OwnStatus) -> Option<Finding> {
    const DETAILS: &str = "`pingward explain` has the details";
    let StateView { state, state_cause, state_cure, .. } = &own.state;
    let hint = state_cure.as_ref().map_or_else(|| DETAILS.to_owned(), |cure| format!("{cure} {DETAILS}"));

    if let Some(standing) = own.standing.as_ref().and_then(Typed::known).filter(|standing| !standing.is_paid()) {
        let reason = own.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        return Some(Finding::problem("member", format!("it is {standing}{reason}"), hint));
    }

    let cause = state_cause.as_ref().and_then(|cause| match state {
        Some(NodeState::NoTraffic) => Some(format!("it gets no traffic: it {cause}")),
        Some(state @ (NodeState::Down | NodeState::Doubtful)) => Some(format!("it is {state}: it {cause}")),
        _ => None,
    });
    let all: Vec<String> = cause.into_iter().chain(own.warning.clone()).collect();
    (!all.is_empty()).then(|| Finding::warning("member", all.join("; "), hint))
}

async fn current_supers(api: &ApiClient) -> Option<Vec<PeerAddress>> {
    api.download(op::Startupz, &mut |_| Ok(())).await.ok()?;
    Some(api.read(op::ValidatorKeys).await.ok()?.super_addresses())
}

async fn listen(key: &str, address: SocketAddr, findings: &mut Vec<Finding>) -> Option<TcpListener> {
    let listener = TcpListener::bind(address).await;
    findings.push(match &listener {
        Ok(_) => Finding::ok("port", format!("{address} is free")),
        Err(error) => Finding::problem("port", format!("cannot listen on {address}: {error}"), format!("change {key}")),
    });
    listener.ok()
}

async fn check_supers(
    config: &Config,
    key: &NodeKey,
    known: &KnownPeers,
    supers: &[PeerAddress],
    call_back: Option<u16>,
) -> Vec<Finding> {
    let invitation = read_invitation(&token_file(&config.data_dir), &config.cluster_id).unwrap_or_default();
    let ask = async |to: &PeerAddress| {
        let port = free_port().unwrap_or(0);
        let from = LocalEndpoint { address: config.connect_from, port };
        let mut client = SetupClient::connect_from(key, known, to, from).await?;
        if client.key == key.id() {
            return Ok(None);
        }
        Ok(Some((client.describe_with(call_back, &invitation).await?, port)))
    };

    let answers: Vec<Result<_, SetupError>> = join_all(supers.iter().map(ask)).await;
    let has_contact = answers.iter().any(|answer| matches!(answer, Ok(Some(_))));
    let reached = supers.iter().zip(&answers).filter(|(_, answer)| answer.is_ok());
    let reached_keys: Vec<NodeId> = reached.filter_map(|(to, _)| known.expected_key(to)).collect();

    let mut findings = Vec::new();
    let mut clock = None;
    let mut answering = Vec::new();
    let mut not_admitted = None;
    let mut urls = Vec::new();
    let advertised = match &config.advertise {
        Some(address) if call_back.is_some() => Some(Advertised::resolve(address, config.role, key.id()).await),
        Some(_) | None => None,
    };

    for (peer, answer) in supers.iter().zip(answers) {
        let to = host_port(peer);
        match answer {
            Ok(None) => {}
            Ok(Some((description, port))) => {
                clock.get_or_insert((description.clock_ahead_ms, description.suspected_offset_ms));
                not_admitted = not_admitted.or(description.not_admitted);
                answering.push(peer.clone());
                urls.extend(description.public_url.clone());

                findings.push(assess_super(&to, &config.cluster_id, &description));
                let follower_port = if config.role == Role::Follower { Some(port) } else { None };
                let mismatch = advertised.as_ref().and_then(|advertised| advertised.assess(&to, &description));
                findings.extend(mismatch.or_else(|| assess_reach(&to, &description, follower_port)));
            }
            Err(error) => {
                let verdict = if has_contact { Verdict::Warning } else { Verdict::Problem };
                let detail =
                    if error == SetupError::Unsupported { format!("{to}: {error}") } else { error.to_string() };
                let finding = if config.role == Role::Super {
                    Finding::ok("super", detail)
                } else if !has_contact {
                    Finding::problem("super", detail, NEW_TOKEN_HINT)
                } else if known.expected_key(peer).is_some_and(|key| reached_keys.contains(&key)) {
                    let detail = format!("the super of {to} answers only at another address");
                    Finding::warning("super", detail, "the node uses that one; you can correct cluster.supers")
                } else {
                    Finding::ok("super", detail)
                };
                findings.push(Finding { verdict, ..finding });
            }
        }
    }

    findings.push(match clock {
        Some(clock) => assess_clock(clock),
        None => Finding::warning(
            "clock",
            "not checked, nor the port from outside: that needs another super",
            "`timedatectl` shows whether NTP is on",
        ),
    });

    if config.role == Role::Follower {
        if answering.is_empty() {
            urls.extend(known.super_urls().into_iter().map(|(_, url)| url));
        }
        findings.push(url::check_supers(&urls).await);
        match not_admitted.map(explain_admission) {
            Some(Explanation { what, remedy }) => findings.push(Finding::problem("member", what, remedy.to_string())),
            None => findings.extend(service::ask_supers(config, key, known, &answering).await),
        }
        findings.extend(service::check_name(config).await);
    }
    findings
}

fn assess_super(address: &str, cluster_id: &str, description: &Description) -> Finding {
    let release = &description.release;
    match (&description.cluster, &description.accept_versions) {
        (None, _) => Finding::warning("super", format!("{address} belongs to no cluster yet"), "see its log"),
        (Some(cluster), _) if cluster.id != cluster_id => Finding::problem(
            "super",
            format!("{address} belongs to the cluster `{}`", cluster.id),
            "correct cluster.id",
        ),
        (_, Some(range)) if !range.accepts(ProtocolVersion::OURS) => Finding::problem(
            "version",
            format!("{address} accepts protocol {range}, but this program speaks {}", ProtocolVersion::OURS),
            format!("install release {release}"),
        ),
        _ if release != RELEASE => Finding::warning(
            "version",
            format!("{address} runs {release}, and this program is {RELEASE}"),
            "upgrade the older one",
        ),
        _ => Finding::ok("super", format!("{address} answers, and runs the same release")),
    }
}

/// The address in `listen.advertise`.
struct Advertised {
    address: String,
    resolved: Vec<SocketAddr>,
    /// How to make this address and the one that the supers use agree.
    hint: String,
}

impl Advertised {
    async fn resolve(at: &PeerAddress, role: Role, node: NodeId) -> Self {
        let address = host_port(at);
        let if_right = match role {
            Role::Validator => {
                format!(
                    "; if this validator has moved, ask the operator to run: pingward validators add {node}@{address}"
                )
            }
            Role::Super => "; if this super has moved, restart it, and correct cluster.supers of all supers".into(),
            Role::Follower | Role::Bootstrap => String::new(),
        };

        let hint = format!("correct listen.advertise, unless other machines reach this node there{if_right}");
        Self { resolved: resolve(&at.host, at.port).await.unwrap_or_default(), address, hint }
    }

    /// A super calls back the address that the cluster has stored, or else the one from which the node has called. If
    /// that is another one, the call does not test this address.
    fn assess(&self, super_address: &str, description: &Description) -> Option<Finding> {
        let (called, has_answered) = description.call_back.as_ref()?;
        if *called == self.address || called.parse::<SocketAddr>().is_ok_and(|called| self.resolved.contains(&called)) {
            return None;
        }

        let (verdict, result) =
            if *has_answered { (Verdict::Warning, "reaches") } else { (Verdict::Problem, "cannot reach") };
        let detail =
            format!("{super_address} {result} this node at {called}, but listen.advertise is {}", self.address);
        Some(Finding { verdict, ..Finding::warning("port", detail, &self.hint) })
    }
}

/// `follower_port` is the port from which a follower has connected.
fn assess_reach(address: &str, description: &Description, follower_port: Option<u16>) -> Option<Finding> {
    let seen = description.seen_as;
    Some(match (&description.call_back, follower_port) {
        (Some((own, true)), _) => Finding::ok("port", format!("{address} reaches this node at {own}")),
        (Some((own, false)), _) => Finding::problem(
            "port",
            format!("{address} cannot reach this node at {own}"),
            format!("open or forward that port, and check listen.grpc and listen.advertise{}", stale_name_hint(own)),
        ),
        (None, Some(port @ 1..)) if description.requires_declared_port && port != seen.port() => Finding::problem(
            "port",
            format!("a router changes this machine's port {port} to {}, which the supers do not accept", seen.port()),
            "let the router keep source ports, or ask the operator to set round.require_declared_port = false",
        ),
        (None, Some(_)) => {
            Finding::ok("port", format!("{address} sees this node as {}; a follower needs no open port", seen.ip()))
        }
        (None, None) => return None,
    })
}

/// The caller resolves a name itself, so this machine cannot tell which address it has called.
fn stale_name_hint(address: &str) -> &'static str {
    if address.parse::<SocketAddr>().is_ok() {
        return "";
    }
    "; also check that the name resolves to this machine's present address on that super, whose DNS or /etc/hosts may \
     be stale"
}

/// `suspected_ms`: see [`Description::suspected_offset_ms`].
fn assess_clock((ahead_ms, suspected_ms): (i64, Option<i64>)) -> Finding {
    if ahead_ms.unsigned_abs() <= CLOCK_TOLERANCE_MS {
        return Finding::ok("clock", "it agrees with the cluster's time");
    }

    let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
    let detail = format!("it is {} {direction} the cluster's time", format_duration(ahead_ms.unsigned_abs()));
    // A clock that is nearer to the time that the supers suspect than to the cluster's time supports their doubt.
    let hint = if suspected_ms.is_some_and(|suspected_ms| ahead_ms.abs_diff(suspected_ms) < ahead_ms.unsigned_abs()) {
        "the cluster's time is probably the wrong one: tell its operator, who sees the cure in `pingward status`"
    } else {
        "this machine's clock is probably the wrong one; switch on NTP: timedatectl set-ntp true"
    };
    Finding::warning("clock", detail, hint)
}

#[cfg(test)]
mod tests {
    use api::policies::FailureView;
    use kernel::ClusterId;

    use super::*;

    #[test]
    fn a_fault_that_will_repeat_is_reported_after_its_alert_has_ended() {
        let failure =
            |kind: &'static str| FailureView { kind: Some(Typed::read(kind.into())), ..FailureView::default() };
        let mut policies = PoliciesView::default();
        policies.slots.reward.failures =
            vec![failure("deadline"), FailureView { message: Some("too many".into()), ..failure("points") }];
        assert_eq!(earlier_failures(&policies, &[]).len(), 1, "a timeout may come from a busy machine");
        let alert = Alert::new("policy_failing", failure("points").summary(Slot::Reward), "");
        assert!(earlier_failures(&policies, &[alert]).is_empty());
    }

    fn description() -> Description {
        Description {
            cluster: Some(ClusterId { id: "lab".into(), ..ClusterId::default() }),
            ancestors: Vec::new(),
            restored_ms: 0,
            replicas: Vec::new(),
            replicas_at: 0,
            log_ends: Vec::new(),
            payouts: [].into(),
            time_ms: 0,
            clock_ahead_ms: 0,
            suspected_offset_ms: None,
            release: RELEASE.into(),
            accept_versions: None,
            requires_declared_port: true,
            seen_as: "192.0.2.1:4000".parse().unwrap(),
            supers: Vec::new(),
            call_back: None,
            not_admitted: None,
            public_url: None,
            round_trip: None,
        }
    }

    #[tokio::test]
    async fn a_call_back_to_another_address_than_the_advertised_one_is_reported() {
        let node = NodeKey::from_seed(&[1; 32]).id();
        let assess = async |advertise: &str, has_answered| {
            let advertised =
                Advertised::resolve(&config::parse_address(advertise).unwrap(), Role::Validator, node).await;
            advertised
                .assess("a:1", &Description { call_back: Some(("127.0.0.1:7".into(), has_answered)), ..description() })
        };

        assert!(assess("127.0.0.1:7", true).await.is_none() && assess("localhost:7", true).await.is_none());

        let unchecked = assess("127.0.0.9:7", true).await.unwrap();
        assert_eq!(unchecked.verdict, Verdict::Warning);
        assert_eq!(unchecked.detail, "a:1 reaches this node at 127.0.0.1:7, but listen.advertise is 127.0.0.9:7");

        let moved = assess("127.0.0.1:8", false).await.unwrap();
        assert_eq!(moved.verdict, Verdict::Problem);
        assert!(moved.hint.unwrap().ends_with(&format!("validators add {node}@127.0.0.1:8")));
    }

    #[tokio::test]
    async fn a_node_that_hangs_and_a_retired_node_are_named() {
        let dir = tempfile::tempdir().unwrap();
        // The system accepts connections for this listener, and nothing reads them.
        let hanging = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut config = Config::in_memory(Role::Follower, "follower-1", dir.path());
        config.rest = hanging.local_addr().unwrap();
        let first = check(&config).await.unwrap().remove(0);
        assert!(first.verdict == Verdict::Problem && first.detail.contains("gives no answer"), "{first:?}");

        let (key, _) = NodeKey::load_or_create_for(&config.key_file, &config.data_dir).unwrap();
        KnownPeers::open(&config.data_dir).unwrap().set_retired(key.id());
        let first = check(&config).await.unwrap().remove(0);
        assert!(first.verdict == Verdict::Problem && first.detail.contains("retired"), "{first:?}");
    }

    #[test]
    fn a_suspended_member_is_a_problem_with_its_reason() {
        let own = |standing: &'static str| OwnStatus {
            standing: Some(Typed::read(standing.into())),
            reason: Some("far behind".into()),
            ..OwnStatus::default()
        };
        let finding = assess_member(&own("suspended")).unwrap();
        assert_eq!((finding.verdict, &*finding.detail), (Verdict::Problem, "it is suspended: far behind"));
        assert!(assess_member(&own("good")).is_none());
    }

    #[test]
    fn differences_from_a_super_are_reported() {
        let same = description();
        let newer = Description { release: "9.0.0".into(), ..same.clone() };
        let strict = Description { accept_versions: Some(">=9.0".parse().unwrap()), ..newer.clone() };
        let verdicts = [&same, &newer, &strict].map(|description| assess_super("a:1", "lab", description).verdict);
        assert_eq!(verdicts, [Verdict::Ok, Verdict::Warning, Verdict::Problem]);
        assert_eq!(assess_super("a:1", "other", &same).verdict, Verdict::Problem);
        let from_port = |port| assess_reach("a:1", &same, Some(port)).unwrap().verdict;
        assert_eq!([4_000, 7_101].map(from_port), [Verdict::Ok, Verdict::Problem]);
    }

    #[test]
    fn a_name_that_a_super_cannot_reach_may_resolve_to_another_address() {
        let suspects_name = |own: &str| {
            let description = Description { call_back: Some((own.into(), false)), ..description() };
            assess_reach("a:1", &description, None).unwrap().hint.unwrap().contains("the name resolves")
        };
        assert_eq!(["s3.lab:7001", "10.0.0.3:7001", "[::1]:7001"].map(suspects_name), [true, false, false]);
    }

    #[test]
    fn the_hint_names_the_clock_that_is_wrong() {
        assert_eq!(assess_clock((-7_200_000, None)).detail, "it is 2 h behind the cluster's time");
        let blames_cluster = |suspected_ms| !format!("{:?}", assess_clock((-7_200_000, suspected_ms))).contains("NTP");
        assert_eq!([None, Some(-7_260_000), Some(7_200_000)].map(blames_cluster), [false, true, false]);
    }
}
