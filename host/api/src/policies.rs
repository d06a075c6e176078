//! The policies in their slots, and how they are staged, tried and activated.

mod builtin_docs;
mod decisions;
mod differences;
mod inputs;
mod memory;
mod rules;
mod shadow;
mod slots;
mod staging;
mod verdict;

pub use decisions::*;
pub use differences::*;
pub use inputs::*;
pub use memory::*;
pub use rules::*;
pub use shadow::*;
pub use slots::*;
pub use staging::*;
pub use verdict::*;
