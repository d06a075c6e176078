//! The owner of a follower: writes its config, claims points, declares maintenance, and follows the remedy that an
//! error names. The owner never repairs what the follower should handle itself.

use std::collections::BTreeSet;
use std::path::PathBuf;

use config::PeerAddress;
use kernel::base::envelope::MAINTENANCE_TYPE;
use kernel::model::members::HelloRejection;
use kernel::{Claim, Rejection, Reply};
use serde_json::json;

use super::Health;
use crate::net::{BOOTSTRAP, FollowerMessage, address};
use crate::raft::{Id, Payload};
use crate::random::Draw as _;
use crate::world::{Event, World};
use crate::{MS, Micros, S};

/// Time after which an unanswered claim is retried.
const ANSWER_US: Micros = 2 * S;
/// The stream of the owner's requests, which do not pass through the follower.
const API_STREAM: u64 = 0;

#[derive(Debug, Default)]
pub(super) struct Owner {
    pending_claim: Option<Claim>,
    next_claim_us: Micros,
    /// The last sequence number of any request.
    pub(super) sequence: u64,
    /// The supers that the follower can know: those of its config, until it has been attached to a super.
    learned: BTreeSet<Id>,
    /// The supers of the config.
    configured: BTreeSet<Id>,
    /// The file with a flipped bit.
    damaged: Option<PathBuf>,
    /// Whether the follower has not attached since its start with a new config or a damaged file.
    awaits_attachment: bool,
}

impl World {
    /// Writes a follower's config and starts it for the first time.
    pub(crate) fn install_follower(&mut self, at: usize) {
        self.configure(at);
        self.store_first_token(at);
        self.start_follower(at);
        self.unmark_faulty(at);
        self.followers[at].owner.next_claim_us =
            self.now_us + self.plan.slowdown() * (20 * S + self.random.below(40 * S));
        self.schedule(self.followers[at].owner.next_claim_us, Event::Claim { at });
    }

    /// The config names a bootstrap node, all supers without their keys, or one super with its key, as a token does.
    fn configure(&mut self, at: usize) {
        let roster = self.roster();
        let peer = |id: Id| config::parse_address(&address(id)).expect("a valid address");
        let (supers, bootstrap, ids) = match self.random.below(4) {
            0 => (Vec::new(), vec![peer(BOOTSTRAP)], roster.to_vec()),
            1 => (roster.iter().copied().map(peer).collect(), Vec::new(), roster.to_vec()),
            _ => {
                let id = self.random.one_of(&roster);
                (vec![PeerAddress { key: Some(self.supers[usize::from(id)].node), ..peer(id) }], Vec::new(), vec![id])
            }
        };
        self.log_event(|_| {
            format!("follower {at} gets the supers {ids:?}; from a bootstrap node: {}", supers.is_empty())
        });
        let follower = &mut self.followers[at];
        (follower.config.supers, follower.config.bootstrap) = (supers, bootstrap);
        follower.owner.configured = ids.into_iter().collect();
        self.distrust_files(at);
    }

    /// Until the follower attaches again, the oracle expects only that it knows its config.
    fn distrust_files(&mut self, at: usize) {
        let owner = &mut self.followers[at].owner;
        owner.learned = owner.configured.clone();
        if !std::mem::replace(&mut owner.awaits_attachment, true) {
            self.mark_faulty(at);
        }
    }

