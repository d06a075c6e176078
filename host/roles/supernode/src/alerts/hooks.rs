//! The alert about a hook whose deliveries keep failing. Alerts are public, so it names only the hook's kind.

use api::view::AlertCode;
use notify::delivery::HookState;

use crate::findings::Findings;

pub(super) fn findings(hooks: &[(&'static str, HookState)]) -> Findings {
    let code = AlertCode::HookFailing;
    let mut findings = Findings::default();
    findings.rule_out_others(code, true);

    for (kind, state) in hooks {
        match state {
            HookState::Working => {}
            HookState::Unknown => findings.note_unknown(code, kind),
            HookState::Failing => {
                let summary = format!("this super cannot deliver notifications to the hook in notify.{kind}");
                let hint = "on this super, `pingward notify test` shows the error. Check the receiver and the network. The \
                            alert ends with the next delivery, or when that test passes";
                findings.push(code.alert(summary, hint).about(kind));
            }
        }
    }
    findings
}
