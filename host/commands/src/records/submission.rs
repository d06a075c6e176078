//! How the submission of a record ends: with its receipt, or with a failure that names the digest and a way to continue
//! without a duplicate. `record submit` and `submit` share this.

use std::time::Duration;

use api::envelope::Envelope;
use api::kinds::RecordState;
use api::op;
use api::operation::Call;
use api::problem::Code;
use api::records::Submitted;
use clap::ValueEnum;
use kernel::Digest;
use kernel::model::records::review::POLICY_FAULT_REASON;
use serde_json::Value;
use tokio::time::timeout;

use super::record::{reason_of, signers, signers_label};
use crate::access::signed::Request;
use crate::client::{ApiClient, decode, is_bad_request, is_outcome_unknown};
use crate::failure::Failure;
use crate::text::{field, pairs, pluralize};

/// How long an answer may take before the user learns how to continue after an interruption.
const SILENT_WAIT: Duration = Duration::from_secs(2);

/// The state of a record to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum WaitFor {
    /// The record has a sequence number, stored by a majority of the supers
    Ordered,
    /// A quorum of validators has signed it; a refusal, or no verdict within 25 s, is a failure
    Sealed,
}

impl WaitFor {
    /// The call that submits a record. `expires_ms` is for a record whose author is the node.
    pub(super) fn call(self, expires_ms: Option<u64>) -> Call<Envelope, Submitted> {
        let wait = match self {
            Self::Ordered => "",
            Self::Sealed => "wait=sealed",
        };
        op::SubmitRecord.with(wait).with(&expires_ms.map(|ms| format!("expires_ms={ms}")).unwrap_or_default())
    }
}

/// What a command knows about a record without the node's answer.
#[derive(Clone, Debug)]
pub(crate) struct Submission {
    /// `None` if the node chooses a part of the record. It then recognises a repetition for an hour.
    pub digest: Option<Digest>,
    pub wait: WaitFor,
    /// The command that sends the same record again, without the options of the connection.
    pub repeat: String,
    /// Whether that command reads the body from standard input.
    pub needs_input: bool,
    /// The option `--key` after a space, with which the author reads its record; empty without a key file.
    pub key_option: String,
    /// The options of the connection, each after a space.
    pub connection: String,
}

impl Submission {
    /// Sends a signed record.
    pub async fn send(&self, api: &ApiClient, record: &Request) -> Result<Value, Failure> {
        api.send(self.wait.call(None), &record.envelope()).await
    }

    /// Waits for the node's answer, and calls `notify` with advice if it is late. A user who gives up would otherwise
    /// repeat the command, which creates a second record.
    pub async fn wait_for<T>(&self, mut answer: impl Future<Output = T> + Unpin, notify: impl FnOnce(&str)) -> T {
        if let Ok(answer) = timeout(SILENT_WAIT, &mut answer).await {
            return answer;
        }

        notify(&format!("Still waiting. The record may be accepted even if you stop now. {}.", self.next_steps(None)));
        answer.await
    }

    /// Returns the node's answer if the record has reached the awaited state.
    pub fn check(&self, answer: Result<Value, Failure>) -> Result<Value, Failure> {
        let answer = answer.map_err(|failure| self.explain(failure))?;
        let receipt: Submitted = decode(&answer).map_err(|failure| self.explain(failure))?;
        let digest = field(&receipt.digest);
        let charged = fee_text(&receipt)
            .map(|fee| format!("; its fee of {fee} is paid, and is not returned"))
            .unwrap_or_default();

        let failure = match receipt.state.known() {
            Some(RecordState::Signed) => return Ok(answer),
            Some(RecordState::Ordered) if self.wait == WaitFor::Ordered => return Ok(answer),
            Some(RecordState::Refused) if reason_of(receipt.certificate.as_ref()) == POLICY_FAULT_REASON => {
                Failure::new(
                    format!("the validators refused the record {digest}: {POLICY_FAULT_REASON}{charged}"),
                    "the signing policy has failed on it, and this verdict is final. Tell the operator; the validators' logs have the fault",
                )
            }
            Some(RecordState::Refused) => Failure::new(
                format!(
                    "the validators refused the record {digest}: {}{charged}",
                    reason_of(receipt.certificate.as_ref())
                ),
                format!("this verdict is final, and {} shows it", self.get_command(&digest)),
            ),
            _ => Failure::new(
                format!("the record {digest} is ordered, but the validators have not signed it yet{charged}"),
                format!("the cluster keeps it until they decide. {}", self.next_steps(Some(&digest))),
            ),
        };

        Err(failure.with("digest", digest).with("state", receipt.state.as_str()).with("fee", receipt.fee))
    }

    /// Adds the digest and the next steps to the failure of a request.
    fn explain(&self, mut failure: Failure) -> Failure {
        let digest = self.digest.map(|digest| digest.to_string());
        let is_never_accepted =
            is_bad_request(&failure) || matches!(failure.known_code(), Some(Code::SignIt | Code::BodyTooLarge));
        let next_steps = self.next_steps(digest.as_deref());

        failure.hint = match (&digest, failure.hint.take()) {
            (Some(digest), _) if failure.has_code(Code::Expired) => Some(format!(
                "it is too late to send this record. Submit a new one, unless {} finds this one",
                self.get_command(digest)
            )),
            _ if failure.has_code(Code::AskANode) => {
                Some("name a follower or a validator instead of a super, with --config FILE or --api URL".into())
            }
            _ if is_outcome_unknown(&failure) => Some(format!("the record may have been accepted. {next_steps}")),
            // No attempt has created a record, so the corrected command makes no duplicate.
            (_, hint) if is_never_accepted => hint,
            // The node may have forwarded the record before it failed, or in an attempt whose answer was lost.
            (_, Some(hint)) => Some(format!("{hint}. {next_steps}")),
            (_, None) => Some(next_steps),
        };

        let Some(digest) = digest else { return failure };
        failure.message = format!("record {digest}: {}", failure.message);
        failure.with("digest", digest)
    }

