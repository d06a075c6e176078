//! A super's part in the flow of records: it checks and orders them ([`ordering`]), and sends the batches to the
//! validators ([`hub`]).

pub mod hub;
pub mod ordering;
