//! A network that admits only invited followers. The operator issues one invitation for all of them. Some owners first
//! try without it, or with a secret that was never issued, and get the right token after a refusal.

use config::Role;
use kernel::base::limits::PERMIT_MS;
use kernel::model::members::{AdmissionError, Terms};
use kernel::{Command, Digest, Operation, Outcome, Reply, testing};
use net::joining::applicant::token_file;
use net::joining::token::JoinToken;

use crate::Scenario;
use crate::net::address;
use crate::world::World;

const SECRET: &[u8] = b"issued by the operator";
const FALSE_SECRET: &[u8] = b"never issued";

impl World {
    pub(crate) fn needs_invitations(&self) -> bool {
        self.options.scenario == Scenario::Invitations
    }

    /// Issues the invitation. It has no use to spare, so a join that counted twice would exclude the last follower.
    pub(crate) fn invite(&self, now_ms: u64) -> Command {
        let (digest, uses) = (Digest::of(SECRET), self.plan.followers as u32);
        testing::operate(Operation::Invite { digest, valid_ms: PERMIT_MS, uses, terms: Terms::default() }, "", now_ms)
    }

    /// A third of the followers begins with the right token, a third with a false one, and a third with none.
    pub(super) fn store_first_token(&self, at: usize) {
        if let Some(secret) = [SECRET, FALSE_SECRET].get(at % 3).filter(|_| self.needs_invitations()) {
            self.store_token(at, secret);
        }
    }

    /// Handles a refusal that an owner sees. The follower reads its token again for its next hello.
    pub(super) fn ask_for_invitation(&mut self, at: usize, error: AdmissionError) {
        match error {
            AdmissionError::NotInvited => self.count("refusals without an invitation"),
            AdmissionError::UnknownInvitation => self.count("refusals of false invitations"),
            AdmissionError::UsedInvitation | AdmissionError::Expelled | AdmissionError::Replaced(_) => return,
        }
        self.store_token(at, SECRET);
    }

    fn store_token(&self, at: usize, secret: &[u8]) {
        let (cluster, folder) = (self.oracle.state.group.cluster.clone(), &self.followers[at].config.data_dir);
        // The follower dials the supers of its config, but a valid token names one too.
        let first = config::parse_address(&format!("{}@{}", self.supers[0].node, address(0))).expect("a valid address");
        let token =
            JoinToken { role: Role::Follower, cluster, supers: vec![first], secret: secret.into(), expires_ms: None };
        std::fs::create_dir_all(folder).expect("its own folder");
        std::fs::write(token_file(folder), token.to_string()).expect("its own file");
    }

    /// Checks that a new member has presented the invitation.
    pub(crate) fn check_invitation(&mut self, command: &Command, outcome: &Outcome) {
        if let Command::Join(join) = command
            && self.needs_invitations()
            && outcome.reply == Ok(Reply::Joined { new: true })
        {
            self.count("joins with an invitation");
            if join.invitation != Some(Digest::of(SECRET)) {
                self.oracle.report_violation(format!("{} joined without an invitation", join.node.short()));
            }
        }
    }
}
