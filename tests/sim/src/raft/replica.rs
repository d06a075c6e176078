//! A replica, which reacts to messages, timers and proposals.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kernel::base::random::Random;

use super::{Config, Entry, Id, Log, Message, Payload, Snapshot};
use crate::Micros;
use crate::random::Draw as _;

/// Time between heartbeats, µs.
pub const HEARTBEAT_US: Micros = 100_000;
/// Shortest election timeout, µs. The longest is twice that.
pub const ELECTION_US: Micros = 500_000;
/// Maximum number of entries in one message.
const ENTRIES: u64 = 64;
/// Timeout for the answer to an append.
const ANSWER_US: Micros = 250_000;
/// Timeout for the answer to a snapshot.
const INSTALL_US: Micros = 2_000_000;

/// The role of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader, or waits for one. Raft calls this role follower, which has another meaning in pingward.
    Replica,
    /// Requests votes.
    Candidate,
    /// Leads the group.
    Leader,
}

/// A leader's data about another replica.
#[derive(Clone, Copy, Debug)]
struct Progress {
    /// Index of the next entry to send.
    next: u64,
    /// Index of the last entry that the replica has acknowledged.
    matched: u64,
    /// Until this time, the leader waits for an answer and sends no further entries.
    waits_until_us: Micros,
}

/// One replica.
#[derive(Clone, Debug)]
pub struct Raft {
    /// Its number.
    pub id: Id,
    /// Its term, which is durable.
    pub term: u64,
    /// Its vote in this term, which is durable.
    voted_for: Option<Id>,
    pub role: Role,
    /// The leader, if known.
    pub leader: Option<Id>,
    pub log: Log,
    /// The highest known commit index.
    pub commit: u64,
    /// The last membership in the log, and the index of its entry.
    pub config: (u64, Config),
    votes: BTreeSet<Id>,
    progress: BTreeMap<Id, Progress>,
    election_us: Micros,
    heartbeat_us: Micros,
    /// Multiplies the time between heartbeats, and the time for which a replica waits for the next one.
    slowdown: u64,
    last_contact_us: Option<Micros>,
    /// A deliberate bug: the leader alone is a majority.
    pub no_quorum: bool,
    /// An invariant that a message has broken. A panic would end the runs of all other seeds too.
    pub violation: Option<String>,
    /// Messages to send.
    pub out: Vec<(Id, Message)>,
}

impl Raft {
    /// Starts a process with the contents of its disk.
    pub fn start(id: Id, disk: (u64, Option<Id>, Log), slowdown: u64, now_us: Micros, random: &mut Random) -> Self {
        let (term, voted, log) = disk;
        Self {
            id,
            term,
            voted_for: voted,
            role: Role::Replica,
            leader: None,
            commit: log.snapshot.index,
            config: log.config(),
            log,
            votes: BTreeSet::new(),
            progress: BTreeMap::new(),
            election_us: now_us + slowdown * random.between(ELECTION_US, 2 * ELECTION_US),
            heartbeat_us: Micros::MAX,
            slowdown,
            last_contact_us: None,
            no_quorum: false,
            violation: None,
            out: Vec::new(),
        }
    }

    /// The disk's contents after a crash. With `loses_unsynced`, unsynced entries are lost.
    pub fn disk(mut self, loses_unsynced: bool) -> (u64, Option<Id>, Log) {
        if loses_unsynced {
            self.log.drop_unsynced();
        }
        (self.term, self.voted_for, self.log)
    }

    /// Changes the factor of the timers. A leader sends its next heartbeat at once, because the others may expect it sooner.
    pub fn set_slowdown(&mut self, slowdown: u64, now_us: Micros) {
        self.slowdown = slowdown;
        if self.role == Role::Leader {
            self.heartbeat_us = now_us;
        }
    }

    /// When [`Raft::tick`] is due.
    pub fn due_us(&self) -> Micros {
        if self.role == Role::Leader { self.heartbeat_us } else { self.election_us }
    }

    /// Handles a timer. Returns true if the replica became the leader.
    pub fn tick(&mut self, now_us: Micros, random: &mut Random) -> bool {
        if self.role == Role::Leader {
            if now_us >= self.heartbeat_us {
                self.heartbeat_us = now_us + self.slowdown * HEARTBEAT_US;
                self.replicate(now_us, true);
            }
            return false;
        }
        if now_us < self.election_us {
            return false;
        }
        self.election_us = now_us + self.slowdown * random.between(ELECTION_US, 2 * ELECTION_US);
        if !self.config.1.votes(self.id) {
            return false;
        }
        self.term += 1;
        self.voted_for = Some(self.id);
        self.role = Role::Candidate;
        self.leader = None;
        self.votes = BTreeSet::from([self.id]);
        let last = (self.log.last(), self.log.term(self.log.last()).unwrap_or_default());
        for to in self.config.1.all_members().into_iter().filter(|to| *to != self.id) {
            self.out.push((to, Message::Vote { term: self.term, last }));
        }
        self.count_votes(now_us)
    }

