//! Decides whether a restore has replaced the incarnation that a super still runs.

use crate::{ClusterId, Genesis, State};

/// An incarnation of a cluster, and where it comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lineage {
    pub cluster: ClusterId,
    pub ancestors: Vec<Genesis>,
    /// The cluster's time after the restore, ms since 1970; 0 if there was none, or if it is unknown.
    pub restored_ms: u64,
}

impl Lineage {
    /// Whether a super of this incarnation must stop, if a super of its own group now presents the other one.
    pub fn is_replaced_by(&self, other: &Self) -> bool {
        if self.cluster.id != other.cluster.id || self.cluster == other.cluster {
            return false;
        }
        // The same backup can be restored twice. Neither result then descends from the other, and the later one counts.
        let is_related = other.ancestors.iter().any(|genesis| self.ancestors.contains(genesis));
        let is_later = other.restored_ms > self.restored_ms && !self.ancestors.contains(&other.cluster.genesis);
        other.ancestors.contains(&self.cluster.genesis) || is_related && is_later
    }
}

impl State {
    pub fn lineage(&self) -> Lineage {
        let report = self.restores.history.as_ref().and_then(|past| past.report.as_ref().or(past.confirmed.as_ref()));
        let restored_ms = report.map_or(0, |report| report.restored_ms);
        Lineage { cluster: self.group.cluster.clone(), ancestors: self.ancestors().to_vec(), restored_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lab(genesis: u8, ancestors: &[u8], restored_ms: u64) -> Lineage {
        let ancestors = ancestors.iter().map(|genesis| Genesis([*genesis; 16])).collect();
        Lineage { cluster: ClusterId { id: "lab".into(), genesis: Genesis([genesis; 16]) }, ancestors, restored_ms }
    }

    #[test]
    fn of_two_related_incarnations_only_the_earlier_one_is_replaced() {
        let first = lab(1, &[], 0);
        let restored = lab(2, &[1], 50);
        for (case, earlier, later) in [
            ("a restore", &first, &restored),
            ("the same backup again", &restored, &lab(3, &[1], 60)),
            ("a descendant with a wrong clock", &restored, &lab(3, &[1, 2], 40)),
        ] {
            assert_eq!([earlier.is_replaced_by(later), later.is_replaced_by(earlier)], [true, false], "{case}");
        }

        for other in [restored.clone(), lab(7, &[], 0), lab(8, &[7], 99)] {
            assert!(!restored.is_replaced_by(&other) && !other.is_replaced_by(&restored), "{other:?}");
        }
    }
}
