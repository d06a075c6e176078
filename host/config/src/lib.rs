//! The node's config: one TOML file, read and checked as a whole.
//!
//! [`load()`] returns either a [`Config`] whose every value is usable, or all problems at once, each with its line and a
//! hint. One table, in `keys.rs`, defines the keys and their fields. `read.rs` collects the values, and `build.rs`
//! checks them against each other. The file that `init` writes comes from the same table.
//!
//! `PINGWARD_SECTION__KEY` overrides a key, for example `PINGWARD_ROUND__INTERVAL_MS=1000`. Variables without the
//! double underscore are no error, because container platforms set such variables automatically; see `warnings.rs`.
//!
//! The crate also has what a config refers to and what its messages need: the [`builtin`] policies, programs
//! ([`CommandLine`]), JSON as people write it ([`json_input`]), and the limited reading of
//! users' files ([`input`]).
//!
//! Invariant: no TOML type leaves this crate.
#![forbid(unsafe_code)]

pub mod builtin;
pub mod input;
pub mod json;
pub mod json_input;
pub mod paths;
pub mod problem;
pub mod schema;
pub mod template;

mod address;
mod build;
mod checks;
mod command;
mod kept_files;
mod keys;
mod load;
mod notify;
mod parts;
mod policy_file;
mod public_url;
mod read;
mod reload;
mod role;
mod secret;
mod types;
mod value;
mod warnings;
mod web;

pub use address::{AddressError, PeerAddress, parse_address};
pub use checks::HealthConfig;
pub use command::{CommandLine, ProcessGroup};
pub use kept_files::KeptFile;
pub use keys::{Config, DEFAULT_HISTORY_BYTES, DEFAULT_MAX_FOLLOWERS};
pub use load::{EffectiveValue, FILE_BYTES, environment, explain, load, load_complete, parse};
pub use notify::{Audience, Kind, NotifyConfig, WebhookUrl, WebhookUrlError};
pub use parts::{Component, PolicySource, RecordsConfig, Storage, TlsFiles};
pub use policy_file::PolicyFile;
pub use problem::{ConfigError, ConfigProblem, SourceLocation};
pub use public_url::{PUBLIC_URL_BYTES, PublicUrlError, parse_public_url};
pub use role::Role;
pub use secret::{SecretFileError, read_secret};

#[cfg(test)]
mod tests;
