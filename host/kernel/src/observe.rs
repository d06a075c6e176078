//! What supers see of the members before a settlement. This code only reads the state.

pub mod checks;
pub mod rounds;
