//! The node's tests have dishonest supers too, and `.ci/deb` restores a group.

pub mod dishonest;
pub mod restore;
