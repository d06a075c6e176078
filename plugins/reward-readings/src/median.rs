//! The median of a reading in each group of neighbours.

/// In a smaller group, too few false readings could move the median away from the true ones.
pub(crate) const MIN_GROUP: usize = 5;

/// The groups that are large enough, in ascending order. Each has twice its median, which is a whole number.
pub(crate) struct Medians(Vec<(i64, i128)>);

impl Medians {
    /// `samples` has a group and a reading for each member.
    pub(crate) fn of(mut samples: Vec<(i64, i64)>) -> Self {
        samples.sort_unstable();

        let mut medians = Vec::new();
        for group in samples.chunk_by(|one, other| one.0 == other.0).filter(|group| group.len() >= MIN_GROUP) {
            if let (Some((number, lower)), Some((_, upper))) =
                (group.get((group.len() - 1) / 2), group.get(group.len() / 2))
            {
                medians.push((*number, i128::from(*lower) + i128::from(*upper)));
            }
        }
        Self(medians)
    }

    /// Whether a reading is more than `limit` away from its group's median. A small group has no median.
    pub(crate) fn is_far(&self, group: i64, reading: i64, limit: i64) -> bool {
        let found = self.0.binary_search_by_key(&group, |(number, _)| *number).ok().and_then(|at| self.0.get(at));
        found.is_some_and(|(_, twice)| (2 * i128::from(reading) - twice).abs() > 2 * i128::from(limit))
    }
}
