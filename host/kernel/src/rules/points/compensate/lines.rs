//! The paid lines of compensations. A line is the payment to one member for one round, whatever its points and its reason.

use crate::base::limits;
use crate::model::access::Attachment;
use crate::model::points::PaidLine;
use crate::model::points::compensate::shorten;
use crate::state::attachments::PAID_LINES;
use crate::{Compensation, Feature, FeatureLevel, NodeId, Points, Rejection, RoundId, State};

impl State {
    pub(crate) fn paid_lines(&self) -> &[PaidLine] {
        let row = self.attachments.get(&PAID_LINES).map(|row| &**row);
        if let Some(Attachment::PaidLines(lines)) = row { lines } else { &[] }
    }

    /// Fails if the member was paid for this round. The rejection has the line's own points if it was paid as it is.
    pub(super) fn check_line_is_new(&self, line: &Compensation) -> Result<(), Rejection> {
        let paid = self.paid_for(line.node, line.round);
        if let Some(points) = paid.max_by_key(|points| *points == line.points) {
            return Err(Rejection::LinePaid { node: line.node, round: line.round, points });
        }

        match self.possibly_paid_through() {
            Some(through) if line.round <= through => Err(Rejection::PossiblyPaid { through }),
            Some(_) | None => Ok(()),
        }
    }

    /// The points of each line that a member was paid for a round, under any of its keys.
    pub(super) fn paid_for(&self, node: NodeId, round: RoundId) -> impl Iterator<Item = Points> {
        let all = self.paid_lines();
        let former = self.members.get(&node).into_iter().flat_map(|member| member.former_keys());
        former.map(|(key, _)| *key).chain([node]).flat_map(move |key| {
            let wanted = (round, shorten(key));
            let first = all.partition_point(|paid| (paid.round, paid.node) < wanted);
            all.iter().skip(first).take_while(move |paid| (paid.round, paid.node) == wanted).map(|paid| paid.points)
        })
    }

    pub(super) fn has_paid_lines_for(&self, round: RoundId) -> bool {
        self.paid_lines().binary_search_by_key(&round, |paid| paid.round).is_ok()
    }

    /// Lines up to this round may have been paid, although the state does not have them.
    pub(super) fn possibly_paid_through(&self) -> Option<RoundId> {
        let all = self.paid_lines();
        let dropped_through = all.first().filter(|_| all.len() >= limits::PAID_LINES).map(|oldest| oldest.round);
        dropped_through.max(self.ledger.unknown_lines_through)
    }

    /// Notes which lines an earlier feature level may have paid. No line can be paid before its round.
    pub(crate) fn begin_paid_lines(&mut self, level_before: FeatureLevel) {
        if self.has(Feature::PaidLines) && !level_before.has(Feature::PaidLines) {
            self.ledger.note_unknown_lines(self.last_round_with_paid_key());
        }
    }

    /// Lines up to this round may have been paid without being stored.
    pub(crate) fn unknown_lines_through(&self) -> Option<RoundId> {
        if self.has(Feature::PaidLines) { self.ledger.unknown_lines_through } else { self.last_round_with_paid_key() }
    }

    fn last_round_with_paid_key(&self) -> Option<RoundId> {
        self.paid_keys().map(|paid| paid.round).max()
    }

