//! The only saved memory of a slot at feature level 12.

use minicbor::{Decode, Encode};

use super::schema::MemorySchema;

/// What a slot's row stores about its only saved memory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OnlySavedRow {
    #[n(0)]
    pub schema: MemorySchema,
    /// When it was saved, ms since 1970; `None` if an earlier release saved it.
    #[n(1)]
    pub saved_ms: Option<u64>,
}
