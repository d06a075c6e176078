//! The messages between nodes, as protobuf.
//!
//! [`message`] has the plain types of the messages between followers and supers. [`convert`] converts them to protobuf
//! and back, [`codec`] frames them for gRPC, and [`frames`] for direct connections. [`rounds`], [`bulletin`],
//! [`records`] and [`statements`] have the types and conversions of their subjects, and [`raft`] has the limits of the supers' log.
//! [`pb`] is generated from `proto/`; only this crate and the gRPC servers and clients use it.
//!
//! Invariant: for any received bytes, a conversion returns a value within its limits, or reports the message as
//! malformed.
#![forbid(unsafe_code)]

pub mod message;

pub mod convert;

pub mod bulletin;
pub mod certificate;
pub mod codec;
mod codes;
pub mod frames;
mod group_error;
mod io;
pub mod raft;
pub mod records;
pub mod rejection;
pub mod rounds;
pub mod service;
pub mod setup;
pub mod stagger;
pub mod statements;
pub mod text;
pub mod version;

pub use group_error::GroupError;
pub use io::Io;

/// Generated from `proto/pingward/v1` by `.ci/generate protobuf`.
#[allow(missing_docs, reason = "the proto file documents the messages")]
#[allow(clippy::all, clippy::allow_attributes_without_reason, unused_qualifications, reason = "generated")]
pub mod pb {
    include!("generated/pingward.v1.rs");
}
