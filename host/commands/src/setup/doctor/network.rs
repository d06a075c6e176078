//! Checks the running node, its ports, and what the supers see: their cluster, version and time, and this node.

use std::net::SocketAddr;

use api::directory::Directory;
use api::view::Status;
use config::{Config, PeerAddress, Role};
use futures_util::future::join_all;
use kernel::base::id::{NodeId, ProtocolVersion};
use net::dial::{free_port, host_port};
use net::joining::client::{Description, SetupClient, SetupError, answer_calls_back};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use tokio::net::TcpListener;

use super::super::health::local_api;
use super::{Finding, Verdict};
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::text::format_duration;

const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Above the delay of an answer on any usable network.
const CLOCK_TOLERANCE_MS: u64 = 2_000;

pub(super) async fn check(config: &Config) -> Result<Vec<Finding>, Failure> {
    let own_key = NodeKey::load(&config.key_file).ok();
    let key = own_key.clone().map_or_else(NodeKey::generate, Ok).map_err(anyhow::Error::new)?;
    let (mut findings, mut supers) = (Vec::new(), config.supers.clone());
    let api = local_api(config)?;
    // A running node answers a call back with its own key, so the check needs that key.
    let can_answer = if let Some(found) = check_running(&api, own_key.as_ref().map(NodeKey::id)).await {
        findings.extend(found);
        let current = current_supers(&api).await.unwrap_or_default();
        let is_new = |found: &PeerAddress| config.supers.iter().all(|named| host_port(named) != host_port(found));
        supers.extend(current.into_iter().filter(is_new));
        own_key.is_some()
    } else {
        findings.push(Finding::warning(
            "node",
            "it is not running",
            format!("pingward run --config {}", config.file.display()),
        ));
        listen("listen.rest", config.rest, &mut findings).await;
        let listener = match config.role {
            Role::Follower => None,
            Role::Super | Role::Validator | Role::Bootstrap => listen("listen.grpc", config.grpc, &mut findings).await,
        };
        listener.map(|listener| tokio::spawn(answer_calls_back(listener, key.clone()))).is_some()
    };
    let port = config.advertise.as_ref().map_or(config.grpc.port(), |address| address.port);
    let call_back = Some(port).filter(|_| can_answer && config.role != Role::Follower);
    findings.extend(check_supers(config, &key, &supers, call_back).await);
    Ok(findings)
}

/// `None` if the node does not run. Another node may answer on its port.
async fn check_running(api: &ApiClient, node: Option<NodeId>) -> Option<Vec<Finding>> {
    if let Err(failure) = api.download("/startupz", &mut |_| Ok(())).await
        && failure.code.as_deref() == Some("not_ready")
    {
        return Some(vec![Finding::problem("node", format!("it is starting: {}", failure.message), "see its log")]);
    }
    let status: Status = match decode(&api.get("/v1/status").await.ok()?) {
        Ok(status) => status,
        Err(failure) => return Some(vec![Finding::problem("node", failure.message, failure.hint.unwrap_or_default())]),
    };
    if node.is_some_and(|node| status.node != node.to_string()) {
        return None;
    }
    let mut findings = vec![match api.get("/readyz").await {
        Ok(_) => Finding::ok("node", "it is running and ready"),
        Err(failure) => Finding::problem("node", format!("it is not ready: {}", failure.message), "see its log"),
    }];
    let alerts = status.group.into_iter().flat_map(|group| group.alerts);
    findings.extend(alerts.map(|alert| Finding::warning("node", alert.summary, alert.hint)));
    let running = status.version;
    if running != RELEASE {
        let detail = format!("the node runs {running}, but this program is {RELEASE}");
        findings.push(Finding::warning("version", detail, "restart the node to complete its upgrade"));
    }
    Some(findings)
}

async fn current_supers(api: &ApiClient) -> Option<Vec<PeerAddress>> {
    api.download("/startupz", &mut |_| Ok(())).await.ok()?;
    Some(api.read::<Directory>("/v1/validators/keys").await.ok()?.super_addresses())
}

async fn listen(key: &str, address: SocketAddr, findings: &mut Vec<Finding>) -> Option<TcpListener> {
    let listener = TcpListener::bind(address).await;
    findings.push(match &listener {
        Ok(_) => Finding::ok("port", format!("{address} is free")),
        Err(error) => Finding::problem("port", format!("cannot listen on {address}: {error}"), format!("change {key}")),
    });
    listener.ok()
}

