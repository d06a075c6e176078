//! Shows what speaks against a policy, and asks. `apply`, `stage --activate`, `activate` and `rollback` all decide here.

use api::json::to_json;
use api::kinds::ConcernKind;
use api::op;
use api::policies::PolicyConcern;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::confirm::AcceptOptions;
use commands::text::{field, note, sentences};
use kernel::model::policies::Slot;

/// A line for each concern and warning. `slot` is named if a command is about several.
pub fn concerns_text(concerns: &[PolicyConcern], slot: Option<Slot>) -> String {
    let slot = slot.map(|slot| format!("{slot}: ")).unwrap_or_default();
    let line = |concern: &PolicyConcern| {
        let label = if concern.stops_change() { "concern" } else { "warning" };
        sentences(&format!("{label}: {slot}{}", field(&concern.text)))
    };
    concerns.iter().map(line).collect()
}

/// Asks whether to do `action` despite concerns that the user has seen. Without any, it asks nothing.
pub fn ask_despite(concerns: &[PolicyConcern], action: &str, accept: AcceptOptions) -> Result<(), Failure> {
    if concerns.iter().any(PolicyConcern::stops_change) {
        let answer = accept.ask_despite_concern(&format!("{action} despite the concern?"));
        return answer.map_err(|declined| with_concerns(declined, concerns));
    }
    if concerns.is_empty() { Ok(()) } else { accept.confirm().ask(&format!("{action} despite the warning?")) }
}

/// Adds the concerns for programs that read JSON.
pub fn with_concerns(failure: Failure, concerns: &[PolicyConcern]) -> Failure {
    failure.with("concerns", to_json(&concerns))
}

/// Shows the concerns about one policy, and asks if there are any.
pub fn confirm_policy(concerns: &[PolicyConcern], slot: Option<Slot>, accept: AcceptOptions) -> Result<(), Failure> {
    if !concerns.is_empty() {
        note(concerns_text(concerns, slot).trim_end());
    }
    ask_despite(concerns, "Activate the policy", accept)
}

/// Lets the super try a stored policy, and asks if anything speaks against it.
pub async fn confirm_stored(api: &ApiClient, slot: Slot, digest: &str, accept: AcceptOptions) -> Result<(), Failure> {
    let failure = match api.read(op::PolicyWarnings(slot).with(&format!("digest={digest}"))).await {
        Ok(answer) => return confirm_policy(&answer.verdict.concerns, None, accept),
        // The change would fail for the same reason.
        Err(failure) if failure.is_unreachable() || failure.needs_encryption() || failure.is_refusal() => {
            return Err(failure);
        }
        Err(failure) => failure,
    };

    // A failed trial is no pass, but it must not make an urgent change impossible either.
    let concern = PolicyConcern::new(ConcernKind::NoResult, format!("the policy was not tried: {}", failure.message));
    // The code tells a script whether a repetition may pass, as after an election.
    confirm_policy(&[concern], None, accept).map_err(|declined| Failure { code: failure.code, ..declined })
}
