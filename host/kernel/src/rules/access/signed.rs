//! Reads signed requests, and refuses commands that their proofs do not cover.

pub mod forgery;
mod payloads;
