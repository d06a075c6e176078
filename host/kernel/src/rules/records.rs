//! Records: data of users that a quorum of validators has signed. See `protocol.md#records`.
//!
//! *Validators* are nodes that other people than the operator may run. A *quorum* is more than two thirds of them, such
//! as 3 of 4. Signing each record singly would be slow, so they sign a *batch* of records at once.
//!
//! The signing policy gives each record a *verdict*: signed, or refused with a reason. The batch's *root* is the Merkle
//! hash over its records and their verdicts. A validator signs an *attestation*, which names the batch and that root.
//! With the signatures of a quorum, the attestation is a *certificate*.
//!
//! ```text
//! author --> follower or --> supers ---------> validators -----> supers --------> followers and
//!            validator                                                            validators
//! signs      forwards        order the batch   evaluate, store,  seal the batch   store it with
//!                            in the log        sign the root     in the log       its certificate
//! ```
//!
//! The flow of a record: its author signs it, and a follower or validator accepts and forwards it ([`record`](crate::model::records::record)). The
//! leader orders records into batches through the log ([`order`]). Validators evaluate a batch by the signing policy
//! ([`review`](crate::model::records::review)), which determines its root ([`tree`](crate::model::records::tree)), and sign the root ([`certificate`](crate::model::records::certificate)). A quorum of signatures
//! seals the batch ([`seal`]). The set of signers is in [`validators`], [`collector`] selects the collector of the
//! signatures, and a [`witness`](crate::model::records::witness) detects equivocation. A policy can also read [`author_facts`], such as the [`usage`] of a day.
//! A batch that gets no quorum can have further [`attempts`], as after a [`disagreement`]. Signers also sign their [`times`](crate::model::records::times).
//!
//! An ended set counts only for its tenure ([`tenures`]), and an admin can withdraw it ([`withdrawals`]). A restore limits
//! the times that earlier sets can prove ([`incarnation_end`]), and an admin can add lost sets ([`set_import`]).
//!
//! Supers count the [`copies`] of the sealed records, and remember the [`past`] ones across restores. [`retention`] says
//! which records a node keeps, and [`absence`] why a record was not found.
//!
//! Invariant: the number and the records of a batch never change, so all honest validators compute the same root for an
//! attempt, whichever super leads. A record is final only when a quorum of distinct validators has signed its batch.

pub mod absence;
pub mod attempts;
pub mod author_facts;
mod authors;
pub mod budget;
pub mod collector;
pub mod copies;
pub mod deletion_log;
pub mod disagreement;
pub mod export;
pub mod fee;
pub mod filter;
pub mod incarnation_end;
mod lost_batches;
pub mod order;
pub mod outline;
pub mod past;
pub mod retention;
pub mod seal;
pub mod set_import;
pub mod tenures;
pub mod usage;
pub mod validators;
pub mod withdrawals;

#[cfg(test)]
pub(crate) mod tests;
