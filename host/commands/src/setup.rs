//! Commands that create, start and check a node on this machine.

pub mod completions;
pub mod config;
pub mod doctor;
pub mod health;
pub mod init;
pub mod join;
pub mod key;
pub mod machine;
pub mod manpages;
mod obstacles;
pub mod run;

pub use run::start_command;