    fn count_votes(&mut self, now_us: Micros) -> bool {
        if self.role != Role::Candidate || !self.config.1.is_quorum(|id| self.votes.contains(&id)) {
            return false;
        }
        self.role = Role::Leader;
        self.leader = Some(self.id);
        self.heartbeat_us = now_us + self.slowdown * HEARTBEAT_US;
        self.progress.clear();
        self.replicate(now_us, true);
        true
    }

    /// Appends an entry as the leader and returns its index.
    pub fn propose(&mut self, payload: Payload, now_us: Micros) -> u64 {
        let changes = matches!(payload, Payload::Config(_));
        let index = self.log.push(Entry { term: self.term, payload: Arc::new(payload) });
        if changes {
            self.config = self.log.config();
        }
        self.replicate(now_us, false);
        index
    }

    /// Acknowledges entries that were written to the disk.
    pub fn synced(&mut self, index: u64, term: u64) {
        if !self.log.synced(index, term) {
            return;
        }
        match (self.role, self.leader) {
            (Role::Leader, _) => self.advance(),
            (_, Some(leader)) if self.log.term(index) == Some(self.term) || index <= self.commit => {
                self.out.push((leader, Message::Appended { term: self.term, success: true, index }));
            }
            _ => {}
        }
    }

    /// Whether another replica has almost all committed entries.
    pub fn is_caught_up(&self, id: Id) -> bool {
        self.progress.get(&id).is_some_and(|peer| peer.matched + 10 >= self.commit)
    }

    /// Handles a message. Returns true if the replica became the leader.
    pub fn receive(&mut self, from: Id, message: Message, now_us: Micros, random: &mut Random) -> bool {
        let term = match &message {
            Message::Vote { term, .. } => {
                // Ignore vote requests while there is a leader, so that a disconnected or removed replica cannot depose
                // it.
                if self.last_contact_us.is_some_and(|contact_us| now_us < contact_us + self.slowdown * ELECTION_US)
                    || self.role == Role::Leader
                {
                    return false;
                }
                *term
            }
            Message::Voted { term, .. }
            | Message::Append { term, .. }
            | Message::Appended { term, .. }
            | Message::Install { term, .. } => *term,
        };
        if term > self.term {
            self.term = term;
            self.voted_for = None;
            self.step_down(now_us, random);
        }
        match message {
            Message::Vote { term, last } => self.vote(from, term, last, now_us, random),
            Message::Voted { term, granted } => {
                if term == self.term && granted {
                    self.votes.insert(from);
                    return self.count_votes(now_us);
                }
            }
            Message::Append { term, before, entries, commit } => {
                if self.accept_leader(from, term, now_us, random) {
                    self.append(from, before, entries, commit);
                }
            }
            Message::Install { term, snapshot } => {
                if self.accept_leader(from, term, now_us, random) {
                    self.install(from, snapshot);
                }
            }
            Message::Appended { term, success, index } => self.appended(from, (term, success, index), now_us),
        }
        false
    }

    fn step_down(&mut self, now_us: Micros, random: &mut Random) {
        self.role = Role::Replica;
        self.leader = None;
        self.election_us = now_us + self.slowdown * random.between(ELECTION_US, 2 * ELECTION_US);
        self.heartbeat_us = Micros::MAX;
    }

    fn vote(&mut self, from: Id, term: u64, last: (u64, u64), now_us: Micros, random: &mut Random) {
        let ours = (self.log.term(self.log.last()).unwrap_or_default(), self.log.last());
        let granted = term == self.term && self.voted_for.is_none_or(|id| id == from) && (last.1, last.0) >= ours;
        if granted {
            self.voted_for = Some(from);
            self.election_us = now_us + self.slowdown * random.between(ELECTION_US, 2 * ELECTION_US);
        }
        self.out.push((from, Message::Voted { term: self.term, granted }));
    }

    /// Accepts the sender as the leader. Returns false, and sends the newer term, if the sender's term is old.
    fn accept_leader(&mut self, from: Id, term: u64, now_us: Micros, random: &mut Random) -> bool {
        if term < self.term {
            self.out.push((from, Message::Appended { term: self.term, success: false, index: 0 }));
            return false;
        }
        self.step_down(now_us, random);
        self.leader = Some(from);
        self.last_contact_us = Some(now_us);
        true
    }

