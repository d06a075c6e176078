//! What the rules of several subjects read from the state. A query that only its own subject and later ones need stands
//! with the rules.

mod access;
mod approvals;
mod checks;
mod group;
mod members;
mod points;
mod policies;
mod records;
mod restore;
mod rounds;
mod settings;
mod time;