    fn next_steps(&self, digest: Option<&str>) -> String {
        let input = if self.needs_input { " with the same input" } else { "" };
        let deadline = if self.digest.is_none() { " within an hour" } else { "" };
        let command = format!("{}{}", self.repeat, self.connection);
        let repeat = format!("To continue without a duplicate, run `{command}`{input}{deadline}");
        match digest {
            Some(digest) => format!("{repeat}. Once the record is sealed, {} shows it", self.get_command(digest)),
            None => repeat,
        }
    }

    fn get_command(&self, digest: &str) -> String {
        format!("`pingward record get {digest}{}{}`", self.key_option, self.connection)
    }
}

/// `None` if the record was free, or if the node does not know its fee.
fn fee_text(receipt: &Submitted) -> Option<String> {
    receipt.fee.filter(|fee| *fee > 0).map(|fee| pluralize(&fee, "point", "points"))
}

pub(crate) fn receipt_text(answer: &Submitted) -> String {
    pairs(&receipt_rows(answer))
}

/// For `record submit`, whose error gives the reason of a refusal.
pub(super) fn receipt_without_reason(answer: &Submitted) -> String {
    let mut rows = receipt_rows(answer);
    rows.retain(|(label, _)| *label != "reason");
    pairs(&rows)
}

fn receipt_rows(answer: &Submitted) -> Vec<(&'static str, String)> {
    let mut rows = vec![
        ("digest", field(&answer.digest)),
        ("sequence", field(&answer.sequence)),
        ("batch", field(&answer.batch)),
        ("state", field(&answer.state)),
    ];
    rows.extend(fee_text(answer).map(|fee| ("fee", fee)));

    if let Some(certificate) = &answer.certificate {
        let reason = reason_of(Some(certificate));
        if !reason.is_empty() {
            rows.push(("reason", reason.to_owned()));
        }
        rows.push((signers_label(&answer.state), signers(certificate)));
    }
    rows
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const REPEAT: &str = "`pingward record submit a --resume 1 --api b`";

    fn digest() -> String {
        Digest::of(b"record").to_string()
    }

    fn submission(wait: WaitFor) -> Submission {
        let repeat = "pingward record submit a --resume 1".into();
        let connection = " --api b".into();
        Submission {
            digest: Some(Digest::of(b"record")),
            wait,
            repeat,
            needs_input: false,
            key_option: String::new(),
            connection,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_late_answer_is_preceded_by_the_command_that_resumes() {
        for (delay, is_late) in [(SILENT_WAIT / 2, false), (SILENT_WAIT * 2, true)] {
            let answer = async {
                tokio::time::sleep(delay).await;
                "receipt"
            };
            let mut advice = String::new();
            let answer = submission(WaitFor::Sealed).wait_for(Box::pin(answer), |text| advice.push_str(text)).await;

            assert_eq!(answer, "receipt");
            assert_eq!(advice.contains(REPEAT), is_late, "{advice}");
        }
    }

    #[test]
    fn only_a_signed_record_ends_the_wait_for_a_seal_with_success() {
        let check = |wait, state| {
            submission(wait).check(Ok(json!({ "digest": digest(), "sequence": 1, "batch": 1, "state": state })))
        };
        assert!(check(WaitFor::Sealed, "signed").is_ok() && check(WaitFor::Ordered, "ordered").is_ok());

        for (state, can_continue) in [("ordered", true), ("refused", false)] {
            let failure = check(WaitFor::Sealed, state).unwrap_err();
            assert!(failure.message.contains(&digest()) && failure.to_json()["state"] == state, "{failure}");
            let hint = failure.hint.unwrap();
            assert!(hint.contains(&format!("`pingward record get {} --api b`", digest())), "{hint}");
            assert_eq!(hint.contains(REPEAT), can_continue, "{hint}");
        }
    }

    #[test]
    fn a_refused_record_is_not_called_signed() {
        assert_eq!(
            [RecordState::Refused, RecordState::Signed].map(|state| signers_label(&state.into())),
            ["refused by", "signed by"]
        );
    }

    #[test]
    fn every_failure_names_the_digest_and_a_safe_next_step() {
        for (code, expected) in [
            (Code::OutcomeUnknown, REPEAT),
            (Code::NoSuper, REPEAT),
            (Code::BadToken, REPEAT),
            (Code::Expired, "unless `pingward record get sha256:"),
            (Code::SignIt, "the node's hint"),
            (Code::AskANode, "--config FILE or --api URL"),
        ] {
            let failure = Failure::new("failed", "the node's hint").with_code(code).with("status", code.row().status);
            let failure = submission(WaitFor::Sealed).check(Err(failure)).unwrap_err();
            assert!(failure.message.contains(&digest()) && failure.to_json()["digest"] == digest(), "{failure}");
            assert!(failure.hint.as_ref().unwrap().contains(expected), "{failure}");
        }
    }
}