async fn check_supers(config: &Config, key: &NodeKey, supers: &[PeerAddress], call_back: Option<u16>) -> Vec<Finding> {
    let known = KnownPeers::read_only(&config.data_dir);
    let ask = async |to: &PeerAddress| {
        let port = free_port().unwrap_or(0);
        let mut client = SetupClient::connect(key, &known, to, port).await?;
        if client.key == key.id() { Ok(None) } else { Ok(Some((client.describe(call_back).await?, port))) }
    };
    let answers: Vec<Result<_, SetupError>> = join_all(supers.iter().map(ask)).await;
    let has_contact = answers.iter().any(|answer| matches!(answer, Ok(Some(_)) | Err(SetupError::Unsupported)));
    let (mut findings, mut clock) = (Vec::new(), None);
    for (to, answer) in supers.iter().map(host_port).zip(answers) {
        match answer {
            Ok(None) => {}
            Ok(Some((description, port))) => {
                clock.get_or_insert(description.clock_ahead_ms);
                findings.push(judge_super(&to, &config.cluster_id, &description));
                findings.extend(judge_reach(&to, &description, Some(port).filter(|_| config.role == Role::Follower)));
            }
            Err(error) => {
                let verdict = if has_contact { Verdict::Warning } else { Verdict::Problem };
                let detail =
                    if error == SetupError::Unsupported { format!("{to}: {error}") } else { error.to_string() };
                findings.push(Finding { verdict, ..Finding::ok("super", detail) });
            }
        }
    }
    findings.push(clock.map_or_else(
        || {
            Finding::warning(
                "clock",
                "not checked, nor the port from outside: that needs another super",
                "`timedatectl` shows whether NTP is on",
            )
        },
        judge_clock,
    ));
    findings
}

fn judge_super(address: &str, cluster_id: &str, description: &Description) -> Finding {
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

/// `follower_port` is the port from which a follower has connected.
fn judge_reach(address: &str, description: &Description, follower_port: Option<u16>) -> Option<Finding> {
    let seen = description.seen_as;
    Some(match (&description.call_back, follower_port) {
        (Some((own, true)), _) => Finding::ok("port", format!("{address} reaches this node at {own}")),
        (Some((own, false)), _) => Finding::problem(
            "port",
            format!("{address} cannot reach this node at {own}"),
            "open or forward that port, and check listen.grpc and listen.advertise",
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

fn judge_clock(ahead_ms: i64) -> Finding {
    if ahead_ms.unsigned_abs() <= CLOCK_TOLERANCE_MS {
        return Finding::ok("clock", "it agrees with the cluster's time");
    }
    let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
    let detail = format!("it is {} {direction} the cluster's time", format_duration(ahead_ms.unsigned_abs()));
    Finding::warning("clock", detail, "switch on NTP: timedatectl set-ntp true")
}

#[cfg(test)]
mod tests {
    use kernel::base::id::ClusterId;

    use super::*;

    #[test]
    fn differences_from_a_super_are_reported() {
        let same = Description {
            cluster: Some(ClusterId { id: "lab".into(), ..ClusterId::default() }),
            time_ms: 0,
            clock_ahead_ms: 0,
            release: RELEASE.into(),
            accept_versions: None,
            requires_declared_port: true,
            seen_as: "192.0.2.1:4000".parse().unwrap(),
            supers: Vec::new(),
            call_back: None,
        };
        let newer = Description { release: "9.0.0".into(), ..same.clone() };
        let strict = Description { accept_versions: Some(">=9.0".parse().unwrap()), ..newer.clone() };
        let verdicts = [&same, &newer, &strict].map(|description| judge_super("a:1", "lab", description).verdict);
        assert_eq!(verdicts, [Verdict::Ok, Verdict::Warning, Verdict::Problem]);
        assert_eq!(judge_super("a:1", "other", &same).verdict, Verdict::Problem);
        let from_port = |port| judge_reach("a:1", &same, Some(port)).unwrap().verdict;
        assert_eq!([4_000, 7_101].map(from_port), [Verdict::Ok, Verdict::Problem]);
        assert_eq!(judge_clock(-7_200_000).detail, "it is 2 h 0 min behind the cluster's time");
    }
}
