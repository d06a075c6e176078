//! The flow of users' records. See `protocol.md#records`.
//!
//! 1. A follower or validator accepts a record and forwards it to a super ([`submit`]).
//! 2. The super checks and orders it ([`ordering`]) and sends batches to the validators ([`hub`]).
//! 3. Validators evaluate and sign a batch, and one of them gathers the signatures ([`signer`]).
//! 4. Nodes that store records stream the sealed batches ([`sync`]) and delete old ones ([`retention`]).
//!
//! The kernel makes all decisions. This module does the I/O: it sends, receives and retries.

pub mod archive;
pub mod hub;
pub mod ordering;
pub mod record_server;
pub mod recovery;
pub mod retention;
pub mod signer;
pub mod submit;
pub mod super_streams;
pub mod sync;
