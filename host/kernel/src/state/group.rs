//! x

use crate::base::limits::FORGERIES;
use crate::model::access::Forgery;
use crate::{ChangeLogEntry, ChangeSubject, Effects, NodeId, Rejection, State};

impl State {
    /// Stores a forgery, and returns its rejection. The change log gets at most one line for each super and round.
    pub(crate) fn note_forgery(&mut self, kind: &str, via: Option<NodeId>, effects: &mut Effects) -> Rejection {
        let meta = &mut self.meta;
        let leader = meta.leader.unwrap_or(NodeId([0; 32]));
        let via = via.filter(|via| meta.has_seat(*via)).unwrap_or(leader);
        let time_ms = meta.stamp_ms;
        let round = meta.settled;

        let all = meta.forgeries.get_or_insert_default();
        let before = all.iter().position(|forgery| forgery.via == via).map(|at| all.remove(at));
        all.truncate(FORGERIES - 1);
        let count = before.as_ref().map_or(0, |before| before.count).saturating_add(1);
        all.insert(0, Forgery { via, leader, count, time_ms, round, kind: kind.into() });

        if before.is_none_or(|before| before.round != round) {
            let change = ChangeLogEntry::new(ChangeSubject::Forgery(kind.into(), via), String::new(), "refused".into());
            effects.add_change(ChangeLogEntry { now_ms: time_ms, ..change });
        }
        Rejection::Forged
    }

    /// A super gets a seat only without its old data, which `cluster rejoin` has compared.
    pub(crate) fn note_rejoined(&mut self, node: NodeId) {
        if let Some(restored) = &mut self.meta.restored {
            restored.awaited.take_if(|awaited| {
                awaited.retain(|holder| holder.node != node);
                awaited.is_empty()
            });
        }
    }
}
