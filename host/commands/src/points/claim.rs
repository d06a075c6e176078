//! `claim`: moves earned points to a wallet, signed with the key that owns the node.

use api::members::NodeView;
use api::payload::ClaimPayload;
use api::points::{AccountView, Paid};
use api::problem::Code;
use clap::Args;
use kernel::{Amount, NodeId};
use serde_json::{Value, json};

use crate::access::signed::{Signer, sign_and_submit};
use crate::block_on;
use crate::client::{ApiClient, SigningContext, account, claim_payload, decode, with_repetition};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::owner::{OwnerOptions, RequestOptions, check_signer, node_key, only_node};
use crate::text::{Columns, field, pairs, pluralize, short};

/// Move earned points to a wallet
///
/// Claimed points are not paid out, so this command asks first. If the operator pays for points, or will, do not claim
/// them: set an address with `pingward owner payout-address`.
///
/// The claim is signed with the node's key, or with its owner key if it has one. With --owner-key and neither a node nor
/// an amount, it claims the points of all nodes of that owner.
///
/// If you claim more than was earned, this command sends nothing and shows how many points there are. Such a claim sent
/// to the API moves nothing and costs a penalty: 10 % of the excess, at least 1 point, unless the reward policy sets
/// another tariff. `all` is always valid.
///
/// Each sequence number counts once. After a lost answer or a refusal, repeat the claim with the same --sequence.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward claim --config node.toml
  pingward claim --key node.key --amount 50 --to KEY --api https://ward.example.org
  pingward claim --owner-key owner.key")]
pub struct Claim {
    /// Number of points, or `all`
    #[arg(long, value_name = "N|all", value_parser = amount, default_value = "all")]
    amount: Amount,
    /// The receiving wallet: a key, 8 digits of a node's key, or a node's name; the default is that of the key that signs
    #[arg(long, value_name = "KEY")]
    to: Option<String>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    owner: OwnerOptions,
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
        let options = &self.owner.request;
        let (api, signer, node) = self.owner.load().await?;
        let to = match &self.to {
            Some(to) => Some(options.sign.resolve(&api, to).await?),
            None => None,
        };

        let nodes = match (node, self.amount) {
            (Some(_), _) => Vec::new(),
            // Retired nodes count too, because they keep their points.
            (None, Amount::All) => options.nodes_where(&api, signer.id(), |_| true).await?,
            (None, Amount::Exactly(_)) => options.active_nodes(&api, signer.id()).await?,
        };
        let node = match (node, self.amount) {
            (None, Amount::Exactly(_)) => Some(only_node(&nodes)?),
            _ => node,
        };

        // `sign` asks about a request that goes to a file.
        if !options.sign.is_sign_only() {
            let points = match self.amount {
                Amount::All => "all earned points".into(),
                Amount::Exactly(points) => pluralize(&points, "point", "points"),
            };
            self.confirm
                .ask(&format!("Claim {points}? Claimed points go to a wallet, and no payout will pay for them."))?;
        }

        let signing = options.sign.context(&api).await?.given(options.sequence);
        let claims = Claims {
            owner: &self.owner,
            options,
            confirm: self.confirm,
            api,
            signing,
            signers: [signer],
            amount: self.amount,
            to,
        };
        match node {
            Some(node) => claims.for_node(node).await,
            None => claims.for_all(&nodes).await,
        }
    }
}

/// What the claims of one command have in common.
struct Claims<'a> {
    owner: &'a OwnerOptions,
    options: &'a RequestOptions,
    confirm: ConfirmOptions,
    api: ApiClient,
    signing: SigningContext,
    signers: [Signer; 1],
    amount: Amount,
    to: Option<NodeId>,
}

