//! The members' mirrors: starts, breaks and repairs them.
//!
//! The demo enforces its check, so it would ban a follower that a user has joined without a service. Such a guest gets a
//! mirror too, as an approved endpoint.

use std::sync::Arc;

use kernel::model::checks::{CheckMode, Endpoint, Host, Service};
use kernel::model::members::Member;
use kernel::{AuthMethod, Command, NodeId, Operate, Operation, Standing, State};

use super::Cluster;
use crate::demo::mirror::Mirror;
use crate::demo::tally::name;
use crate::failure::Failure;

/// The path of a guest's mirror. It tells the demo's approvals from those of a user, also in an earlier run's data.
const GUEST_PATH: &str = "/demo-guest";

/// The port of the mirror that the demo has approved for a member.
fn guest_port(member: &Member) -> Option<u16> {
    let approved = member.profile.approved_endpoint()?;
    (approved.service.path == GUEST_PATH).then_some(approved.service.port)
}

impl Cluster {
    pub(super) async fn start_mirror(&self, preferred_port: Option<u16>) -> Result<Mirror, Failure> {
        Mirror::start(preferred_port, Arc::clone(&self.mirror_gate)).await.map_err(|error| {
            Failure::new(
                format!("a mirror cannot start: {error}"),
                "try fewer with --followers N, or raise the limit of open files (`ulimit -n`)",
            )
        })
    }

    /// Starts the mirror of one of the demo's followers, and returns the service that the follower declares.
    pub(super) async fn start_service(&mut self, node: NodeId) -> Result<Service, Failure> {
        // With an existing data folder, the first round can still check the port of the earlier run.
        let earlier_port = self.read(|state| Some(state.members.get(&node)?.profile.declared_service()?.port));
        let mirror = self.start_mirror(earlier_port.flatten()).await?;
        let service = Service { port: mirror.port(), ..Service::default() };
        self.mirrors.insert(node, mirror);
        Ok(service)
    }

    /// Gives each new guest a mirror, and takes it back if the guest declares a service. Returns a line for each change.
    /// A change that fails is retried by the next call.
    pub async fn serve_guests(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for (node, name, earlier_port) in self.read(|state| self.guests_to_change(state)).unwrap_or_default() {
            if self.mirrors.contains_key(&node) {
                if self.approve(node, None, "the follower declares a service").await {
                    self.mirrors.remove(&node);
                    lines.push(format!("guest       {name} declares a service, which is checked from now on"));
                }
            } else if let Ok(mirror) = self.start_mirror(earlier_port).await {
                let service = Service { port: mirror.port(), path: GUEST_PATH.into(), ..Service::default() };
                let endpoint = Endpoint { host: Host::Ip(super::LOOPBACK.into()), service };
                if self.approve(node, Some(endpoint), "the follower declares no service").await {
                    self.mirrors.insert(node, mirror);
                    lines.push(format!("guest       {name} gets a mirror from the demo, until it sets `service.port`"));
                }
            }
        }
        lines
    }

    /// Key, name and approved port of the members that need a mirror, or no longer need theirs.
    fn guests_to_change(&self, state: &State) -> Vec<(NodeId, String, Option<u16>)> {
        if state.check_mode() == CheckMode::Off {
            return Vec::new();
        }

        let changing =
            state.members.iter().filter(|(node, member)| match (&member.profile.service, guest_port(member)) {
                (None, _) => !self.mirrors.contains_key(node),
                (Some(data), Some(_)) => data.declared.is_some() || !self.mirrors.contains_key(node),
                (Some(_), None) => false,
            });
        changing.map(|(node, member)| (*node, name(state, node), guest_port(member))).collect()
    }

    async fn approve(&self, node: NodeId, endpoint: Option<Endpoint>, reason: &str) -> bool {
        let Some(group) = self.group() else { return false };
        let operation = Operation::ApproveEndpoint { node, endpoint };
        let operate =
            Operate { by: AuthMethod::Console, reason: reason.into(), now_ms: group.now_ms(), operation, author: None };
        matches!(group.propose(Command::Operate(operate)).await, Ok(Ok(_)))
    }

    /// The key and the mirror of a follower, a listed member or a guest.
    fn mirror_of(&self, wanted: &str) -> Result<(NodeId, &Mirror), Failure> {
        let guest = || {
            let mut found = self.read(|state| {
                let named = state.members.iter().map(|(node, _)| *node).filter(|node| name(state, node) == wanted);
                named.collect::<Vec<_>>()
            })?;
            found.pop()
        };
        let node = self.member(wanted).map(|own| own.key.id()).or_else(|unknown| guest().ok_or(unknown))?;

        let no_mirror = || Failure::new(format!("{wanted} has no mirror in the demo"), "name a follower of the demo");
        Ok((node, self.mirrors.get(&node).ok_or_else(no_mirror)?))
    }

    /// Makes a member's mirror stale. A follower still answers its pings.
    pub fn break_mirror(&self, name: &str) -> Result<String, Failure> {
        if self.mirror_of(name)?.1.set_broken(true) {
            return Err(Failure::new(
                format!("the mirror of {name} is broken already"),
                format!("try `repair {name}`"),
            ));
        }

        let effect = match self.read(|state| state.check_mode()) {
            Some(CheckMode::Off) => "nobody notices, because `checks.mode` is off",
            Some(_) if self.is_listed(name) => "it will leave the pool and get strikes",
            Some(CheckMode::Observe) => "it will leave the pool, but get no strikes, because `checks.mode` is observe",
            Some(CheckMode::Enforce) | None => "it still answers pings, but will leave the pool and get strikes",
        };
        Ok(format!("broke the mirror of {name}: {effect}; `repair {name}` makes the mirror fresh again"))
    }

    pub fn repair_mirror(&self, name: &str) -> Result<String, Failure> {
        let (node, mirror) = self.mirror_of(name)?;
        if !mirror.set_broken(false) {
            return Err(Failure::new(format!("the mirror of {name} is not broken"), format!("try `break {name}`")));
        }

        let banned = self.read(|state| {
            let member = state.members.get(&node)?;
            (member.imposed_standing() == Standing::Banned).then_some(member.hot.until)
        });
        Ok(match banned.flatten() {
            Some(until) => {
                format!("repaired the mirror of {name}: it can return when its ban ends after round {until}")
            }
            None => format!("repaired the mirror of {name}: it returns to the pool when it passes a check"),
        })
    }
}
