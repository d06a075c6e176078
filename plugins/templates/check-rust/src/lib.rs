//! A template for checks. It requests the page `path`, and passes if the status is 200 and the body contains `text`.
//!
//! Change `prepare`, `judge` and the tests below. `pingward policy build .` builds the component.

use pingward_sdk::check::{Check, Reply, Request, Seed, Transport, Verdict};
use pingward_sdk::{About, Config, Policy, reasons};

/// The check with its config.
pub struct Rule {
    path: String,
    text: String,
}

reasons! {
    /// Reasons for a verdict. The node's owner sees these texts, with the verdict's value in place of `{number}`.
    enum Why of rule: &Rule {
        Status: "answered {number}",
        NoText: "the page lacks the expected text",
    }
}

impl Policy for Rule {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let path = config.string("path", "/")?;
        if !path.starts_with('/') {
            return Err("`path` must begin with /".into());
        }
        Ok(Self { path, text: config.string("text", "ok")? })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl Check for Rule {
    fn transport(&self) -> Transport {
        Transport::Http
    }

    /// Builds the request for one member. Use the seed's first 24 bytes for what it must not know beforehand.
    /// The config is public: for a credential, send `{secret}`, which a super replaces from its `checks.secret_file`.
    fn prepare(&self, _seed: &Seed, _now_ms: u64) -> Request {
        Request::get(&self.path)
    }

    /// Judges one reply. The member chooses every byte of it, so never panic here.
    fn judge(&self, reply: &Reply) -> Verdict {
        if reply.status == 200 && !reply.contains(&self.text) {
            return Verdict::failed(Why::NoText);
        }
        Verdict::passed_if(reply.status == 200, Why::Status).value(reply.status.into())
    }
}

pingward_sdk::export_check!(Rule);

#[cfg(test)]
mod tests {
    use pingward_sdk::check::Outcome;
    use pingward_sdk::testing::Trial;

    use super::*;

    #[test]
    fn only_the_expected_page_passes() {
        let trial = Trial::<Rule>::new(r#"{"path":"/health"}"#).unwrap();
        assert_eq!(trial.request().path, "/health");
        assert_eq!(trial.judge(&Reply::http(200, "all ok")), (Outcome::Passed, "answered {number}", 200));
        assert_eq!(trial.judge(&Reply::http(404, "ok")), (Outcome::Failed, "answered {number}", 404));
        assert_eq!(trial.judge(&Reply::http(200, "down")), (Outcome::Failed, "the page lacks the expected text", 0));
    }
}
