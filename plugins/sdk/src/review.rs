//! The result of a signing policy.

use crate::authors::AuthorFacts;
use crate::{Reason, Reasons, Record, Records};

/// The verdicts on the records of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Review {
    codes: Vec<u16>,
}

impl Review {
    /// Reviews each record: `Ok(())` signs it, and `Err(Why::TooLong)` refuses it with one of the policy's
    /// [`reasons!`](crate::reasons). Each refusal needs a reason.
    pub fn each<R: Reasons>(records: &Records<'_>, mut rule: impl FnMut(&Record<'_>) -> Result<(), R>) -> Self {
        let code = |record: Record<'_>| rule(&record).err().map_or(Reason::NONE, Reason::from).code();
        Self { codes: records.iter().map(code).collect() }
    }

    /// Like [`Review::each`], with the facts about each record's author.
    pub fn each_with_author<R: Reasons>(
        records: &Records<'_>,
        authors: &[AuthorFacts],
        mut rule: impl FnMut(&Record<'_>, &AuthorFacts) -> Result<(), R>,
    ) -> Self {
        let verdicts = records.iter().zip(authors).map(|(record, author)| rule(&record, author));
        Self { codes: verdicts.map(|verdict| verdict.err().map_or(Reason::NONE, Reason::from).code()).collect() }
    }

    pub(crate) fn into_wit(self) -> Vec<u16> {
        self.codes
    }
}
