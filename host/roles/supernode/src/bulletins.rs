//! The latest bulletin of each super. See `protocol.md#bulletins`.
//!
//! Any two supers exchange all that they have, so one working direction of a link is enough, and so is a detour.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kernel::NodeId;
use kernel::rules::group::step_down::WINDOW_MS;
use parking_lot::Mutex;
use tokio::time::Instant;
use wire::bulletin::{Bulletin, Origin, Refusal, read_bulletin, write_bulletin};
use wire::message::Malformed;
use wire::pb;

/// An older bulletin is ignored.
const FRESH: Duration = Duration::from_secs(10);

/// What all supers know about members at one moment.
#[derive(Clone, Debug, Default)]
pub struct SharedFacts(Vec<Arc<Bulletin>>);

impl SharedFacts {
    /// The address of a second machine with the member's key.
    pub fn same_key(&self, node: &NodeId) -> Option<String> {
        self.0.iter().find_map(|bulletin| bulletin.members.get(node)?.same_key.clone())
    }

    pub fn refusal(&self, node: &NodeId) -> Option<Refusal> {
        self.0.iter().find_map(|bulletin| bulletin.members.get(node)?.refusal.clone())
    }
}

/// Clones share the bulletins.
#[derive(Clone, Debug)]
pub struct Bulletins {
    node: NodeId,
    board: Arc<Mutex<Board>>,
}

#[derive(Debug, Default)]
struct Board {
    /// This super's cluster, as `id#genesis`. The members of its group from before a restore may still run.
    cluster: String,
    members: Vec<NodeId>,
    latest: BTreeMap<NodeId, Posted>,
    /// The id of this super's last bulletin.
    own_id: u64,
    /// When this super has handed over the leadership.
    handovers: Vec<Instant>,
}

#[derive(Debug)]
struct Posted {
    id: u64,
    written: Instant,
    bulletin: Arc<Bulletin>,
}

impl Board {
    fn fresh(&self) -> impl Iterator<Item = (NodeId, &Posted)> {
        self.latest
            .iter()
            .filter(|(_, posted)| posted.written.elapsed() < FRESH)
            .map(|(author, posted)| (*author, posted))
    }
}

impl Bulletins {
    /// `node` is the key of this super.
    pub fn new(node: NodeId) -> Self {
        Self { node, board: Arc::default() }
    }

    /// Replaces this super's bulletin. From now on, only bulletins of these members of this cluster count.
    pub(crate) fn post(&self, cluster: String, members: Vec<NodeId>, bulletin: Bulletin) {
        let bulletin = Arc::new(Bulletin { handovers_ago_ms: self.own_handovers(), ..bulletin }.limited());

        let mut board = self.board.lock();
        board.own_id += 1;
        let posted = Posted { id: board.own_id, written: Instant::now(), bulletin };
        board.latest.retain(|author, _| members.contains(author));
        board.latest.insert(self.node, posted);
        board.cluster = cluster;
        board.members = members;
    }

    /// The fresh bulletins, including that of this super.
    pub(crate) fn fresh(&self) -> BTreeMap<NodeId, Arc<Bulletin>> {
        self.board.lock().fresh().map(|(author, posted)| (author, Arc::clone(&posted.bulletin))).collect()
    }

    /// The facts in the fresh bulletins. Every super reads them in the same order, and so finds the same.
    pub fn facts(&self) -> SharedFacts {
        SharedFacts(self.fresh().into_values().collect())
    }

    /// The fresh bulletin of the leader; `None` if there is none, or if this super leads.
    pub fn of_other_leader(&self) -> Option<Arc<Bulletin>> {
        let leading = self.fresh().into_iter().filter(|(_, bulletin)| bulletin.leading_term.is_some());
        let (author, bulletin) = leading.max_by_key(|(_, bulletin)| bulletin.leading_term)?;
        (author != self.node).then_some(bulletin)
    }

    pub(crate) fn note_handover(&self) {
        self.board.lock().handovers.push(Instant::now());
    }

    /// The number of handovers in the last hour, by all supers.
    pub(crate) fn count_handovers(&self) -> usize {
        let others = self.fresh().into_iter().filter(|(author, _)| *author != self.node);
        self.own_handovers().len() + others.map(|(_, bulletin)| bulletin.handovers_ago_ms.len()).sum::<usize>()
    }

    fn own_handovers(&self) -> Vec<u64> {
        let handovers = &mut self.board.lock().handovers;
        handovers.retain(|at| elapsed_ms(*at) < WINDOW_MS);
        handovers.iter().copied().map(elapsed_ms).collect()
    }

    /// The message for another super.
    pub(crate) fn write(&self) -> pb::Bulletins {
        let board = self.board.lock();
        let bulletins = board.fresh().map(|(author, posted)| {
            write_bulletin(Origin { author, id: posted.id, age_ms: elapsed_ms(posted.written) }, &posted.bulletin)
        });
        pb::Bulletins { cluster: board.cluster.clone(), bulletins: bulletins.collect() }
    }

    /// Stores the newer bulletins in the message of another super.
    pub(crate) fn receive(&self, message: pb::Bulletins) -> Result<(), Malformed> {
        for received in message.bulletins.into_iter().take(raft::REPLICAS) {
            let (Origin { author, id, age_ms }, bulletin) = read_bulletin(received)?;
            let Some(written) = Instant::now().checked_sub(Duration::from_millis(age_ms)) else { continue };

            let mut board = self.board.lock();
            let counts = message.cluster == board.cluster && author != self.node && board.members.contains(&author);
            // The age lacks the time on the way, so a copy that returns seems a little newer.
            if counts && board.latest.get(&author).is_none_or(|known| known.id != id && known.written < written) {
                board.latest.insert(author, Posted { id, written, bulletin: Arc::new(bulletin) });
            }
        }
        Ok(())
    }
}

fn elapsed_ms(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use kernel::Term;
    use tokio::time::advance;

    use super::*;

    const KEYS: [NodeId; 3] = [NodeId([1; 32]), NodeId([2; 32]), NodeId([3; 32])];

    fn post(board: &Bulletins, leading_term: Option<u64>) {
        board.post("lab".into(), KEYS.into(), Bulletin { leading_term: leading_term.map(Term), ..Bulletin::default() });
    }

    #[tokio::test(start_paused = true)]
    async fn a_bulletin_takes_a_detour_and_expires_although_others_repeat_it() {
        let [first, second, third] = KEYS.map(Bulletins::new);
        first.note_handover();
        post(&first, Some(4));
        post(&second, None);
        post(&third, Some(3));
        second.receive(first.write()).unwrap();
        third.receive(second.write()).unwrap();
        assert_eq!(third.of_other_leader().unwrap().leading_term, Some(Term(4)));
        assert_eq!(third.count_handovers(), 1);

        for _ in 0..FRESH.as_secs() {
            let messages = [third.write(), second.write()];
            advance(Duration::from_secs(1)).await;
            for (board, message) in [&second, &third].into_iter().zip(messages) {
                post(board, None);
                board.receive(message).unwrap();
            }
        }
        assert!(third.fresh().keys().eq(&KEYS[1..]));
    }

    #[tokio::test(start_paused = true)]
    async fn strangers_and_other_incarnations_do_not_count() {
        let [own, restored, stranger] = [KEYS[0], KEYS[1], NodeId([9; 32])].map(Bulletins::new);
        post(&own, None);
        post(&stranger, Some(9));
        restored.post("restored".into(), KEYS.into(), Bulletin::default());

        own.receive(stranger.write()).unwrap();
        own.receive(restored.write()).unwrap();
        assert_eq!(own.fresh().len(), 1);
    }
}
