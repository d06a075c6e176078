//! Checks a service over TCP or TLS. Without a config, a service passes if it accepts a connection.
//!
//! | key | default | meaning |
//! |---|---|---|
//! | `tls` | false | use TLS; the certificate must be valid |
//! | `send` | none | text to send after connecting, at most 4,096 bytes |
//! | `expect` | none | text with which the reply must begin, at most 4,096 bytes |

use pingward_sdk::check::{Check, REQUEST_BYTES, Reply, Request, Seed, Transport, Verdict, excerpt};
use pingward_sdk::{About, Config, Policy, reasons};

/// The check with its config.
#[derive(Clone, Debug)]
pub struct Tcp {
    tls: bool,
    send: String,
    expect: String,
}

reasons! {
    /// Reasons for a verdict.
    enum Why of rule: &Tcp {
        Connected: "accepted the connection",
        Expected: format!("the reply begins with {}", rule.expected_text()),
        Unexpected: format!("the reply does not begin with {}", rule.expected_text()),
        NoReply: "closed the connection without a reply",
    }
}

impl Tcp {
    fn expected_text(&self) -> String {
        if self.expect.is_empty() { "the expected text".into() } else { format!("\"{}\"", excerpt(&self.expect)) }
    }
}

fn read_text(config: &mut Config, key: &'static str) -> Result<String, String> {
    let text = config.string(key, "")?;
    if text.len() > REQUEST_BYTES {
        return Err(format!("`{key}` has {} bytes; the limit is {REQUEST_BYTES}", text.len()));
    }
    Ok(text)
}

impl Policy for Tcp {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let tls = config.boolean("tls", false)?;
        Ok(Self { tls, send: read_text(config, "send")?, expect: read_text(config, "expect")? })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl Check for Tcp {
    fn transport(&self) -> Transport {
        if self.tls { Transport::Tls } else { Transport::Tcp }
    }

    fn prepare(&self, _seed: &Seed, _now_ms: u64) -> Request {
        // Most services keep the connection open. So the host must stop at the end of the expected text, and also after a
        // shorter line such as an error message, which would otherwise be reported as a timeout.
        let request = Request::send(self.send.as_str()).read(self.expect.len() as u32);
        let is_one_line =
            !self.expect.is_empty() && !self.expect.strip_suffix('\n').unwrap_or(&self.expect).contains('\n');
        if is_one_line && self.send.len() < REQUEST_BYTES { request.read_until("\n") } else { request }
    }

    fn judge(&self, reply: &Reply) -> Verdict {
        if self.expect.is_empty() {
            Verdict::passed(Why::Connected)
        } else if reply.body.starts_with(self.expect.as_bytes()) {
            Verdict::passed(Why::Expected)
        } else {
            Verdict::failed(if reply.body.is_empty() { Why::NoReply } else { Why::Unexpected })
        }
    }
}

pingward_sdk::export_check!(Tcp);

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test that fails may panic")]
mod tests;
