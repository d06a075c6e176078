//! Divides the points of each round among the members, in proportion to a number in a label.
//!
//! Config: `label` ("bytes") and `points` (1,000).

use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, Reasons, RewardPolicy, Round, Row, Settlement, Tariff, extra,
};

/// The policy with its config.
#[derive(Clone, Debug)]
pub struct WorkShare {
    label: String,
    points: u64,
}

/// A reason is a fixed text, so there is one for each share that people can tell apart.
#[derive(Clone, Copy, Debug)]
enum Why {
    Idle,
    NoNumber,
    NoWork,
    /// A position in [`shares`].
    Share(u16),
}

impl Reasons for Why {
    fn place(self) -> u16 {
        match self {
            Self::Idle => 0,
            Self::NoNumber => 1,
            Self::NoWork => 2,
            Self::Share(position) => 3 + position,
        }
    }
}

/// In hundredths of a percent: 0 to 0.09 %, 0.1 to 0.9 %, and 1 to 100 %.
fn shares() -> impl Iterator<Item = u16> {
    (0..10).chain((10..100).step_by(10)).chain((100..=10_000).step_by(100))
}

/// The position of the nearest of the [`shares`].
fn nearest_share(work: u128, total: u128) -> u16 {
    let rounded = |steps: u128| ((2 * work * steps + total) / (2 * total)) as u16;
    match (rounded(10_000), rounded(1_000)) {
        (hundredths @ ..10, _) => hundredths,
        (_, tenths @ ..10) => 9 + tenths,
        _ => 18 + rounded(100),
    }
}

impl WorkShare {
    fn reasons(&self) -> Vec<String> {
        let Self { label, points } = self;

        let share = |hundredths: u16| {
            let percent = match hundredths {
                0 => "under 0.01".into(),
                1..10 => format!("about 0.0{hundredths}"),
                10..100 => format!("about 0.{}", hundredths / 10),
                100.. => format!("about {}", hundredths / 100),
            };
            format!("has {percent} % of the `{label}` of all paid nodes, and gets that share of {points} points")
        };

        let fixed = [
            "was not up, or is suspended".into(),
            format!("has no label `{label}` with a whole number; only the network's operator sets it"),
            format!("has no share, because its label `{label}` is not above 0"),
        ];

        fixed.into_iter().chain(shares().map(share)).collect()
    }
}

impl Policy for WorkShare {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let label = config.string("label", "bytes")?;
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        if !label.starts_with(|c: char| c.is_ascii_lowercase()) || !label.chars().all(is_allowed) || label.len() > 32 {
            return Err("`label` must begin with a letter, and have at most 32 of a-z, 0-9 and _".into());
        }

        Ok(Self { label, points: config.integer("points", 1_000, 1..=1_000_000_000)? })
    }

    fn about(&self) -> About {
        let about = About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"));
        about.reasons(self.reasons()).extra(&extra::number(&self.label))
    }
}

impl RewardPolicy for WorkShare {
    fn settle(&self, round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Settlement, String> {
        let column = members.column(&extra::number(&self.label))?;
        let work_of = |row: &Row| match column.number(row) {
            _ if row.presence != Presence::Up || !row.standing.is_paid() => Err(Why::Idle),
            None => Err(Why::NoNumber),
            Some(..=0) => Err(Why::NoWork),
            Some(work) => Ok(u128::from(work.unsigned_abs())),
        };
        let total: u128 = members.rows().filter_map(|row| work_of(&row).ok()).sum();

        // Each member passes its fraction of a point on to the next. With a random start, it gets its exact share on
        // average, and all points are paid. Rounding down would pay nothing in a large network.
        let random = round.seed.iter().take(16).fold(0, |number, byte| number << 8 | u128::from(*byte));
        let mut fraction = random.checked_rem(total).unwrap_or(0);

        let settlement = Settlement::each(members, |row| match work_of(&row) {
            Err(why) => Pay::NOTHING.because(why),
            Ok(work) => {
                let owed = fraction + work * u128::from(self.points);
                fraction = owed % total;
                Pay::points((owed / total) as i64).because(Why::Share(nearest_share(work, total)))
            }
        });

        Ok(settlement.tariff(Tariff::USUAL))
    }
}

pingward_sdk::export_reward!(WorkShare);

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]

    use pingward_sdk::testing::Cluster;

    use super::*;

    #[test]
    fn all_points_are_paid_and_shares_below_one_point_are_exact_on_average() {
        let mut cluster = Cluster::new(3);
        cluster.set_column("number.bytes", &[1, 2, 7]);
        let mut sums = [0; 3];

        for start in 0..10 {
            cluster.round.seed = [vec![0; 15], vec![start; 17]].concat();
            let points = cluster.settle::<WorkShare>(r#"{"points":2}"#, "+++").unwrap();
            assert_eq!(points.iter().sum::<i64>(), 2);
            sums = std::array::from_fn(|at| sums[at] + points[at]);
        }

        assert_eq!(sums, [2, 4, 14]);
    }

    #[test]
    fn the_largest_numbers_do_not_overflow() {
        let mut cluster = Cluster::new(2);
        cluster.set_column("number.bytes", &[i64::MAX; 2]);
        assert_eq!(cluster.settle::<WorkShare>(r#"{"points":1000000000}"#, "++").unwrap(), [500_000_000; 2]);
    }

    #[test]
    fn the_reason_has_the_nearest_share() {
        let share = |work| shares().nth(nearest_share(work, 1_000_000).into()).unwrap();
        assert_eq!([1, 940, 960, 9_400, 9_600, 754_000, 1_000_000].map(share), [0, 9, 10, 90, 100, 7_500, 10_000]);
    }
}