    /// Flips a random bit in one of the follower's files.
    pub(crate) fn damage_follower(&mut self, at: usize) {
        let entries = std::fs::read_dir(&self.followers[at].config.data_dir).into_iter().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("its own folder").path()).collect();
        files.sort();
        if files.is_empty() || self.followers[at].owner.damaged.is_some() {
            return;
        }
        let file = files.swap_remove(self.random.index(files.len()));
        let mut bytes = std::fs::read(&file).expect("its own file");
        let (byte, bit) = (self.random.index(bytes.len()), self.random.below(8));
        bytes[byte] ^= 1 << bit;
        std::fs::write(&file, bytes).expect("its own file");
        self.count("bits flipped in followers' files");
        self.log_event(|_| format!("follower {at}: bit {bit} of byte {byte} in {:?} flips", file.file_name()));
        self.followers[at].owner.damaged = Some(file);
        self.distrust_files(at);
    }

    /// Handles a process that ended without being asked to. That is right only if its error names a damaged file.
    pub(super) fn handle_exit(&mut self, at: usize, error: &str) {
        if !self.follow_remedy(at, error) {
            self.oracle.report_violation(format!("follower {at} ended: {error}"));
        }
    }

    /// If the message names the damaged file, deletes that file and restarts the follower.
    fn follow_remedy(&mut self, at: usize, message: &str) -> bool {
        let is_named = |file: &mut PathBuf| message.contains(&*file.to_string_lossy());
        let Some(file) = self.followers[at].owner.damaged.take_if(is_named) else { return false };
        self.count("damaged files deleted");
        self.kill_follower(at, false);
        // The follower may have renamed the file.
        let _is_gone = std::fs::remove_file(file);
        self.distrust_files(at);
        self.start_follower(at);
        true
    }

    /// Each owner looks at the status of its follower.
    pub(crate) fn watch_followers(&mut self) {
        let roster = self.roster();
        for at in 0..self.followers.len() {
            let follower = &self.followers[at];
            let Some(view) = follower.view().filter(|_| follower.health == Health::Healthy) else { continue };
            if view.is_attached() {
                let keys = view.supers.iter().filter_map(|known| known.key);
                let learned = keys.filter_map(|key| self.by_key.get(&key).copied()).collect();
                drop(view);
                let owner = &mut self.followers[at].owner;
                owner.learned = learned;
                if std::mem::take(&mut owner.awaits_attachment) {
                    self.unmark_faulty(at);
                }
                continue;
            }
            let remedy = view.refused.as_ref().map(|refused| refused.explanation.remedy.to_string());
            let message = [view.failed.as_deref(), remedy.as_deref()].map(Option::unwrap_or_default).concat();
            let refusal = view.refused.as_ref().map(|refused| refused.refusal.clone());
            drop(view);
            if let Some(HelloRejection::NotAdmitted(error)) = refusal {
                self.ask_for_invitation(at, error);
            }
            if !self.follow_remedy(at, &message)
                && !roster.iter().any(|id| self.followers[at].owner.learned.contains(id))
            {
                // Every super that this follower can know was removed, so only its owner can help.
                self.count("configs rewritten");
                self.kill_follower(at, false);
                let _has_no_files = std::fs::remove_dir_all(&self.followers[at].config.data_dir);
                self.configure(at);
                self.start_follower(at);
            }
        }
    }

    /// Declares a maintenance window by the owner's clock, which is right.
    pub(crate) fn declare_maintenance(&mut self, at: usize) {
        let (true_ms, interval_ms) = (self.true_ms(), self.interval_us / MS);
        let (lead_ms, duration_ms) =
            (self.random.between(3, 30) * interval_ms, self.random.between(8, 30) * interval_ms);
        let is_in_time = self.now_us + (lead_ms + duration_ms) * MS < self.plan.faults_end_us;
        let is_free = self.followers[at].window.is_none_or(|window| window.end_ms < true_ms);
        let Some(leader) = self.leader().filter(|_| is_in_time && is_free) else { return };
        let fields = json!({ "start_ms": true_ms + lead_ms, "duration_ms": duration_ms });
        let request = self.sign(at, MAINTENANCE_TYPE, &[self.followers[at].key.clone()], fields);
        self.propose(leader, Payload::Command(request));
        self.drive(leader);
    }

    /// Claims earned points at a random super, and sometimes more points than the follower has earned. Retries until
    /// there is an answer.
    pub(crate) fn claim(&mut self, at: usize) {
        let next_us = self.followers[at].owner.next_claim_us;
        self.schedule(next_us.max(self.now_us + ANSWER_US), Event::Claim { at });
        if self.now_us < next_us || self.followers[at].health == Health::Dead {
            return;
        }
        let amount = match self.random.below(4) {
            0 => json!("all"),
            1 => json!(1_000_000),
            _ => json!(1 + self.random.below(100)),
        };
        let claim = self.followers[at].owner.pending_claim.clone().unwrap_or_else(|| self.sign_claim(at, &amount));
        self.followers[at].owner.pending_claim = Some(claim.clone());
        let to = self.random.one_of(&self.roster());
        self.count("claims sent");
        self.send_to_super(at, to, API_STREAM, FollowerMessage::Claim(claim));
    }

    pub(super) fn handle_claim_answer(&mut self, at: usize, sequence: u64, answer: &Result<Reply, Rejection>) {
        let next_us = self.now_us + self.plan.slowdown() * (20 * S + self.random.below(40 * S));
        let owner = &mut self.followers[at].owner;
        let Some(claim) = owner.pending_claim.take_if(|claim| claim.sequence == sequence) else { return };
        owner.next_claim_us = next_us;
        self.oracle.check_acknowledged(&claim, answer);
        self.count("claims answered");
    }
}
