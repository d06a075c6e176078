//! `policy approvers`: shows and replaces the keys that must approve policies.

use std::path::PathBuf;

use api::change::Reason;
use api::op;
use api::payload::{ApproverKey, ApproversPayload};
use api::problem::Code;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use commands::access::signed::{SignOptions, approvers_text};
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadOptions;
use commands::options::values::{public_key, reason};
use commands::text::note;
use kernel::base::limits::APPROVERS;
use kernel::model::approvals::{Approver, Scope};

use crate::access::operators::holder_name;

/// The value of `--require` that every list includes.
const POLICIES: &str = "policies";

/// Show or change the keys that must approve policies and other changes
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward policy approvers
  pingward policy approvers set --threshold 2 alice=KEY bob=KEY carol=KEY --key alice.key --key bob.key
  pingward policy approvers none --key alice.key --key carol.key"
)]
pub struct Approvers {
    #[command(flatten)]
    source: ReadOptions,
    #[command(subcommand)]
    change: Option<ApproversChange>,
}

#[derive(Debug, Subcommand)]
enum ApproversChange {
    Set(SetApprovers),
    /// Stop requiring approvals; as many approvers must sign this as a policy needs
    None(Signatures),
    Reset(Reset),
}

/// Remove a wrong list, or one whose keys are lost, without its signatures
///
/// Run this on a super's machine: it needs the admin socket, and no token is accepted. The change log shows it. Nothing
/// needs approvals until you set a new list, so first revoke a stolen token.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy approvers reset --reason \"keys lost\" --config super-1/node.toml")]
struct Reset {
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// Replace the list of approvers
///
/// As many current approvers must sign the list as a policy needs; for the first list, its own keys sign. Only an admin
/// can submit it. The active policies stay active. While there are approvers, only an admin socket admits supers.
///
/// If the keys are on several machines, write the list with --sign-only. Each approver adds a signature with
/// `pingward sign`, and an admin sends the file with `pingward submit`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy approvers set --threshold 2 alice=KEY bob=KEY carol=KEY --key alice.key --key bob.key
  pingward policy approvers set --threshold 2 alice=KEY bob=KEY carol=KEY --sign-only approvers.json")]
struct SetApprovers {
    /// Number of approvers that must sign a policy
    #[arg(long, value_name = "K")]
    threshold: u32,
    /// Each approver's name and public key, as `pingward key show` prints it
    #[arg(value_name = "NAME=KEY", required = true, value_parser = approver)]
    approvers: Vec<Approver>,
    /// What they must approve, separated by commas; policies always count. The default is what the current list requires
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = scope())]
    require: Option<Vec<String>>,
    #[command(flatten)]
    signatures: Signatures,
}

#[derive(Debug, Args)]
struct Signatures {
    /// The key file of an approver that signs this change; repeat it for several
    #[arg(long, value_name = "FILE", required_unless_present = "sign_only")]
    key: Vec<PathBuf>,
    /// The number of the new list, for signing without a connection; `pingward policy approvers` shows it
    #[arg(long, value_name = "N")]
    next_version: Option<u64>,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "set by hand", conflicts_with = "sign_only")]
    reason: String,
    #[command(flatten)]
    sign: SignOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Approvers {
    pub async fn run(self) -> Result<(), Failure> {
        match self.change {
            Some(ApproversChange::Set(SetApprovers { threshold, approvers, require, signatures })) => {
                check_list(threshold, &approvers)?;
                if threshold as usize == approvers.len() {
                    note("warning: if one of these keys is lost, only `pingward policy approvers reset` helps");
                }
                signatures.send(threshold, &approvers, require).await
            }
            Some(ApproversChange::None(signatures)) => signatures.send(0, &[], Some(Vec::new())).await,
            Some(ApproversChange::Reset(Reset { reason, connection })) => {
                let answer = connection.operator_api()?.send(op::ResetApprovers, &Reason { reason }).await?;
                connection.output.show(&answer, approvers_text)
            }
            None => self.source.output().show(&self.source.api()?.get(op::Approvers).await?, approvers_text),
        }
    }
}