impl Claims<'_> {
    fn signer(&self) -> NodeId {
        let [signer] = &self.signers;
        signer.id()
    }

    /// Checks a claim against the node's account, if that can be read, and returns its sequence.
    async fn check(&self, node: NodeId) -> Result<u64, Failure> {
        let account = if self.options.sign.is_offline() { None } else { account(&self.api, node).await? };
        if let Some(member) = account.as_ref().filter(|account| account.earned.is_some()) {
            check_signer(node, member.owner.as_ref(), self.signer())?;
        }
        if let Amount::Exactly(points) = self.amount {
            check_earned(account.as_ref(), points, self.options.sequence)?;
        }
        Ok(self.options.sequence.unwrap_or_else(|| self.signing.sequence(account.and_then(|it| it.next_sequence))))
    }

    fn payload(&self, node: NodeId, sequence: u64, expires_ms: u64) -> ClaimPayload {
        let node = (node != self.signer()).then(|| node.into());
        ClaimPayload { node, ..claim_payload(&self.signing.cluster, sequence, expires_ms, self.amount, self.to) }
    }

    async fn submit(&self, node: NodeId) -> Result<Value, Failure> {
        let sequence = self.check(node).await?;
        let payload = |expires_ms| self.payload(node, sequence, expires_ms);
        let answer = sign_and_submit(&self.api, &self.signing, &self.signers, payload).await;
        answer.map_err(|failure| with_repetition(failure, sequence, &self.command(node, sequence)))
    }

    /// The command that makes the same claim again.
    fn command(&self, node: NodeId, sequence: u64) -> String {
        let amount = match self.amount {
            Amount::All => "all".into(),
            Amount::Exactly(points) => points.to_string(),
        };
        let to = self.to.map(|to| format!(" --to {to}")).unwrap_or_default();
        let options = [self.owner.keys_as_typed(node), self.options.source.as_typed(), self.confirm.as_typed().into()];
        format!("pingward claim --amount {amount}{to} --sequence {sequence}{}", options.concat())
    }

    async fn write(&self, nodes: &[NodeId]) -> Result<(), Failure> {
        let sign = &self.options.sign;
        let mut requests = Vec::new();
        for node in nodes {
            let sequence = self.check(*node).await?;
            let payload = |expires_ms| self.payload(*node, sequence, expires_ms);
            requests.push(sign.prepare(&self.signing, &self.signers, payload)?);
        }

        sign.write(&requests, self.options.source.output).map(drop)
    }

    async fn for_node(&self, node: NodeId) -> Result<(), Failure> {
        if self.options.sign.is_sign_only() {
            return self.write(&[node]).await;
        }
        self.options.source.output.show(&self.submit(node).await?, claim_text)
    }

    /// Continues after a refusal, so that one node does not hold back the points of the others.
    async fn for_all(&self, nodes: &[NodeView]) -> Result<(), Failure> {
        let keys = nodes.iter().map(node_key).collect::<Result<Vec<_>, _>>()?;
        if self.options.sign.is_sign_only() {
            return self.write(&keys).await;
        }

        let output = self.options.source.output;
        let mut columns = Columns::new(&["name", "key", "claimed"]);
        let mut results = Vec::new();
        let mut paid = 0_i64;
        let mut wallet = None;
        let mut failed = 0;

        for (node, key) in nodes.iter().zip(keys) {
            let (cell, result) = match self.submit(key).await {
                Ok(answer) => {
                    let claim: Paid = decode(&answer)?;
                    paid = paid.saturating_add(claim.paid);
                    wallet = Some(claim.wallet);
                    (field(&claim.paid), json!({ "node": node.node, "answer": answer }))
                }
                Err(failure) if failure.has_code(Code::NothingToPay) => {
                    ("0".into(), json!({ "node": node.node, "answer": null }))
                }
                Err(failure) => {
                    failed += 1;
                    (format!("failed: {}", failure.message), json!({ "node": node.node, "error": failure.to_json() }))
                }
            };
            columns.row([field(&node.name), short(&node.node), cell]);
            results.push(result);
        }

        output.print(&json!({ "paid": paid, "wallet": wallet, "results": results }), |_| {
            format!("{}\n{}", columns.text("no nodes"), pairs(&[("claimed", field(&paid)), ("wallet", field(&wallet))]))
        })?;

        if failed == 0 {
            return Ok(());
        }
        let message = format!("the claim failed for {failed} of {} nodes", nodes.len());
        Err(Failure::new(message, "the others were claimed; repeating `--amount all` moves no point twice"))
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
            match sequence {
                Some(_) => "claim all earned points with `--amount all`, and keep the --sequence",
                None => "claim all earned points with `--amount all`",
            },
        )),
        Some(_) | None => Ok(()),
    }
}

pub(crate) fn claim_text(answer: &Paid) -> String {
    pairs(&[("claimed", field(&answer.paid)), ("balance", field(&answer.earned)), ("wallet", field(&answer.wallet))])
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
    fn a_claim_is_shown_as_pairs() {
        let answer = Paid { claim: Default::default(), paid: 10, earned: 5, wallet: 9, repeated: false };
        assert_eq!(claim_text(&answer), "claimed  10\nbalance  5\nwallet   9\n");
    }
}
