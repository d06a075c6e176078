//! Compensations: points that an operator pays to members from the treasury. Either all lines of a compensation are
//! paid or none.
//!
//! A compensation may have a key. A repeated key is refused, so that a file that is sent twice is paid once. With the
//! [`content_key`] of its lines, it is also refused if one of those [`lines`] was paid.

use std::collections::BTreeSet;

use crate::base::limits::{COMPENSATION_POINTS, COMPENSATIONS};
use crate::model::points::{Account, PaidKey, PaidLine};
use crate::{
    ChangeSubject, Compensation, Cure, Decision, Digest, Effects, Feature, LedgerLine, LineKind, NodeId, Points,
    Rejection, Reply, State,
};

mod keys;
mod lines;
pub mod refunds;

/// What a compensation would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompensationPreview {
    /// The points of all lines together.
    pub total: Points,
    /// For each line, why it would be refused; `None` = it is valid.
    pub lines: Vec<Option<Rejection>>,
    /// Why the whole compensation would be refused, even if each line is valid.
    pub refused: Option<Rejection>,
}

fn total(lines: &[Compensation]) -> Points {
    lines.iter().fold(Points::ZERO, |sum, line| sum.plus(line.points))
}

/// The key that the command line sends with these lines. It does not depend on their order.
pub fn content_key(lines: &[Compensation]) -> String {
    content_key_for(lines, lines.iter().map(|line| line.node))
}