impl Signatures {
    async fn send(self, threshold: u32, approvers: &[Approver], require: Option<Vec<String>>) -> Result<(), Failure> {
        let Self { key, next_version, reason, sign, connection } = self;
        let signers = key.iter().map(|key| sign.signer(key)).collect::<Result<Vec<_>, _>>()?;
        let api =
            if sign.is_sign_only() { connection.node_api_with_any_rights()? } else { connection.operator_api()? };

        let version = match next_version {
            Some(version) => version,
            None if sign.is_offline() => {
                let hint = "add --next-version N; `pingward policy approvers` shows it, and the first list has 1";
                return Err(Failure::usage("without a connection, the number of the new list is unknown", hint));
            }
            None => api.read(op::Approvers).await?.next_version,
        };

        // Replacing a key must not end a protection by accident.
        let mut require = match require {
            Some(require) => require,
            None if sign.is_offline() => {
                note("this list requires approvals only for policies; --require names more");
                Vec::new()
            }
            None => api.read(op::Approvers).await?.require,
        };
        require.retain(|scope| scope != POLICIES);

        let signing = sign.context(&api).await?;
        let entry = |approver: &Approver| ApproverKey { name: approver.name.clone(), key: approver.key.into() };
        let request = sign.prepare(&signing, &signers, |expires_ms| ApproversPayload {
            cluster: signing.cluster.to_string(),
            expires_ms,
            version,
            threshold,
            keys: approvers.iter().map(entry).collect(),
            require,
        })?;

        if sign.write(std::slice::from_ref(&request), connection.output)? {
            note("more approvers sign it with `pingward sign FILE --key KEY`; only an admin can submit it");
            return Ok(());
        }

        let answer = request.submit(&api, Some(reason)).await;
        connection.output.show(&answer.map_err(with_signature_hint)?, approvers_text)
    }
}

fn scope() -> PossibleValuesParser {
    PossibleValuesParser::new([POLICIES].into_iter().chain(Scope::ALL.map(Scope::name)))
}

fn approver(text: &str) -> Result<Approver, String> {
    let (name, key) =
        text.split_once('=').ok_or("write NAME=KEY, with the public key from `pingward key show FILE`")?;
    Ok(Approver { name: holder_name(name)?, key: public_key(key)? })
}

/// Finds mistakes before people are asked for their signatures. The cluster checks the list again.
fn check_list(threshold: u32, approvers: &[Approver]) -> Result<(), Failure> {
    let list = kernel::model::approvals::Approvers { version: 0, threshold, keys: approvers.into(), scopes: None };
    list.check().map_err(|_| {
        let count = approvers.len();
        Failure::usage(
            format!("a threshold of {threshold} with these {count} approvers is not a valid list"),
            format!(
                "name at most {APPROVERS} approvers, each with its own name and key, and a threshold from 1 to their \
                 number"
            ),
        )
    })
}

fn with_signature_hint(failure: Failure) -> Failure {
    if !failure.has_code(Code::NotApproved) {
        return failure;
    }
    let hint = "add --key FILE for more approvers; or write the list with --sign-only FILE, let them run `pingward sign \
                FILE --key KEY`, then run `pingward submit FILE`";
    Failure { hint: Some(hint.into()), ..failure }
}

#[cfg(test)]
mod tests {
    use net::keys::NodeKey;

    use super::*;
    use crate::testing::KEY;

    #[test]
    fn a_wrong_list_is_refused_before_anybody_signs() {
        let alice = approver(&format!("alice={KEY}")).unwrap();
        let bob = Approver { name: "bob".into(), key: NodeKey::from_seed(&[2; 32]).id() };
        let both = [alice.clone(), bob.clone()];
        assert_eq!([0, 1, 2, 3].map(|threshold| check_list(threshold, &both).is_ok()), [false, true, true, false]);
        assert!(check_list(1, &[Approver { key: alice.key, ..bob }, alice]).is_err());
        for wrong in [KEY.to_owned(), format!("Alice B={KEY}"), "alice=alice.key".into()] {
            assert!(approver(&wrong).is_err(), "{wrong}");
        }
    }
}
