//! Accounts, payouts, compensations and statements.

pub mod address;
pub mod amounts;
pub mod compensate;
pub mod ledger;
pub mod payout;
pub mod receipts;
pub mod statement;

pub use address::{AddressError, PayoutAddress};
pub use amounts::{AmountError, Basis, Decimals, Due, Line, Price, Sheet};
pub use compensate::{CompensationKeys, PaidKey, PaidLine};
pub use ledger::{Account, LastTransfer, Wallet};
pub use payout::{CutOff, Payout, PayoutError, PayoutRequest, PayoutRow, Returned, Share};
pub use receipts::Receipts;
pub use statement::{SealStatement, SignedStatement, Statement, StatementLink};
