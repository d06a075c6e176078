//! Commits the services of followers that connected before the cluster had the feature level for them.

use std::collections::BTreeMap;

use kernel::checks::service::Service;
use kernel::{Command, Feature, Join, NodeId};

use super::main_loop::{Supernode, TaskResult};

/// Most joins that are proposed at a time, so that they delay no settlement.
const MAX_JOINS: usize = 256;

/// The services that attached followers have declared, and that the state lacks.
#[derive(Default)]
pub(super) struct NewServices {
    pub(super) uncommitted: BTreeMap<NodeId, Service>,
    is_committing: bool,
}

impl Supernode {
    /// Notes the service in the hello of a follower that has attached.
    pub(super) fn note_service(&mut self, node: NodeId, service: Option<Service>) {
        let is_stored = |service: &Service| {
            self.group
                .read(|state| state.members.get(&node).is_some_and(|m| m.profile.declared_service() == Some(service)))
        };
        match service.filter(|service| service.check().is_ok() && !is_stored(service)) {
            Some(service) => self.services.uncommitted.insert(node, service),
            None => self.services.uncommitted.remove(&node),
        };
    }

    /// Proposes joins with the services that the state lacks.
    pub(super) fn commit_services(&mut self) {
        if self.services.uncommitted.is_empty() || self.services.is_committing {
            return;
        }

        let now_ms = self.group.now_ms();
        let joins: Vec<Command> = self.group.read(|state| {
            if !state.has(Feature::Checks) {
                return Vec::new();
            }

            // A follower with two supers gets its service from either of them.
            self.services.uncommitted.retain(|node, service| state.needs_service(node, Some(service)));
            let join = |(node, service): (&NodeId, &Service)| {
                // The service waits here until all supers accept its path.
                service.check_level(state.meta.level).ok()?;
                let last = state.members.get(node)?.join(*node, now_ms);
                Some(Command::Join(Join { service: Some(service.clone()), ..last }))
            };
            self.services.uncommitted.iter().filter_map(join).take(MAX_JOINS).collect()
        });
        if joins.is_empty() {
            return;
        }

        self.services.is_committing = true;
        let group = self.group.clone();
        let results = self.results_tx.clone();
        self.spawn_until_drain("committing services", async move {
            let has_progress = group.propose_many(joins).await.iter().any(|reply| matches!(reply, Ok(Ok(_))));
            // The receiver is gone when the node has stopped.
            let _gone = results.send(TaskResult::CommittedServices { has_progress }).await;
        });
    }

    /// Continues with the next services. If no join was accepted, the next settlement causes a retry.
    pub(super) fn handle_committed_services(&mut self, has_progress: bool) {
        self.services.is_committing = false;
        if has_progress {
            self.commit_services();
        }
    }
}
