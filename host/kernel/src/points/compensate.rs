//! Compensations: points that an operator pays to members from the treasury. Either all lines of a compensation are
//! paid or none.
//!
//! A compensation may have a key. A repeated key is refused, so that a file that is sent twice is paid once.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::limits::{COMPENSATION_KEYS, COMPENSATION_POINTS, COMPENSATIONS};
use crate::operator::operate::Decision;
use crate::points::ledger::Account;
use crate::{
    ChangeSubject, Compensation, Digest, Effects, FeatureLevel, LedgerLine, LineKind, Points, Rejection, Reply,
    RoundId, State,
};

/// Keys of the latest compensations, oldest first, at most [`COMPENSATION_KEYS`].
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct CompensationKeys(pub Vec<PaidKey>);

/// The key of a paid compensation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaidKey {
    #[n(0)]
    pub key: Digest,
    /// The last settled round when it was paid.
    #[n(1)]
    pub round: RoundId,
    /// When it was paid, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
}

// An empty list is encoded as an absent field. A row without keys then has the same bytes as before the field existed.
impl<C> Encode<C> for CompensationKeys {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        self.0.encode(e, context)
    }

    fn is_nil(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'b, C> Decode<'b, C> for CompensationKeys {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        if d.datatype()? == Type::Null {
            d.null()?;
            return Ok(Self::default());
        }
        Vec::decode(d, context).map(Self)
    }

    fn nil() -> Option<Self> {
        Some(Self::default())
    }
}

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

impl State {
    /// Checks a compensation without paying it.
    pub fn preview_compensation(&self, lines: &[Compensation], key: Option<Digest>) -> CompensationPreview {
        let total = total(lines);
        let checked = self.check_compensation_key(lines, key).and_then(|()| self.check_compensation_total(total));
        CompensationPreview {
            total,
            lines: lines.iter().map(|line| self.check_compensation_line(line).err()).collect(),
            refused: checked.err(),
        }
    }

    /// Checks the number of lines, and that no compensation with this key was paid.
    fn check_compensation_key(&self, lines: &[Compensation], key: Option<Digest>) -> Result<(), Rejection> {
        if lines.is_empty() || lines.len() > COMPENSATIONS {
            return Err(Rejection::OutOfBounds { what: "lines".into(), min: 1, max: COMPENSATIONS as u64 });
        }
        match key.and_then(|key| self.meta.compensated.0.iter().find(|paid| paid.key == key)) {
            Some(paid) => Err(Rejection::PaidBefore { round: paid.round, now_ms: paid.now_ms }),
            None => Ok(()),
        }
    }

    fn check_compensation_line(&self, line: &Compensation) -> Result<(), Rejection> {
        self.check_reason(&line.reason)?;
        if !(1..=COMPENSATION_POINTS).contains(&line.points.0) {
            return Err(Rejection::OutOfBounds { what: "points".into(), min: 1, max: COMPENSATION_POINTS as u64 });
        }
        if line.round > self.meta.settled {
            return Err(Rejection::OutOfBounds { what: "round".into(), min: 0, max: self.meta.settled.0 });
        }
        if !self.members.contains_key(&line.node) {
            return Err(self.no_member(&line.node));
        }
        Ok(())
    }

    /// Checks that the cluster may still issue these points.
    fn check_compensation_total(&self, sum: Points) -> Result<(), Rejection> {
        let left = self.meta.issuable();
        if self.has_level(FeatureLevel::ONE) && sum.0 > left {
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
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.check_compensation_key(lines, key)?;
        lines.iter().try_for_each(|line| self.check_compensation_line(line))?;
        let sum = total(lines);
        self.check_compensation_total(sum)?;
        for line in lines {
            let Some(member) = self.members.get_mut(&line.node) else { continue };
            let paid = self.meta.issue(&mut member.hot, line.points);
            fx.store_hot(member.profile.number);
            fx.add_line(LedgerLine {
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
        if let Some(key) = key {
            let keys = &mut self.meta.compensated.0;
            let surplus = (keys.len() + 1).saturating_sub(COMPENSATION_KEYS);
            keys.drain(..surplus);
            keys.push(PaidKey { key, round: self.meta.settled, now_ms: decision.now_ms });
        }
        let has_singular = self.has_level(FeatureLevel::TWO);
        let points = if has_singular && sum == Points(1) { "point" } else { "points" };
        let rows = if has_singular && lines.len() == 1 { "line" } else { "lines" };
        let to = format!("{sum} {points} in {} {rows}", lines.len());
        decision.log_change(ChangeSubject::Compensation, String::new(), to, fx);
        Ok(Reply::Changed { count: lines.len() as u64 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripts::world::{SimulatedRound, World, node};
    use crate::{Command, Operation, Settings};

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
