//! The operations of the REST API, and the JSON that clients see. Nodes write these types, and the command line reads them.
//!
//! Each subject, such as [`points`], has a table of its operations, and a folder with their bodies and answers. The crate
//! `views` builds answers from the state. These modules serve all subjects:
//!
//! - [`operation`] says how an operation is declared, and [`op`] has them all.
//! - [`typed`] has the type of keys, digests and kinds, and [`kinds`] the kinds that the kernel lacks.
//! - [`change`] has the bodies that many changes share, and [`payload`] the requests that owners sign.
//! - [`problem`] has the errors, with one table of all codes; [`sentences`] words the kernel's refusals.
//! - [`action`] has the steps that hints suggest, with one table of their commands and operations.
//! - [`events`] has the data of events.
//! - [`sorting`] has the orders of sorted lists.
//! - [`envelope`], [`header`], [`directory`] and [`key_token`] are the documents that are signed.
//!
//! This crate opens no socket and has no route. Doc comments of these types are published in `openapi.json`, so every
//! public item needs one. Programs rely on each field that it describes, so those fields keep their names.
//!
//! Unknown values are `null`, never 0. Examples are a presence or a round trip that was not observed, and an address
//! that the client may not see. Times are whole ms since 1970, points are whole numbers, nodes and wallets are 64 hex
//! digits.
//!
//! The command line reads the answers of this release and of the one before it. A new field is therefore an `Option`, or
//! has `#[serde(default)]` for one release. With `#[schema(required = true)]`, the description still says that this
//! release sends it. Requests and saved files, such as receipts and keys, keep their defaults for ever.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod access;
pub mod action;
pub mod answer;
pub mod approvals;
pub mod change;
pub mod checks;
pub mod directory;
pub mod envelope;
pub mod events;
pub mod group;
pub mod header;
pub mod json;
pub mod key_token;
pub mod kinds;
pub mod members;
pub mod op;
pub mod operation;
pub mod paging;
pub mod payload;
pub mod period;
pub mod points;
pub mod policies;
pub mod problem;
pub mod records;
pub mod restore;
pub mod rounds;
pub mod sentences;
pub mod settings;
pub mod sorting;
pub mod standing;
pub mod status;
pub mod text;
pub mod time;
pub mod typed;
pub mod units;
