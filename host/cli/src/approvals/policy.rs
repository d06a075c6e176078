//! `policy approve`, and the texts with which other commands show approvals.

use std::path::{Path, PathBuf};

use api::approvals::{ApprovalsView, ApproverView, ApproversView};
use api::op;
use api::payload::ApprovalPayload;
use api::policies::PoliciesView;
use api::problem::Code;
use clap::Args;
use commands::access::signed::{SignOptions, approval_text};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::values::slot;
use commands::text::{NONE, field, note};
use kernel::model::policies::Slot;
use kernel::{Digest, IdPrefix};

use crate::policies::author::component::{read_component, read_config, read_policy_config, whole_config};
use crate::policies::status::policies_of_slot;

/// Approve a staged policy with an approver's key
///
/// Name the component file and the config that you have examined. Their digest is computed on this machine, so no super
/// can make you sign another policy. A digest that you were given is only as reliable as its source.
///
/// This command needs no token. When enough approvers have signed, an admin can activate the policy.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy approve ban my-ban.wasm --policy-config '{\"ban\":5}' --key alice.key
  pingward policy approve ban my-ban.wasm --key bob.key --sign-only approval.json")]
pub struct Approve {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: Slot,
    /// The component file, `builtin:NAME`, or the policy's complete digest
    #[arg(value_name = "FILE|DIGEST")]
    policy: PathBuf,
    /// The policy's whole config: JSON or TOML, or a file with it; the default is {}
    #[arg(long, value_name = "JSON|TOML|FILE|-")]
    policy_config: Option<String>,
    /// An approver's key file; repeat it for several
    #[arg(long, value_name = "FILE", required_unless_present = "sign_only")]
    key: Vec<PathBuf>,
    #[command(flatten)]
    sign: SignOptions,
    #[command(flatten)]
    source: ConnectionOptions,
}

/// What an approver signs.
#[derive(Debug, PartialEq, Eq)]
struct Subject {
    policy: Digest,
    /// The component's digest and the canonical config; `None` if only the policy's digest was given.
    parts: Option<(Digest, String)>,
}

impl Approve {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { slot, policy, policy_config, key, sign, source } = self;
        let config = read_policy_config(policy_config.as_deref(), &source)?;
        let config = config.as_ref().map(whole_config).transpose()?;
        let subject = Subject::read(&policy, config.as_deref())?;
        let signers = key.iter().map(|key| sign.signer(key)).collect::<Result<Vec<_>, _>>()?;
        if let Some((component, config)) = &subject.parts {
            note(&format!("the component {component} with the config {config} is the policy {}", subject.policy));
        }

        let api = source.api()?;
        let signing = sign.context(&api).await?;
        let payload = |expires_ms| ApprovalPayload {
            cluster: signing.cluster.to_string(),
            expires_ms,
            slot: slot.into(),
            policy: subject.policy.into(),
        };

        match sign.send(&api, &signing, &signers, source.output, payload).await {
            Ok(Some(answer)) => source.output.show(&answer, approval_text),
            Ok(None) => Ok(()),
            Err(failure) => Err(subject.explain(failure, slot, &api).await),
        }
    }
}

impl Subject {
    /// Names and short digests are refused: a super would resolve them, and so choose what is signed.
    fn read(policy: &Path, config: Option<&str>) -> Result<Self, Failure> {
        let text = policy.to_str().filter(|_| !policy.exists()).unwrap_or_default();
        match (text.parse::<Digest>(), config) {
            (Ok(policy), None) => Ok(Self { policy, parts: None }),
            (Ok(_), Some(_)) => Err(Failure::usage(
                "a policy's digest includes its config",
                "leave out --policy-config, or name the component file instead of the digest",
            )),
            (Err(_), _) if IdPrefix::parse(text).is_some() => Err(Failure::usage(
                format!("`{text}` is only part of a digest, which is not enough for a signature"),
                "name the component file, or give all 64 digits",
            )),
            (Err(_), _) => {
                let component = Digest::of(&read_component(policy)?);
                let config = read_config(config.unwrap_or("{}"))?;
                let policy = Digest::of_policy(component, Digest::of(config.as_bytes()));
                Ok(Self { policy, parts: Some((component, config)) })
            }
        }
    }

    /// If the cluster does not have the policy, says how the staged ones differ.
    async fn explain(&self, failure: Failure, slot: Slot, api: &ApiClient) -> Failure {
        if !failure.has_code(Code::UnknownPolicy) {
            return failure;
        }
        // Without the list, the hint would claim that nothing is staged.
        let Ok(policies) = api.read(op::Policies).await else { return failure };
        Failure { hint: Some(self.mismatch_hint(slot, &policies)), ..failure }
    }

    fn mismatch_hint(&self, slot: Slot, policies: &PoliciesView) -> String {
        let component = self.parts.as_ref().map(|(component, _)| *component);
        let row = policies.slots.get(slot);
        let mut staged = row.staged.iter().chain(&row.shadow);

        match staged.find(|policy| component.is_some_and(|component| policy.component == component)) {
            Some(other) => format!(
                "this component is staged with another config, {}; if you approve of it, pass it with --policy-config",
                field(&other.config)
            ),
            None => format!(
                "an admin must first stage exactly this policy for the {slot} slot; `pingward policy list` shows the \
                 staged ones. If you built the file yourself, use the author's source and compiler, which `pingward \
                 policy inspect` shows for the author's file; only builds in Rust and C can be reproduced"
            ),
        }
    }
}

