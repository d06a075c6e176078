//! Notifies the observer and the metrics when the stream of a follower begins or ends.

use kernel::NodeId;
use kernel::model::members::{AdmissionError, HelloRejection};

use super::Supernode;

impl Supernode {
    /// Ends a node's stream, with or without a refusal.
    pub(in crate::rounds) fn close(&mut self, node: &NodeId, refusal: Option<HelloRejection>) {
        if let Some(link) = self.followers.detach(node) {
            if let Some(refusal) = refusal {
                // An expelled node sends no hello for minutes, in which an admin may admit it again.
                if refusal == HelloRejection::NotAdmitted(AdmissionError::Expelled) {
                    self.group.read(|state| {
                        let name = state.members.get(node).map_or("", |member| member.profile.name.as_str());
                        self.reception.refused_members.insert(*node, name, &refusal, state);
                    });
                }
                link.out.refuse(self.load().refusal_message(refusal));
            }
            self.handle_detached(node);
        }
    }

    pub(super) fn handle_detached(&mut self, node: &NodeId) {
        self.count_streams();
        self.observer.detach(node);
    }

    pub(in crate::rounds) fn handle_attached(&mut self, node: &NodeId) {
        self.reception.refused_members.remove(node);
        self.count_streams();
        self.observer.attach(node);
    }

    fn count_streams(&self) {
        self.metrics.streams.set(i64::try_from(self.followers.count()).unwrap_or(i64::MAX));
    }
}
