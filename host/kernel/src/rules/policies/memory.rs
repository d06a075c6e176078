//! What becomes of a slot's [`memories`] when its policy changes.

pub mod handover;
mod legacy;
pub mod memories;
pub(super) mod move_memory;
pub mod recovery;