/// Clusters store the keys of earlier releases, so the hashed text must stay the same.
fn content_key_for(lines: &[Compensation], nodes: impl Iterator<Item = NodeId>) -> String {
    let text = |(line, node): (&Compensation, NodeId)| {
        let points = line.points.0;
        let reason = serde_json::Value::from(line.reason.as_str());
        let round = line.round.0;
        format!(r#"{{"node":"{node}","points":{points},"reason":{reason},"round":{round}}}"#)
    };
    let mut texts: Vec<String> = lines.iter().zip(nodes).map(text).collect();
    texts.sort();
    Digest::of(texts.join("\n").as_bytes()).to_string()
}

impl State {
    /// The digest under which the cluster knows a client's key. A [`content_key`] changes with the keys of the nodes, so for lines
    /// that were paid to earlier keys of the same members, this is the digest of that payment.
    pub fn compensation_key(&self, lines: &[Compensation], key: &str) -> Digest {
        let given = Digest::of(key.as_bytes());
        let former: Vec<&[(NodeId, u64)]> =
            lines.iter().map(|line| self.members.get(&line.node).map_or(&[][..], |it| it.former_keys())).collect();
        let replacements: BTreeSet<u64> = former.iter().copied().flatten().map(|(_, time_ms)| *time_ms).collect();
        if replacements.is_empty() || key != content_key(lines) {
            return given;
        }

        // No line can be paid before its round.
        let last_round = lines.iter().map(|line| line.round).max().unwrap_or_default();
        let paid = self.paid_keys().filter(|paid| paid.round >= last_round);
        // A payment had the keys from before the next replacement. One in the same ms may have come before or after it.
        let times = paid.flat_map(|paid| [paid.now_ms, paid.now_ms.saturating_add(1)]);
        let ends: BTreeSet<u64> = times.filter_map(|ms| replacements.range(ms..).next().copied()).collect();

        let digest_before = |end_ms: u64| {
            let nodes = lines.iter().zip(&former).map(|(line, former)| {
                former.iter().find(|(_, time_ms)| *time_ms >= end_ms).map_or(line.node, |(node, _)| *node)
            });
            Digest::of(content_key_for(lines, nodes).as_bytes())
        };
        ends.into_iter().map(digest_before).find(|key| self.find_paid_key(*key).is_some()).unwrap_or(given)
    }

    /// Returns the sum of a compensation that can be paid.
    pub(crate) fn check_compensation(&self, lines: &[Compensation], key: Option<Digest>) -> Result<Points, Rejection> {
        self.check_compensation_key(lines, key)?;
        self.check_compensation_lines(lines, key).try_for_each(|checked| checked)?;
        let sum = total(lines);
        self.check_compensation_total(sum).map(|()| sum)
    }

    /// Checks a compensation without paying it.
    pub fn preview_compensation(&self, lines: &[Compensation], key: Option<Digest>) -> CompensationPreview {
        let total = total(lines);
        let checked = self.check_compensation_key(lines, key).and_then(|()| self.check_compensation_total(total));
        CompensationPreview {
            total,
            lines: self.check_compensation_lines(lines, key).map(Result::err).collect(),
            refused: checked.err(),
        }
    }

    /// The result for each line.
    fn check_compensation_lines<'a>(
        &'a self,
        lines: &'a [Compensation],
        key: Option<Digest>,
    ) -> impl Iterator<Item = Result<(), Rejection>> {
        let is_each_once =
            self.has(Feature::PaidLines) && key.is_some_and(|key| key == Digest::of(content_key(lines).as_bytes()));

        let mut seen = BTreeSet::new();
        lines.iter().map(move |line| {
            self.check_compensation_line(line)?;
            if !is_each_once {
                return Ok(());
            }

            self.check_line_is_new(line)?;
            if seen.insert((PaidLine::of(line), &line.reason)) {
                return Ok(());
            }
            let Compensation { node, round, .. } = line;
            Err(Cure::PayAgain.of(format!("the line of {node} for round {round} occurs twice")))
        })
    }

    /// Checks the number of lines, and that no compensation with this key was paid.
    fn check_compensation_key(&self, lines: &[Compensation], key: Option<Digest>) -> Result<(), Rejection> {
        if lines.is_empty() || lines.len() > COMPENSATIONS {
            return Err(Rejection::OutOfBounds { what: "lines".into(), min: 1, max: COMPENSATIONS as u64 });
        }

        let Some(key) = key else { return Ok(()) };
        if let Some(paid) = self.find_paid_key(key) {
            return Err(Rejection::PaidBefore { round: paid.round, now_ms: paid.now_ms });
        }

        // No line can be paid before its round, so a line with a later round proves that the compensation is new.
        if let Some(through) = self.keys_dropped_through()
            && lines.iter().all(|line| line.round <= through)
        {
            return Err(Rejection::PossiblyPaid { through });
        }
        Ok(())
    }

    fn check_compensation_line(&self, line: &Compensation) -> Result<(), Rejection> {
        self.check_reason(&line.reason)?;
        if !(1..=COMPENSATION_POINTS).contains(&line.points.0) {
            return Err(Rejection::OutOfBounds { what: "points".into(), min: 1, max: COMPENSATION_POINTS as u64 });
        }
        if line.round > self.rounds.settled {
            return Err(Rejection::OutOfBounds { what: "round".into(), min: 0, max: self.rounds.settled.0 });
        }
        if !self.members.contains_key(&line.node) {
            return Err(self.no_member(&line.node));
        }
        Ok(())
    }

    /// Checks that the cluster may still issue these points.
    fn check_compensation_total(&self, sum: Points) -> Result<(), Rejection> {
        let left = self.ledger.issuable(self.settings.level);
        if self.has(Feature::PointsLimit) && sum.0 > left {
            let what = "the points of all lines together".into();
            return Err(Rejection::OutOfBounds { what, min: 1, max: left.unsigned_abs() });
        }
        Ok(())
    }

    pub(crate) fn compensate(
        &mut self,
        lines: &[Compensation],
        key: Option<Digest>,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let sum = self.check_compensation(lines, key)?;
        for line in lines {
            let Some(member) = self.members.get_mut(&line.node) else { continue };
            let paid = self.ledger.issue(&mut member.hot, line.points, self.settings.level);
            effects.add_line(LedgerLine {
                round: line.round,
                reason: line.reason.clone(),
                ..self.ledger_line(
                    LineKind::Compensation,
                    Account::Treasury,
                    Account::Earned(line.node),
                    paid,
                    decision.now_ms,
                )
            });
        }

        self.ledger.note_credit(self.has(Feature::PayoutDigest).then_some(effects.index));
        self.add_paid_lines(lines.iter().map(PaidLine::of));
        if let Some(key) = key {
            self.add_paid_key(PaidKey { key, round: self.rounds.settled, now_ms: decision.now_ms });
        }

        let has_singular = self.has(Feature::SingularNouns);
        let points = if has_singular && sum == Points(1) { "point" } else { "points" };
        let rows = if has_singular && lines.len() == 1 { "line" } else { "lines" };
        let to = format!("{sum} {points} in {} {rows}", lines.len());
        decision.log_change(ChangeSubject::Compensation, String::new(), to, effects);
        Ok(Reply::Changed { count: lines.len() as u64 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::envelope::{KEY_REPLACEMENT_TYPE, OWNER_TYPE};
    use crate::model::access::signed::tests::id;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Operation, RoundId, Settings};

    #[test]
    fn the_same_lines_are_paid_once_whichever_keys_the_members_had() {
        let mut world = World::with_keys(&[1, 2]);
        world.submit(OWNER_TYPE, &[1, 9], &format!(r#""sequence":1,"node":"{}","owner":"{}""#, id(1), id(9))).unwrap();
        let line = |key, points| Compensation {
            node: id(key),
            points: Points(points),
            round: RoundId(1),
            reason: "a \"b\"".into(),
        };

        let released = format!(r#"{{"node":"{}","points":5,"reason":"a \"b\"","round":1}}"#, id(1));
        assert_eq!(content_key(&[line(1, 5)]), Digest::of(released.as_bytes()).to_string());

        let pays = |world: &mut World, lines: [Compensation; 2]| {
            let key = world.state.compensation_key(&lines, &content_key(&lines));
            let is_known = world.state.find_paid_key(key).is_some();
            // Without the paid lines, as below feature level 11, only the key shows a repeat.
            world.restore([crate::RowWrite::Attachment(crate::state::attachments::PAID_LINES, None)]);
            assert_ne!(
                world.operate("", Operation::CompensateOnce { key, lines: lines.into() }).reply.is_ok(),
                is_known
            );
            !is_known
        };
        for (old, new) in [(1, 3), (3, 4)] {
            assert!(pays(&mut world, [line(old, old.into()), line(2, 7)]));
            let fields = format!(r#""sequence":{new},"node":"{}","new_key":"{}""#, id(old), id(new));
            world.submit(KEY_REPLACEMENT_TYPE, &[9, new], &fields).unwrap();
            world.settle(&SimulatedRound::default());
        }
        assert_eq!([1, 3, 4].map(|points| pays(&mut world, [line(2, 7), line(4, points)])), [false, false, true]);
    }

    #[test]
    fn a_preview_names_each_line_that_would_be_refused_and_changes_nothing() {
        let mut world = World::create(Settings::default(), &[]);
        let join = world.join("A");
        world.apply(Command::Join(join)).reply.unwrap();
        world.settle(&SimulatedRound::default());

        let line = |name, points, round| Compensation {
            node: node(name),
            points: Points(points),
            round: RoundId(round),
            reason: "ours".into(),
        };

        let key = Digest::of(b"march");
        let lines = [line("A", 10, 1), line("B", 10, 1), line("A", 0, 1), line("A", 5, 2)];
        let preview = world.state.preview_compensation(&lines, Some(key));
        assert_eq!((preview.total, preview.refused), (Points(25), None));
        assert!(matches!(
            preview.lines.as_slice(),
            [
                None,
                Some(Rejection::UnknownNode),
                Some(Rejection::OutOfBounds { .. }),
                Some(Rejection::OutOfBounds { .. })
            ]
        ));

        let pay = Operation::CompensateOnce { key, lines: lines[..1].to_vec() };
        world.operate("", pay).reply.unwrap();
        let preview = world.state.preview_compensation(&lines[..1], Some(key));
        assert!(matches!(preview.refused, Some(Rejection::PaidBefore { .. })), "{preview:?}");
        assert_eq!(world.state.preview_compensation(&lines[..1], None).refused, None);
    }
}
