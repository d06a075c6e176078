//! A validator keeps checking what its work depends on: that it reaches the others, and that its file of records is the
//! one that it has opened. Its status and its hooks show the results, and its streams report them to every super.

mod wording;

use std::collections::BTreeMap;
use std::time::Duration;

use api::answer::Answer;
use api::status::{Alert, AlertCode};
use futures_util::future::join_all;
use kernel::NodeId;
use kernel::model::records::Validator;
use tokio::sync::watch;

use crate::connections::ValidatorConnections;
use crate::signer::Signer;

/// Time between two attempts to reach the others, and the limit of one. The supers allow for both when they judge the
/// age of a report.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// A single failure can come from a connection that a restart has closed.
const LASTING_FAILURES: u32 = 2;

/// Which of the other validators answer this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerReach {
    pub unreachable: Vec<Validator>,
    /// The number of validators whose signatures this one can collect, including its own.
    pub reachable: usize,
    pub quorum: usize,
}

/// `None` until this process has tried the others.
pub type LatestReach = watch::Receiver<Option<PeerReach>>;

/// Counts the failures in a row of each other validator.
#[derive(Debug, Default)]
struct PeerWatch {
    failures: BTreeMap<NodeId, u32>,
    has_result: bool,
}

impl PeerWatch {
    /// `answers` says for each other validator whether it has answered.
    fn update(&mut self, answers: Vec<(Validator, bool)>, quorum: usize) -> Option<PeerReach> {
        let failed = answers.iter().filter(|(_, has_answered)| !has_answered).map(|(peer, _)| peer.node);
        let count = |node: NodeId| (node, self.failures.get(&node).map_or(1, |before| before.saturating_add(1)));
        self.failures = failed.map(count).collect();

        // After a start, a first failure may continue a problem whose alert is still open.
        self.has_result |= self.failures.values().all(|count| *count >= LASTING_FAILURES);
        if !self.has_result {
            return None;
        }

        let all = answers.len() + 1;
        let mut unreachable: Vec<Validator> = answers.into_iter().map(|(peer, _)| peer).collect();
        unreachable.retain(|peer| self.failures.get(&peer.node).is_some_and(|count| *count >= LASTING_FAILURES));
        Some(PeerReach { reachable: all - unreachable.len(), unreachable, quorum })
    }
}

/// Never returns.
pub(crate) async fn watch_peers(
    signer: Signer,
    connections: ValidatorConnections,
    latest: watch::Sender<Option<PeerReach>>,
) {
    let mut watch = PeerWatch::default();
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        // A validator that was removed from the set needs no peers, so its alert ends.
        let peers = signer.peers().or_else(|| watch.has_result.then(|| (Vec::new(), 0)));
        let Some((peers, quorum)) = peers else { continue };

        let probes: Vec<_> =
            peers.iter().map(|peer| connections.is_reachable(peer.node, &peer.address, PROBE_TIMEOUT)).collect();
        let answers = join_all(probes).await;
        latest.send_replace(watch.update(peers.into_iter().zip(answers).collect(), quorum));
    }
}

/// A validator cannot tell a peer that is down from a broken network. The supers can, so they report single peers, and
/// the validator only that it cannot collect a quorum.
fn quorum_unreachable(reach: Option<&PeerReach>) -> Answer<&PeerReach> {
    match reach {
        None => Answer::Unknown,
        Some(reach) if reach.reachable < reach.quorum => Answer::Present(reach),
        Some(_) => Answer::Absent,
    }
}

/// The answer of each check, with its alert's code.
pub(crate) type Answers = [(AlertCode, Answer<Alert>); 2];

pub(crate) fn answers(is_file_gone: bool, reach: Option<&PeerReach>) -> Answers {
    [
        (AlertCode::ValidatorFileGone, Answer::of(is_file_gone.then(wording::file_gone))),
        (AlertCode::ValidatorUnreachable, quorum_unreachable(reach).map(wording::quorum_unreachable)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three other validators, of which those with an `x` do not answer.
    fn probe(watch: &mut PeerWatch, pattern: &str) -> Option<PeerReach> {
        let peer = |byte| Validator {
            node: NodeId([byte; 32]),
            name: format!("v{byte}"),
            address: format!("host:{byte}"),
            has_connected: true,
        };
        watch.update((1..=3).map(peer).zip(pattern.chars().map(|letter| letter != 'x')).collect(), 3)
    }

    #[test]
    fn only_a_lasting_failure_counts_and_a_start_rules_out_nothing() {
        let mut watch = PeerWatch::default();
        let counts = ["x..", "x..", "xx.", "xx.", "..x", "..."]
            .map(|pattern| probe(&mut watch, pattern).map(|reach| reach.unreachable.len()));
        assert_eq!(counts, [None, Some(1), Some(1), Some(2), Some(0), Some(0)]);
    }

    #[test]
    fn a_validator_raises_its_own_alert_only_without_a_quorum() {
        let alert = |pattern| {
            let mut watch = PeerWatch::default();
            probe(&mut watch, pattern);
            let [_, (_, answer)] = answers(false, probe(&mut watch, pattern).as_ref());
            answer
        };
        assert_eq!(alert("x.."), Answer::Absent);
        let removed = PeerWatch::default().update(Vec::new(), 0);
        assert_eq!(quorum_unreachable(removed.as_ref()), Answer::Absent);

        let Alert { summary, hint, .. } = alert("x.x").facts().unwrap();
        assert!(summary.starts_with("this validator cannot reach v1 at host:1, v3 at host:3,"), "{summary}");
        assert!(hint.contains("firewall") && hint.contains("down"), "{hint}");
    }
}
