//! The types that every other module uses: identifiers, units, limits and encodings.

pub mod cbor;
pub mod decimal;
pub mod envelope;
pub mod format;
pub mod hasher;
pub mod id;
pub mod limits;
pub mod marks;
mod named_enum;
pub mod node_table;
pub mod plain;
pub mod random;
pub mod shared;
pub mod similar;
pub mod standing;
pub mod text;
pub mod units;
pub mod validity;