/// The approvals of a policy that may not be staged; `None` if policies need no approval.
pub async fn current_approvals(api: &ApiClient, slot: Slot, digest: &str) -> Result<Option<ApprovalsView>, Failure> {
    let ApproversView { threshold, keys, .. } = api.read(op::Approvers).await?;
    if threshold == 0 {
        return Ok(None);
    }

    let policies = api.read(op::Policies).await?;
    let known = policies_of_slot(&policies, slot).into_iter().find(|policy| policy.digest.as_str() == digest);
    let unsigned = ApprovalsView { approved: false, threshold, signed: Vec::new(), missing: keys };
    Ok(Some(known.and_then(|policy| policy.approvals.clone()).unwrap_or(unsigned)))
}

fn names(approvers: &[ApproverView]) -> String {
    field(&approvers.iter().map(|approver| approver.name.clone()).collect::<Vec<_>>())
}

/// A policy's approvals for a table, such as `1 of 2`.
pub fn count_text(approvals: Option<&ApprovalsView>) -> String {
    approvals.map_or_else(|| NONE.into(), |approvals| format!("{} of {}", approvals.signed.len(), approvals.threshold))
}

/// Who has approved a policy and, while it needs more approvals, who has not.
pub fn signers_text(approvals: &ApprovalsView) -> String {
    let count = count_text(Some(approvals));
    let missing = names(&approvals.missing);
    match (approvals.approved, approvals.signed.as_slice()) {
        (true, signed) => format!("approved by {}", names(signed)),
        (false, []) => format!("{count} approvals; missing: {missing}"),
        (false, signed) => format!("{count} approvals, by {}; missing: {missing}", names(signed)),
    }
}

/// A line that follows the message of an activation or a rollback; empty if policies need no approval.
pub fn signers_line(approvals: Option<&ApprovalsView>) -> String {
    approvals.map(|approvals| format!("\n{}", signers_text(approvals))).unwrap_or_default()
}

/// The command with which an approver signs a policy.
pub fn approve_command(slot: &str, digest: &str) -> String {
    format!("pingward policy approve {slot} {digest} --key FILE")
}

/// Adds the command for approvers to a refusal for lack of approvals.
pub fn with_approve_hint(failure: Failure, slot: Slot, digest: &str) -> Failure {
    if !failure.has_code(Code::NotApproved) {
        return failure;
    }
    let hint = format!(
        "approvers run `{}`, or name the component file and its --policy-config instead of the digest; then repeat this command",
        approve_command(slot.name(), digest)
    );
    Failure { hint: Some(hint), ..failure }
}

#[cfg(test)]
pub mod tests {
    use api::policies::PolicyView;
    use config::builtin;
    use serde_json::json;

    use super::*;

    /// The approvals of a policy that needs two of alice, bob and carol, of whom the first `count` have signed.
    pub fn approvals(count: usize) -> Option<ApprovalsView> {
        let all = ["alice", "bob", "carol"].map(|name| ApproverView { name: name.into(), key: Default::default() });
        let (signed, missing) = all.split_at(count);
        Some(ApprovalsView { approved: count >= 2, threshold: 2, signed: signed.into(), missing: missing.into() })
    }

    fn read(policy: &str, config: Option<&str>) -> Result<Subject, Failure> {
        Subject::read(Path::new(policy), config)
    }

    #[test]
    fn the_digest_covers_the_component_and_the_canonical_config() {
        let expected = Digest::of_policy(Digest::of(builtin::BAN.component), Digest::of(br#"{"a":2,"b":1}"#));
        assert_eq!(read("builtin:ban-strikes", Some(r#"{ "b": 1, "a": 2 }"#)).unwrap().policy, expected);
        assert_ne!(read("builtin:ban-strikes", None).unwrap().policy, expected);
        assert_eq!(read(&expected.to_string(), None), Ok(Subject { policy: expected, parts: None }));
    }

    #[test]
    fn nothing_that_a_super_would_resolve_is_signed() {
        assert!(read("sha256:8a88e3dd", None).unwrap_err().message.contains("only part of a digest"));
        assert!(read("ban-strikes", None).unwrap_err().message.starts_with("the component cannot be read"));
        assert!(read(&Digest::of(b"").to_string(), Some("{}")).unwrap_err().is_usage_error);
    }

    #[test]
    fn another_config_of_the_same_component_is_shown() {
        let subject = read("builtin:ban-strikes", None).unwrap();
        let mut policies = PoliciesView::default();
        let component = Digest::of(builtin::BAN.component).into();
        policies.slots.ban.staged.push(PolicyView { component, config: json!({ "ban": 5 }), ..PolicyView::default() });

        assert!(subject.mismatch_hint(Slot::Ban, &policies).contains(r#"another config, {"ban":5};"#));
        assert!(subject.mismatch_hint(Slot::Reward, &policies).starts_with("an admin must first stage"));
    }

    #[test]
    fn the_missing_approvers_are_named_until_there_are_enough() {
        assert_eq!(
            [0, 1, 2].map(|count| signers_text(&approvals(count).unwrap())),
            [
                "0 of 2 approvals; missing: alice, bob, carol",
                "1 of 2 approvals, by alice; missing: bob, carol",
                "approved by alice, bob"
            ]
        );
    }
}
