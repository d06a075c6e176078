//! What the rules of several subjects read from the state. A query that only its own subject and later ones need stands
//! with the rules.

pub mod access;
pub mod approvals;
pub mod checks;
pub mod group;
pub mod members;
pub mod points;
pub mod policies;
pub mod records;
pub mod restore;
pub mod rounds;
pub mod settings;
