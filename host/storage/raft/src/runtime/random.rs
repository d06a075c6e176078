//! Random numbers: from the system, or in a simulation from a seed.

use std::cell::Cell;
use std::convert::Infallible;
use std::marker::PhantomData;

use kernel::base::random::Random;
use rand::{Rng as _, TryRng};

thread_local! {
    /// The generator of this thread; `None` = random numbers come from the system.
    static SEEDED: Cell<Option<Random>> = const { Cell::new(None) };
}

/// Derives all random numbers of this thread from a seed, until the returned value is dropped. They include election
/// timeouts and run ids. This is for simulations, which have one thread.
pub fn seed(seed: u64) -> SeedGuard {
    SEEDED.set(Some(Random::new(seed)));
    SeedGuard(PhantomData)
}

/// Resets the thread to the system's random numbers when dropped. See [`seed`]. It cannot be sent to another thread.
#[derive(Debug)]
pub struct SeedGuard(PhantomData<*const ()>);

impl Drop for SeedGuard {
    fn drop(&mut self) {
        SEEDED.set(None);
    }
}

/// The next random number.
pub(crate) fn random_u64() -> u64 {
    match SEEDED.take() {
        Some(mut generator) => {
            let number = generator.next_u64();
            SEEDED.set(Some(generator));
            number
        }
        None => rand::rng().next_u64(),
    }
}

/// The source of random numbers for openraft.
#[derive(Clone, Copy, Debug)]
pub struct RandomSource;

impl TryRng for RandomSource {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((random_u64() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(random_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for piece in bytes.chunks_mut(8) {
            piece.iter_mut().zip(random_u64().to_le_bytes()).for_each(|(to, from)| *to = from);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_seeds_give_equal_numbers_and_the_system_gives_new_ones() {
        let three = || [random_u64(), random_u64(), random_u64()];
        let seeded = |number| {
            let _seeded = seed(number);
            three()
        };
        assert_eq!(seeded(7), seeded(7));
        assert_ne!(seeded(7), seeded(8));
        assert_ne!(three(), three(), "no seed is set any more");
    }
}
