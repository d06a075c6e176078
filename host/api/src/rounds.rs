//! Settled rounds.

mod reach;
mod series;
mod settled;

pub use reach::*;
pub use series::*;
pub use settled::*;
