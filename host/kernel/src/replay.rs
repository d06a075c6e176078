//! Code that applies commands to a second state: to check the past ([`audit`]), to try a policy ([`shadow`],
//! [`backtest`], [`rehearsal`]), or to look ahead ([`outlook`]).
//!
//! The kernel does no I/O, so the same commands always give the same state. An operator can therefore see what a policy
//! would do before it affects any member. Each module answers one question:
//!
//! ```text
//! audit       Do the signed reports and the policies really give the settlements in the log?
//! shadow      What would another policy decide in this cluster's rounds?
//! dry_run     Which past rounds show what an activation would do?
//! backtest    How would policies have compared over a history or an uptime trace?
//! rehearsal   Does one call of a staged policy work with the present members?
//! outlook     What will happen to a member that stays away?
//! preview     What would other settings do to the members?
//! missed      Which decisions in a super's files does a restored cluster lack?
//! ```

pub mod audit;
pub mod backtest;
pub mod dry_run;
pub mod history_reach;
pub mod missed;
pub mod outlook;
pub mod preview;
pub mod rehearsal;
pub mod shadow;
pub mod simulation;
pub mod worst;