    pub(crate) fn add_paid_lines(&mut self, lines: impl Iterator<Item = PaidLine>) {
        if !self.has(Feature::PaidLines) {
            return;
        }

        let mut all = self.paid_lines().to_vec();
        all.extend(lines);
        all.sort();
        all.dedup();
        all.drain(..all.len().saturating_sub(limits::PAID_LINES));
        self.attachments.attach(PAID_LINES, Attachment::PaidLines(all));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::envelope::{KEY_REPLACEMENT_TYPE, OWNER_TYPE};
    use crate::model::access::signed::tests::id;
    use crate::rules::points::compensate::content_key;
    use crate::transcripts::world::{SimulatedRound, World};
    use crate::{Digest, Operation, RowWrite};

    fn line(key: u8, points: i64, round: u64) -> Compensation {
        Compensation { node: id(key), points: Points(points), round: RoundId(round), reason: "ours".into() }
    }

    fn pay(world: &mut World, lines: &[Compensation]) -> Result<(), Rejection> {
        let key = world.state.compensation_key(lines, &content_key(lines));
        world.operate("", Operation::CompensateOnce { key, lines: lines.into() }).reply.map(drop)
    }

    fn paid(key: u8, points: i64) -> Result<(), Rejection> {
        Err(Rejection::LinePaid { node: id(key), round: RoundId(1), points: Points(points) })
    }

    #[test]
    fn an_edited_file_pays_no_line_again() {
        let mut world = World::with_keys(&[1, 2]);
        pay(&mut world, &[line(1, 30, 1), line(1, 5, 1)]).unwrap();

        assert_eq!(pay(&mut world, &[line(1, 5, 1), line(2, 7, 1)]), paid(1, 5));
        assert_eq!(pay(&mut world, &[Compensation { reason: "edited".into(), ..line(1, 30, 1) }]), paid(1, 30));
        assert_eq!(pay(&mut world, &[line(1, 300, 1)]), paid(1, 30));
        assert!(matches!(pay(&mut world, &[line(2, 7, 1), line(2, 7, 1)]), Err(Rejection::Malformed { .. })));
        pay(&mut world, &[line(2, 7, 1), line(1, 30, 0)]).unwrap();

        // A client that chooses its own keys says itself what a repeat is.
        let own_key = Operation::CompensateOnce { key: Digest::of(b"invoice 2"), lines: [line(1, 8, 1)].into() };
        world.operate("", own_key).reply.unwrap();
        world.operate("", Operation::Compensate([line(1, 9, 1)].into())).reply.unwrap();
        assert_eq!(pay(&mut world, &[line(1, 9, 1)]), paid(1, 9));
    }

    #[test]
    fn a_line_stays_paid_after_a_new_key_and_a_restore() {
        let mut world = World::with_keys(&[1, 2]);
        world.submit(OWNER_TYPE, &[1, 9], &format!(r#""sequence":1,"node":"{}","owner":"{}""#, id(1), id(9))).unwrap();
        let mut backup = world.clone();
        pay(&mut world, &[line(1, 30, 1)]).unwrap();

        let fields = format!(r#""sequence":2,"node":"{}","new_key":"{}""#, id(1), id(3));
        world.submit(KEY_REPLACEMENT_TYPE, &[9, 3], &fields).unwrap();
        world.settle(&SimulatedRound::default());
        backup.restore_backup(21, Some(&world));
        backup.start_restored();

        for world in [&mut world, &mut backup] {
            assert_eq!(pay(world, &[line(3, 30, 1), line(2, 7, 1)]), paid(3, 30));
        }
    }

    #[test]
    fn a_file_from_before_the_upgrade_is_not_paid_again_after_an_edit() {
        let mut world = World::at_level(FeatureLevel(10), crate::Settings::default(), &[]);
        world.join_key(1).unwrap();
        world.settle(&SimulatedRound::default());
        pay(&mut world, &[line(1, 30, 1)]).unwrap();
        world.raise_level(FeatureLevel::NEWEST);
        world.settle(&SimulatedRound::default());

        let edited = [line(1, 30, 1), line(1, 5, 2)];
        assert_eq!(pay(&mut world, &edited), Err(Rejection::PossiblyPaid { through: RoundId(1) }));
        pay(&mut world, &edited[1..]).unwrap();
    }

    #[test]
    fn a_restore_keeps_the_doubt_about_lines_from_before_the_upgrade() {
        for is_upgraded in [false, true] {
            let mut world = World::at_level(FeatureLevel(10), crate::Settings::default(), &[]);
            world.join_key(1).unwrap();
            world.settle(&SimulatedRound::default());
            let mut backup = world.clone();
            pay(&mut world, &[line(1, 30, 1)]).unwrap();
            if is_upgraded {
                world.raise_level(FeatureLevel::NEWEST);
            }

            backup.restore_backup(21, Some(&world));
            backup.start_restored();
            let edited = [line(1, 30, 1), line(1, 5, 0)];
            assert_eq!(pay(&mut backup, &edited), Err(Rejection::PossiblyPaid { through: RoundId(1) }));
        }
    }

    #[test]
    fn a_line_that_may_have_been_dropped_is_refused() {
        let mut world = World::with_keys(&[1]);
        let full = (0..limits::PAID_LINES as u64).map(|node| PaidLine { round: RoundId(0), node, points: Points(1) });
        world.restore([RowWrite::Attachment(PAID_LINES, Some(Attachment::PaidLines(full.collect()).into()))]);

        pay(&mut world, &[line(1, 5, 1)]).unwrap();
        assert_eq!(world.state.paid_lines().len(), limits::PAID_LINES);
        assert_eq!(pay(&mut world, &[line(1, 5, 0)]), Err(Rejection::PossiblyPaid { through: RoundId(0) }));
    }
}
