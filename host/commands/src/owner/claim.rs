//! `claim`: moves earned points to a wallet, signed with the node's key.

use std::path::PathBuf;

use api::view::{AccountView, Paid};
use clap::Args;
use kernel::machine::command::Amount;
use net::keys::NodeKey;

use crate::block_on;
use crate::client::{account, claim};
use crate::failure::{Failure, error_chain};
use crate::options::resolve;
use crate::options::source::ApiOptions;
use crate::text::{field, pairs, pluralize};

/// Move earned points to a wallet
///
/// The claim is signed with the node's key. If you claim more than was earned, this command sends nothing and shows how
/// many points there are. Such a claim sent to the API pays nothing and costs a penalty: 10 % of the excess, at least 1
/// point, unless the reward policy sets another tariff. `all` is always valid.
///
/// Each sequence number is paid once. If an answer was lost, repeat the claim with the same --sequence.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward claim --key follower-1/node.key --amount all
  pingward claim --key follower-1/node.key --amount 50 --to 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c")]
pub struct Claim {
    /// The node's key file
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Number of points, or `all`
    #[arg(long, value_name = "N|all", value_parser = amount)]
    amount: Amount,
    /// The receiving wallet: a key, 8 digits of a node's key, or a node's name; the default is the node's own wallet
    #[arg(long, value_name = "KEY")]
    to: Option<String>,
    /// Sequence number, higher than in each earlier claim; the default is the cluster's time in ms, or the next free
    /// number
    #[arg(long, value_name = "N")]
    sequence: Option<u64>,
    #[command(flatten)]
    source: ApiOptions,
}

fn amount(text: &str) -> Result<Amount, String> {
    if text == "all" {
        return Ok(Amount::All);
    }
    match text.replace('_', "").parse() {
        Ok(0) | Err(_) => Err("write a whole number from 1, or `all`".into()),
        Ok(points) => Ok(Amount::Exactly(points)),
    }
}

impl Claim {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let key = NodeKey::load(&self.key).map_err(|error| {
            Failure::new(error_chain(&error), "use the file of `node.key_file` in the node's config")
        })?;
        let api = self.source.api()?;
        let to = match &self.to {
            Some(to) => Some(resolve::node(&api, to).await?),
            None => None,
        };
        if let Amount::Exactly(points) = self.amount {
            check_earned(account(&api, key.id()).await?.as_ref(), points, self.sequence)?;
        }
        let answer = claim(&api, &key, self.amount, to, self.sequence).await?;
        self.source.output.show(&answer, claim_text)
    }
}

/// Rejects a claim that exceeds the earned points, before it costs a penalty. A claim with a used sequence number is
/// always sent, because the cluster repeats its first answer, which does not depend on the current points.
fn check_earned(account: Option<&AccountView>, points: u64, sequence: Option<u64>) -> Result<(), Failure> {
    let Some(account) = account else { return Ok(()) };
    let is_used = sequence.zip(account.next_sequence).is_some_and(|(sequence, next)| sequence < next);
    match account.earned.and_then(|earned| u64::try_from(earned).ok()) {
        Some(earned) if points > earned && !is_used => Err(Failure::new(
            format!(
                "only {} earned, and claiming {points} would cost a penalty: nothing was claimed",
                pluralize(&earned, "point", "points")
            ),
            "claim all earned points with `--amount all`",
        )),
        Some(_) | None => Ok(()),
    }
}

fn claim_text(answer: &Paid) -> String {
    pairs(&[("paid", field(&answer.paid)), ("earned", field(&answer.earned)), ("wallet", field(&answer.wallet))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_at_least_one_or_all() {
        assert_eq!((amount("all"), amount("1_000")), (Ok(Amount::All), Ok(Amount::Exactly(1_000))));
        for wrong in ["0", "-1", "1.5", "everything", ""] {
            assert!(amount(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_claim_that_exceeds_the_earned_points_is_not_sent() {
        let account = AccountView { earned: Some(810), next_sequence: Some(8), ..AccountView::default() };
        let refused = check_earned(Some(&account), 8_100, None).unwrap_err();
        assert!(
            refused.message.starts_with("only 810 points earned") && refused.hint.unwrap().contains("--amount all")
        );
        assert!(check_earned(Some(&account), 811, Some(8)).is_err());
        assert_eq!(check_earned(Some(&account), 810, None), Ok(()));
        assert_eq!(check_earned(Some(&account), 8_100, Some(7)), Ok(()), "the cluster repeats its first answer");
        assert_eq!(check_earned(None, 5, None), Ok(()), "the cluster reports what is wrong with the key");
    }

    #[test]
    fn a_paid_claim_is_shown_as_pairs() {
        let answer = Paid { claim: String::new(), paid: 10, earned: 5, wallet: 9 };
        assert_eq!(claim_text(&answer), "paid    10\nearned  5\nwallet  9\n");
    }
}