    fn append(&mut self, from: Id, before: (u64, u64), entries: Vec<Entry>, commit: u64) {
        let (index, term) = before;
        // Entries in the snapshot are committed, so they match.
        let success = index <= self.log.snapshot.index || self.log.term(index) == Some(term);
        if !success {
            let retry_index = index.saturating_sub(1).min(self.log.last());
            self.out.push((from, Message::Appended { term: self.term, success, index: retry_index }));
            return;
        }
        let last = index + entries.len() as u64;
        let mut changes = false;
        for (at, entry) in (index + 1..).zip(entries) {
            if at <= self.log.snapshot.index || self.log.term(at) == Some(entry.term) {
                continue;
            }
            if at <= self.log.last() {
                if at <= self.commit {
                    self.violation = Some(format!("replica {} would truncate the committed entry {at}", self.id));
                    return;
                }
                self.log.truncate(at - 1);
                changes = true;
            }
            changes |= matches!(&*entry.payload, Payload::Config(_));
            self.log.push(entry);
        }
        if changes {
            self.config = self.log.config();
        }
        self.commit = self.commit.max(commit.min(last));
        let index = self.log.durable().min(last);
        self.out.push((from, Message::Appended { term: self.term, success, index }));
    }

    fn install(&mut self, from: Id, snapshot: Arc<Snapshot>) {
        let index = snapshot.index;
        if index > self.commit {
            self.commit = index;
            // If the log contains the snapshot's last entry, keep the entries after it: this replica may have
            // acknowledged them.
            if self.log.term(index) != Some(snapshot.term) {
                self.log = Log::after(snapshot);
                self.config = self.log.config();
            }
        }
        self.out
            .push((from, Message::Appended { term: self.term, success: true, index: index.min(self.log.durable()) }));
    }

    fn appended(&mut self, from: Id, answer: (u64, bool, u64), now_us: Micros) {
        let (term, success, index) = answer;
        if self.role != Role::Leader || term != self.term {
            return;
        }
        let last = self.log.last();
        let Some(progress) = self.progress.get_mut(&from) else { return };
        progress.waits_until_us = 0;
        if success {
            progress.matched = progress.matched.max(index);
            progress.next = progress.next.max(progress.matched + 1);
        } else {
            progress.next = (index + 1).max(progress.matched + 1);
        }
        let has_more = progress.next <= last;
        if success {
            self.advance();
        }
        if has_more {
            self.send(from, now_us);
        }
    }

    fn replicate(&mut self, now_us: Micros, is_heartbeat: bool) {
        let members = self.config.1.all_members();
        let (own, last) = (self.id, self.log.last());
        self.progress.retain(|id, _| members.contains(id));
        for id in members.into_iter().filter(|id| *id != own) {
            let progress =
                self.progress.entry(id).or_insert(Progress { next: last + 1, matched: 0, waits_until_us: 0 });
            if is_heartbeat || now_us >= progress.waits_until_us {
                self.send(id, now_us);
            }
        }
        self.advance();
    }

    fn send(&mut self, to: Id, now_us: Micros) {
        let Some(progress) = self.progress.get_mut(&to) else { return };
        let before = progress.next - 1;
        let Some(term) = self.log.term(before) else {
            if now_us >= progress.waits_until_us {
                progress.waits_until_us = now_us + INSTALL_US;
                self.out.push((to, Message::Install { term: self.term, snapshot: self.log.snapshot.clone() }));
            }
            return;
        };
        let waits = now_us < progress.waits_until_us;
        let until = if waits { before } else { self.log.last().min(before + ENTRIES) };
        let entries: Vec<Entry> = (progress.next..=until).filter_map(|index| self.log.get(index).cloned()).collect();
        if !entries.is_empty() {
            progress.waits_until_us = now_us + ANSWER_US;
        }
        let append = Message::Append { term: self.term, before: (before, term), entries, commit: self.commit };
        self.out.push((to, append));
    }

    fn advance(&mut self) {
        let matched = |id: Id| {
            if id == self.id { self.log.durable() } else { self.progress.get(&id).map_or(0, |peer| peer.matched) }
        };
        let is_enough = |index: u64| {
            (self.no_quorum && matched(self.id) >= index) || self.config.1.is_quorum(|id| matched(id) >= index)
        };
        // Entries of earlier terms are only committed together with an entry of the current term.
        let of_this_term = |index: &u64| self.log.term(*index) == Some(self.term);
        let candidates = (self.commit + 1..=self.log.last()).rev().take_while(of_this_term);
        if let Some(index) = candidates.into_iter().find(|index| is_enough(*index)) {
            self.commit = index;
        }
    }
}
