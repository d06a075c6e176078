//! A super's part in the flow of records: it checks and orders them ([`ordering`]), and sends the batches to the
//! validators ([`hub`]).
//!
//! Validators can sign the same hash only if they evaluate the same records, in the same order, with the same policy. The
//! supers' Raft log fixes all three, so the validators need no consensus protocol of their own. A batch normally takes
//! two log entries:
//!
//! ```text
//! Command::Order   fixes the batch's number, records and signing policy
//!                  ... the validators evaluate and sign, and one of them collects the signatures ...
//! Command::Seal    stores the signatures of a quorum, which makes the records final
//! ```

pub mod hub;
pub mod ordering;
pub mod relay;
