//! Idempotency keys of operators' requests.
//!
//! A client that gets no answer does not know whether its request was applied. It repeats the request with the same
//! key, perhaps to another super. The repetition gets the first answer and has no second effect. The answers are part
//! of the replicated state, so this also holds after a change of the leader or a restart.
//!
//! Only answers to accepted requests are stored. A rejected request has changed nothing and can be repeated with the
//! same key, for example when a policy is ready.

use crate::base::cbor;
use crate::base::limits::ANSWERED_REQUESTS;
use crate::model::access::AnsweredRequest;
use crate::model::operation_properties::AfterRestore;
use crate::{Digest, Effects, OperateOnce, Operation, Rejection, Reply, State};

/// The digest by which a repeated request is recognised: it covers the operation and its reason.
pub fn request_digest(operation: &Operation, reason: &str) -> Digest {
    Digest::of(&cbor::to_bytes((operation, reason)))
}

impl State {
    /// The answer that `apply` would repeat for a request; `None` if its key is unused or has expired.
    pub fn first_reply(&self, key: &Digest, request: Digest) -> Result<Option<Reply>, Rejection> {
        let answered = self.answered_request(key).filter(|answered| !answered.has_expired(self.clock.confirmed_ms()));
        answered.map(|answered| answered.reply_to(request)).transpose()
    }

    /// Applies an operator's decision, unless it was applied before with the same key.
    pub(crate) fn operate_once(&mut self, once: &OperateOnce, effects: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(once.operate.now_ms);
        self.drop_expired_answers();
        if let Some(answered) = self.answered_request(&once.key) {
            return answered.reply_to(once.request);
        }

        let settled = self.rounds.settled;
        let reply = match once.tag {
            Some(tag) => self.operate_if(tag, &once.operate, effects)?,
            None => self.operate(&once.operate, effects)?,
        };

        self.access.drop_answers(|_, count| count >= ANSWERED_REQUESTS);
        let undone_by_restore = once.operate.operation.properties().after_restore == AfterRestore::Undone;
        let answered = AnsweredRequest {
            key: once.key,
            request: once.request,
            now_ms,
            settled,
            reply: reply.clone(),
            undone_by_restore,
        };
        self.access.remember_answer(effects.index, answered);
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::limits::IDEMPOTENCY_KEY_MS;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{AuthMethod, Command, Operate, Settings};

    fn world() -> World {
        let mut world = World::create(Settings::default(), &[]);
        let join = world.join("A");
        world.apply(Command::Join(join)).reply.unwrap();
        world
    }

    fn set_class(class: u32) -> Operation {
        Operation::SetClass { node: node("A"), class }
    }

    #[test]
    fn a_repetition_is_recognised_although_its_tag_is_outdated() {
        let mut world = world();
        let key = Digest::of(b"key");
        let tag = world.state.member_tag(&node("A"));
        let first = world.operate_once(key, tag, set_class(1)).reply;
        assert_eq!(first, Ok(Reply::Changed { count: 1 }));
        assert_ne!(world.state.member_tag(&node("A")), tag);
        assert_eq!(world.operate_once(key, tag, set_class(1)).reply, first);

        let other = world.operate_once(Digest::of(b"other"), tag, set_class(2)).reply;
        assert!(matches!(other, Err(Rejection::Changed { .. })), "{other:?}");
    }

    #[test]
    fn an_expired_answer_is_dropped_without_another_request() {
        let mut world = world();
        world.operate_once(Digest::of(b"key"), None, set_class(1)).reply.unwrap();
        world.settle(&SimulatedRound::default());
        assert_eq!(world.state.access.answered.len(), 1);

        world.now_ms += IDEMPOTENCY_KEY_MS;
        world.settle(&SimulatedRound::default());
        assert!(world.state.access.answered.is_empty());
    }

    #[test]
    fn the_number_of_stored_answers_is_limited() {
        let mut world = world();
        let mut send = |number: usize| {
            let operation = set_class(number as u32 + 1);
            let request = request_digest(&operation, "");
            let operate =
                Operate { by: AuthMethod::Token, reason: String::new(), now_ms: world.now_ms, operation, author: None };
            let once = OperateOnce { key: Digest::of(&number.to_be_bytes()), request, tag: None, operate };
            world.apply_quickly(Command::OperateOnce(Box::new(once))).reply.unwrap();
            let class = world.state.members[&node("A")].profile.class as usize;
            (world.state.access.answered.len(), class)
        };

        let last = (0..=ANSWERED_REQUESTS).map(&mut send).last();
        assert_eq!(last, Some((ANSWERED_REQUESTS, ANSWERED_REQUESTS + 1)));
        assert_eq!(send(1), (ANSWERED_REQUESTS, ANSWERED_REQUESTS + 1), "a repetition: the class is unchanged");
        assert_eq!(send(0), (ANSWERED_REQUESTS, 1), "the oldest answer was dropped");
        world.check_consistency();
    }
}
