//! Who a node is, and how it reaches other nodes. Every role uses this crate.
//!
//! A node is its key ([`keys`]). Connections between nodes use [`tls`], in which both sides prove their keys. A node
//! opens them with [`dial`] on top of [`connect`], remembers the keys that it has met in [`known_peers`], and accepts connections within the
//! limits of [`listen`], for the services of [`grpc`].
//! It learns the addresses of supers and validators from the [`directory_cache`], and enters a
//! cluster through [`joining`]. A follower's bulk transfers keep to the [`pace`] of its line. Clients of
//! the REST API [`share`] its limits, and its timeouts follow their [`progress`].
//!
//! Large futures are returned boxed, because the body of an `async fn` is compiled in each crate that polls it.
#![forbid(unsafe_code)]

pub mod addresses;
pub mod announce;
pub mod authorities;
pub mod call;
pub mod cluster_time;
pub mod connect;
pub mod dial;
pub mod directory_cache;
pub mod frames;
pub mod grpc;
pub mod joining;
pub mod keys;
pub mod known_peers;
pub mod listen;
pub mod network_faults;
pub mod pace;
pub mod platform;
pub mod progress;
pub mod share;
pub mod tls;
