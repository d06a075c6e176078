//! Model of a wallet into which several nodes claim. A claim is paid once, if its sequence number is above the node's
//! last one, and all readers see the same balance.

use crate::linearizability::Model;

/// The model of a wallet.
#[derive(Clone, Copy, Debug)]
pub struct Wallet {
    /// Number of nodes that claim into it.
    pub claimers: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WalletState {
    /// Balance in points.
    pub balance: i64,
    /// The last sequence number of each claimer.
    pub last: Vec<u64>,
}

/// An operation on a wallet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// A node moves earned points into the wallet. Retries with the same content are the same operation.
    Claim {
        /// Index of the claimer.
        claimer: usize,
        /// Sequence number, which rises from claim to claim.
        sequence: u64,
        /// Amount in points.
        amount: i64,
    },
    /// Reads the balance.
    Balance,
    /// Reads the lowest valid sequence number for a claimer's next claim.
    Next {
        /// Index of the claimer.
        claimer: usize,
    },
}

/// The answer to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The claim was paid. Contains the new balance.
    Paid(i64),
    /// The claim's sequence number was already used.
    Stale,
    Balance(i64),
    /// The next valid sequence number.
    Next(u64),
}

impl Model for Wallet {
    type State = WalletState;
    type Call = Call;
    type Answer = Answer;

    fn start(&self) -> WalletState {
        WalletState { balance: 0, last: vec![0; self.claimers] }
    }

    fn step(&self, state: &WalletState, call: &Call, answer: Option<&Answer>) -> Option<WalletState> {
        let mut after = state.clone();
        let expected = match *call {
            Call::Claim { claimer, sequence, amount } => {
                let last = after.last.get_mut(claimer)?;
                if sequence > *last {
                    *last = sequence;
                    after.balance += amount;
                    Answer::Paid(after.balance)
                } else {
                    Answer::Stale
                }
            }
            Call::Balance => Answer::Balance(state.balance),
            Call::Next { claimer } => Answer::Next(state.last.get(claimer)? + 1),
        };
        answer.is_none_or(|answer| *answer == expected).then_some(after)
    }
}

#[cfg(test)]
#[allow(clippy::panic, reason = "a test that fails may panic")]
mod tests {
    use super::*;
    use crate::linearizability::{CheckError, Operation, check};

    const TWO: Wallet = Wallet { claimers: 2 };

    fn claim(claimer: usize, sequence: u64, amount: i64) -> Call {
        Call::Claim { claimer, sequence, amount }
    }

    /// A history of consecutive operations. `None` means no answer.
    fn history(rows: &[(Call, Option<Answer>)]) -> Vec<Operation<Call, Answer>> {
        let operation = |(at, (call, answer)): (usize, &(Call, Option<Answer>))| {
            let from = 10 * at as u64;
            let answered = answer.map(|answer| (answer, from + 5));
            Operation { client: format!("op {at}"), call: *call, called_us: from, answered }
        };
        rows.iter().enumerate().map(operation).collect()
    }

    #[test]
    fn valid_histories_are_accepted() {
        let rows = [
            (claim(0, 1, 3), Some(Answer::Paid(3))),
            (claim(1, 1, 2), Some(Answer::Paid(5))),
            (claim(0, 2, 9), None),
            (Call::Balance, Some(Answer::Balance(5))),
            (Call::Next { claimer: 0 }, Some(Answer::Next(2))),
            (claim(1, 2, 1), Some(Answer::Paid(15))),
            (Call::Next { claimer: 0 }, Some(Answer::Next(3))),
            (claim(0, 2, 9), Some(Answer::Stale)),
        ];
        assert_eq!(check(&TWO, &history(&rows)), Ok(()));
    }

    #[test]
    fn a_claim_with_an_old_sequence_number_is_never_paid() {
        let overtaken = [
            (claim(0, 1, 4), None),
            (claim(0, 2, 1), Some(Answer::Paid(1))),
            (Call::Balance, Some(Answer::Balance(1))),
        ];
        assert_eq!(check(&TWO, &history(&overtaken)), Ok(()));
        let late = [&overtaken[..], &[(Call::Balance, Some(Answer::Balance(5)))]].concat();
        assert!(matches!(check(&TWO, &history(&late)), Err(CheckError::NotLinearizable(_))));
    }

    #[test]
    fn invalid_histories_are_rejected() {
        type History<'a> = &'a [(Call, Option<Answer>)];
        let wrong: [(&str, History<'_>); 5] = [
            ("paid twice", &[(claim(0, 1, 3), Some(Answer::Paid(3))), (Call::Balance, Some(Answer::Balance(6)))]),
            (
                "a paid claim lost",
                &[(claim(0, 1, 3), Some(Answer::Paid(3))), (Call::Balance, Some(Answer::Balance(0)))],
            ),
            ("one sequence twice", &[(claim(0, 1, 3), Some(Answer::Paid(3))), (claim(0, 1, 2), Some(Answer::Paid(5)))]),
            (
                "a sequence lost",
                &[(claim(0, 1, 3), Some(Answer::Paid(3))), (Call::Next { claimer: 0 }, Some(Answer::Next(1)))],
            ),
            ("an unanswered claim applied twice", &[(claim(0, 1, 3), None), (Call::Balance, Some(Answer::Balance(6)))]),
        ];
        for (name, rows) in wrong {
            assert!(matches!(check(&TWO, &history(rows)), Err(CheckError::NotLinearizable(_))), "{name}");
        }
    }
}
