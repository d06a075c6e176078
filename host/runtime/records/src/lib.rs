//! Users' records on a follower or validator: accepting them, storing the sealed ones, and reading them. See
//! `protocol.md#records`.
//!
//! 1. A client posts a record ([`routes`]), and the node forwards it to a super ([`submit`]).
//! 2. The crate `supernode` orders it, and the crate `validator` signs it. Neither step is here, so that a follower
//!    needs no WebAssembly.
//! 3. The node copies the sealed batches into its [`stores`] ([`sync`]), and deletes old ones ([`retention`]).
//! 4. The [`feed`] passes each stored batch to the requests and streams that wait for it.
//!
//! [`RecordsPart`] is what a role keeps of all this. The kernel makes all decisions; this crate sends, receives and
//! retries.
#![forbid(unsafe_code)]

mod accepted;
pub mod budget;
mod events;
pub mod feed;
mod import;
pub mod metrics;
mod part;
mod reader;
pub mod record_keys;
pub mod recovery;
pub mod retention;
pub mod routes;
mod search;
mod source;
pub mod stores;
pub mod submit;
pub mod sync;
#[cfg(test)]
mod testing;
mod used_keys;

pub use part::RecordsPart;
pub use search::SEARCH_BYTES;
