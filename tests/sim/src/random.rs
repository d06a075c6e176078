//! The random numbers of a run, all derived from its seed.

use kernel::base::random::Random;

use crate::Micros;

/// Draws the random values that a simulation needs in addition to plain numbers.
pub trait Draw {
    /// A random number from `from` to `to` - 1.
    fn between(&mut self, from: u64, to: u64) -> u64;
    /// True with a probability of `bp` / 10,000.
    fn chance_bp(&mut self, bp: u64) -> bool;
    /// A random element of a list that is not empty.
    fn one_of<T: Copy>(&mut self, all: &[T]) -> T;
    /// A random duration that is about `mean` on average. The shortest is 1/20 of `mean`, the longest about twice
    /// `mean`.
    fn duration_around(&mut self, mean: Micros) -> Micros;
}

impl Draw for Random {
    fn between(&mut self, from: u64, to: u64) -> u64 {
        from + self.below(to.saturating_sub(from))
    }

    fn chance_bp(&mut self, bp: u64) -> bool {
        bp > 0 && self.below(10_000) < bp
    }

    fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.index(all.len())]
    }

    fn duration_around(&mut self, mean: Micros) -> Micros {
        let (a, b) = (self.below(mean), self.below(mean));
        mean / 20 + a.min(b) + self.below(mean)
    }
}
