//! The rules by subject. Each subject uses only those that are above it in this list.
//!
//! 1. [`policies`]
//! 2. [`records`]
//! 3. [`access`]
//! 4. [`standing`]
//! 5. [`members`]
//! 6. [`checks`]
//! 7. [`points`]
//! 8. [`settings`]
//! 9. [`approvals`]
//! 10. [`time`]
//! 11. [`group`]
//! 12. [`rounds`]

pub mod access;
pub mod approvals;
pub mod checks;
pub mod group;
pub mod members;
pub mod points;
pub mod policies;
pub mod records;
pub mod rounds;
pub mod settings;
pub mod standing;
pub mod time;
