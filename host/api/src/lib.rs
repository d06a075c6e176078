//! The JSON that clients see. Nodes write these types, and the command line reads them.
//!
//! - [`view`] has the bodies of responses, converted from the types of the kernel.
//! - [`request`] has the bodies of an operator's requests, and [`payload`] the requests that owners sign.
//! - [`problem`] has the errors, with one table of all codes.
//! - [`events`] has the data of events.
//! - [`sorting`] has the orders of sorted lists.
//! - [`pool`] has the URLs of services, and the mirror list.
//! - [`envelope`], [`header`], [`directory`] and [`key_token`] are the documents that are signed.
//!
//! This crate opens no socket and has no route. Field names are released: they may be added, but never renamed. Doc
//! comments of these types are published in `openapi.json`, so every public item needs one.
//!
//! The command line also reads the answers of older nodes. A new field is therefore an `Option`, or has
//! `#[serde(default)]`. With `#[schema(required = true)]`, the description still says that this release sends it.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod directory;
pub mod envelope;
pub mod events;
pub mod header;
pub mod key_token;
pub mod kinds;
pub mod payload;
pub mod period;
pub mod pool;
pub mod problem;
pub mod request;
pub mod saved_keys;
pub mod sorting;
pub mod text;
pub mod view;
