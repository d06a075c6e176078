//! Checks the output of `statement get` offline.

use api::directory::Directory;
use api::points::HoldingView;
use api::typed::Typed;
use kernel::model::points::{SignedStatement, Statement};
use kernel::model::records::{ProofScope, SetId};
use kernel::rules::points::statement::{Holding, HoldingProof};
use kernel::{LogIndex, Points, RoundId, Standing};
use serde_json::Value;
use trust::Signers;

use super::reliance::Reliance;
use super::set_failure;
use crate::client::printable;
use crate::failure::Failure;
use crate::records::saved::{parse_exact, parse_signatures};

/// Checks a statement, and returns its verified fields. Without keys, checks only that it is consistent.
pub(super) fn verify(value: Value, keys: Option<&Directory>, reliance: &mut Reliance) -> Result<HoldingView, Failure> {
    let hint = "use the output of `pingward statement get NODE --output json`";
    let view = serde_json::from_value(value)
        .map_err(|error| Failure::new(format!("the statement cannot be read: {error}"), hint))?;
    reliance.add(verify_one(&view, keys)?);
    Ok(view)
}

/// Who has signed a valid statement, and whether it may be outdated.
pub(super) fn remarks(view: &HoldingView, keys: Option<&Directory>) -> String {
    let mut text: String = view.statement.signatures.iter().map(|it| format!("signed by {}\n", it.validator)).collect();
    if keys.is_some_and(|keys| keys.is_restored_from(&view.statement.cluster)) {
        text += "the cluster was restored since, which may have undone these values\n";
    }
    text
}

/// Returns the set that has signed.
fn verify_one(view: &HoldingView, keys: Option<&Directory>) -> Result<SetId, Failure> {
    let (proof, signed) = parse(view).map_err(|why| invalid(view, &why))?;
    let statement = &signed.statement;
    if !statement.covers(&proof) {
        return Err(invalid(view, "its values do not lead to the root that was signed"));
    }

    let cluster = &view.statement.cluster;
    let signers = match keys {
        Some(keys) if *cluster != keys.cluster && !keys.is_restored_from(cluster) => {
            return Err(invalid(view, &format!("it belongs to {cluster}, the keys to {}", keys.cluster)));
        }
        Some(keys) => {
            let signers = trust::signers_of(keys, &ProofScope::of_statement(statement));
            signers.map_err(|error| set_failure(error, |why| invalid(view, why)))?
        }
        None => {
            Signers { keys: signed.signatures.iter().map(|(node, _)| *node).collect(), quorum: signed.signatures.len() }
        }
    };

    signed.check(&signers.keys, signers.quorum).map_err(|why| invalid(view, &why.to_string()))?;
    Ok(SetId { genesis: statement.cluster.genesis, version: statement.set_version })
}

fn invalid(view: &HoldingView, why: &str) -> Failure {
    let message = printable(&format!("INVALID statement of {}: {why}", view.node));
    Failure::new(message, "do not trust this statement; get it again from another super")
}

fn parse(view: &HoldingView) -> Result<(HoldingProof, SignedStatement), String> {
    let standing = |standing: &Typed<Standing>| standing.known().ok_or("its standing is unknown");
    let holding = Holding {
        node: parse_exact("node", &view.node)?,
        standing: view.standing.as_ref().map(standing).transpose()?,
        strikes: view.strikes,
        until: RoundId(view.until_round.unwrap_or_default()),
        earned: Points(view.earned),
        claimed: Points(view.claimed),
        penalties: Points(view.penalties),
        wallet: Points(view.wallet),
    };
    let path = view.path.iter().map(|text| parse_exact("path", text)).collect::<Result<_, _>>()?;

    let signed = &view.statement;
    let statement = Statement {
        cluster: parse_exact("cluster", &signed.cluster)?,
        round: RoundId(signed.round),
        index: LogIndex(signed.log_index),
        time_ms: signed.time_ms,
        settlement: parse_exact("settlement", &signed.settlement)?,
        set_version: signed.set_version,
        count: signed.count,
        root: parse_exact("root", &signed.root)?,
    };
    let signatures = parse_signatures(&signed.signatures)?;

    Ok((HoldingProof { holding, index: view.index, path }, SignedStatement { statement, signatures }))
}

#[cfg(test)]
mod tests {
    use api::json::to_json;
    use kernel::base::envelope::STATEMENT_TYPE;
    use kernel::model::points::Wallet;
    use kernel::rules::points::statement::StatementTree;
    use kernel::{ClusterId, Genesis, State};
    use net::keys::NodeKey;

    use super::*;

    /// The statement of a wallet with the signatures of these keys, and a directory with the validators 1 to 4.
    fn signed_by(signers: &[u8]) -> (String, Directory) {
        let key = |number: u8| NodeKey::from_seed(&[number; 32]);
        let mut state = State::default();
        state.group.for_test().cluster = ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) };
        state.records.for_test().validators.version = 4;
        state.records.for_test().validators.sets.push((4, (1..=4).map(|number| key(number).id()).collect()));
        for number in 10..14 {
            state
                .ledger
                .for_test()
                .wallets
                .insert(key(number).id(), Wallet { balance: Points(70), ..Wallet::default() });
        }

        let tree = StatementTree::of(&state);
        let sign = |number: &u8| (key(*number).id(), key(*number).sign(STATEMENT_TYPE, &tree.statement.payload()));
        let signed =
            SignedStatement { statement: tree.statement.clone(), signatures: signers.iter().map(sign).collect() };
        let proof = tree.proof(state.ledger.wallets.keys().next_back().unwrap()).unwrap();
        (to_json(&HoldingView::of(&proof, &signed)).to_string(), views::directory(&state, 0))
    }

    #[test]
    fn a_statement_needs_a_quorum_of_the_known_validators() {
        for (signers, why) in
            [(&[1, 2][..], "3 are needed"), (&[1, 2, 2], "signed twice"), (&[1, 2, 9], "not in the set")]
        {
            let (text, keys) = signed_by(signers);
            let message = verify(text.parse().unwrap(), Some(&keys), &mut Reliance::default()).unwrap_err().message;
            assert!(message.contains(why), "{message}");
        }
    }

    #[test]
    fn no_changed_byte_gives_other_verified_values() {
        let (text, keys) = signed_by(&[1, 2, 4]);
        let verified = to_json(&verify(text.parse().unwrap(), Some(&keys), &mut Reliance::default()).unwrap());
        assert_eq!(verified["wallet"], 70);

        for at in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[at] ^= 1;
            // A field that is null may be missing, so a change of its name has no effect.
            if let Ok(value) = serde_json::from_slice(&changed)
                && let Ok(values) = verify(value, Some(&keys), &mut Reliance::default())
            {
                assert_eq!(to_json(&values), verified, "byte {at}");
            }
        }
    }
}
