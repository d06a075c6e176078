//! Shows the result of a check, with its request and the beginning of its reply.

use api::checks::CheckView;
use commands::text::{pairs, pluralize};
use kernel::Seat;
use kernel::base::format::hex;
use kernel::model::checks::{CheckOutcome, CheckResult, Host, HostReason, NotFollowed, Reply, Seed, Verdict};
use kernel::model::policies::Description;
use kernel::observe::checks::filter::DEFAULT_PORTS;
use kernel::observe::checks::hop::Hop;
use net::cluster_time::system_time_ms;
use probe::Exchange;
use serde_json::{Value, json};

use super::seed_text;
use super::url::ServiceUrl;

/// Most bytes of a body that the text shows.
const SHOWN_BYTES: usize = 64;

pub struct Report {
    pub url: ServiceUrl,
    pub description: Description,
    pub config: String,
    pub seed: Seed,
    /// The request that decided the result, before any redirect.
    pub hop: Hop,
    pub exchange: Exchange,
    pub verdict: Verdict,
}

/// A result with the names that its fields have in the API, and with the fields of `more`.
pub(super) fn result_json(view: &CheckView, more: Value) -> Value {
    let mut all = json!({
        "outcome": view.outcome,
        "reason_code": view.reason_code,
        "reason": view.reason,
        "text": view.text,
        "value": view.value,
        "duration_us": view.duration_us,
    });
    if let (Value::Object(all), Value::Object(more)) = (&mut all, more) {
        all.extend(more);
    }
    all
}

impl Report {
    fn view(&self) -> CheckView {
        let result = CheckResult { verdict: self.verdict, duration_us: self.exchange.duration_us };
        CheckView::of(Seat(0), None, result, &self.description.reasons)
    }

    fn warning(&self) -> Option<String> {
        self.exchange.expiry.map(|expiry| expiry.text(system_time_ms()))
    }

    pub fn json(&self) -> Value {
        let request = &self.hop.request;
        let reply = self.exchange.reply.as_ref().ok().map(|reply| {
            json!({
                "status": Some(reply.status).filter(|status| *status != 0),
                "headers": reply.headers,
                "bytes": reply.body.len(),
                "truncated": reply.truncated,
            })
        });
        let redirects = self.exchange.redirects.iter().map(|to| json!({ "status": to.status, "url": to.url }));

        let more = json!({
            "address": self.exchange.address,
            "name": self.description.name,
            "version": self.description.version,
            "config": serde_json::from_str::<Value>(&self.config).unwrap_or_default(),
            "transport": self.url.transport.name(),
            "seed": seed_text(self.seed),
            "request": {
                "method": Some(&request.method).filter(|method| !method.is_empty()),
                "url": self.hop.url(),
                "headers": request.headers,
                "bytes": request.body.len(),
            },
            "redirects": redirects.collect::<Vec<_>>(),
            "reply": reply,
            "warning": self.warning(),
        });
        result_json(&self.view(), more)
    }

    pub fn text(&self) -> String {
        let request = &self.hop.request;
        let Description { name, version, .. } = &self.description;
        let target = format!("{} {}", request.method, self.hop.url());
        let mut rows = vec![("request", target.trim_start().to_owned())];
        let server_name = &self.url.endpoint.service.name;
        if !server_name.is_empty() {
            rows.push(("", format!("host: {server_name}")));
        }
        rows.extend(request.headers.iter().map(|(name, value)| ("", format!("{name}: {value}"))));
        if !request.body.is_empty() {
            rows.push(("", body_text(&request.body, false)));
        }

        let has_name = matches!(self.url.endpoint.host, Host::Name(_));
        if has_name && let Some(address) = self.exchange.address {
            rows.push(("address", address.to_string()));
        }
        rows.extend(self.exchange.redirects.iter().map(|to| ("redirect", format!("{} to {:.200}", to.status, to.url))));
        if let Ok(reply) = &self.exchange.reply
            && let Some(text) = self.reply_text(reply)
        {
            rows.push(("reply", text));
        }

        rows.extend(self.warning().map(|warning| ("warning", warning)));
        rows.extend([
            ("value", self.verdict.value.to_string()),
            ("check", format!("{name} {version}")),
            ("config", self.config.clone()),
            ("seed", seed_text(self.seed)),
        ]);

        format!("{}\n{}", self.view().summary(), pairs(&rows))
    }

    /// `None` if the check asked for nothing.
    fn reply_text(&self, reply: &Reply) -> Option<String> {
        let status = self.url.transport.is_http().then(|| format!("status {}", reply.status));
        let was_read = self.hop.request.reply_bytes > 0 && reply.not_followed().is_none();
        let body = was_read.then(|| body_text(&reply.body, reply.truncated));
        status.into_iter().chain(body).reduce(|status, body| format!("{status}, {body}"))
    }

    /// What the user should know beside the result.
    pub fn hint(&self) -> Option<String> {
        let service = &self.url.endpoint.service;
        let reason = HostReason::from_code(self.verdict.reason);
        let reply = self.exchange.reply.as_ref().ok();

        if self.verdict.outcome == CheckOutcome::Passed {
            let port = service.port;
            let is_allowed = DEFAULT_PORTS.iter().any(|ports| ports.contains(&port));
            (!is_allowed).then(|| format!("a super checks port {port} only if its `checks.allow_ports` names it"))
        } else if reason == Some(HostReason::CertificateName) {
            Some("--name sets the name for this command, and `service.name` sets it for a follower".into())
        } else if reason.is_some_and(HostReason::lacks_authority) {
            Some(
                "add a private authority to the system's authorities or to SSL_CERT_FILE, here and on the supers"
                    .into(),
            )
        } else if let Some(target) = reply.and_then(redirect_target) {
            let cure = reply.and_then(redirect_hint).map(|hint| format!("; {hint}")).unwrap_or_default();
            Some(format!("the service redirects to {target}{cure}"))
        } else {
            time_hint(&self.view())
        }
    }
}

/// Advice for a file in which `check-http` finds no time. Its reasons give none, because visitors read them.
pub fn time_hint(view: &CheckView) -> Option<String> {
    let reasons = ["serves a web page instead of a time", "serves a file without a readable time"];
    let hint = "the check looks in the first 4 KiB for a time in UTC or with an offset; if the time is in a web page or \
                follows other text, set `time_after` in the check's config";
    reasons.contains(&view.text.as_deref()?).then(|| hint.into())
}

/// Advice for a redirect that another config would follow.
pub fn redirect_hint(reply: &Reply) -> Option<&'static str> {
    let hint = "to follow redirects to other hosts, add \"redirects\":\"any-host\" to the check's config";
    (reply.not_followed() == Some(NotFollowed::OtherHost)).then_some(hint)
}

/// The start of the URL to which a reply redirects.
pub fn redirect_target(reply: &Reply) -> Option<String> {
    let target = reply.header("location")?;
    (300..400).contains(&reply.status).then(|| format!("{target:.200}"))
}

/// The size and the first bytes: as text if they are UTF-8 without control characters, and otherwise in hex.
fn body_text(body: &[u8], truncated: bool) -> String {
    let size = format!("{}{}", if truncated { "the first " } else { "" }, pluralize(&body.len(), "byte", "bytes"));
    if body.is_empty() {
        return size;
    }

    let shown = body.get(..SHOWN_BYTES).unwrap_or(body);
    let more = if shown.len() < body.len() { "…" } else { "" };
    let text = shown.utf8_chunks().next().map_or("", |chunk| chunk.valid());

    // The limit may have split a character.
    let is_text = text.len() + if more.is_empty() { 0 } else { 3 } >= shown.len();
    if is_text && !text.contains(|c: char| c.is_control() && !c.is_ascii_whitespace()) {
        format!("{size}: {}{more}", text.replace('\r', "\\r").replace('\n', "\\n"))
    } else {
        format!("{size} in hex: {}{more}", hex(shown))
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::checks::Request;

    use super::*;

    fn report(url: &str, reply: Result<Reply, Verdict>, outcome: CheckOutcome) -> Report {
        let graded = Verdict { outcome, reason: 1, value: reply.as_ref().map_or(0, |reply| reply.status.into()) };
        let name = "mine".into();
        let version = "1.0".into();
        let reasons = vec!["answered {number}".into()];
        let url = ServiceUrl::parse(url, "").unwrap();
        let request = Request { method: "GET".into(), path: "/".into(), reply_bytes: 99, ..Request::default() };

        Report {
            hop: Hop::first(url.transport, &url.endpoint, &request).0,
            url,
            description: Description { name, version, reasons, ..Description::default() },
            config: "{}".into(),
            seed: [0xab; 32],
            verdict: reply.as_ref().err().copied().unwrap_or(graded),
            exchange: Exchange {
                reply,
                duration_us: 1_200,
                address: Some(([192, 0, 2, 1], 80).into()),
                redirects: Vec::new(),
                expiry: None,
            },
        }
    }

    #[test]
    fn a_failure_shows_its_reason_and_the_request() {
        let reply = Reply { status: 404, body: "no\n".into(), ..Reply::default() };
        let report = report("http://a.example/lastsync", Ok(reply), CheckOutcome::Failed);
        let expected = "failed: answered 404 (1.2 ms)\nrequest  GET http://a.example:80/lastsync/\naddress  192.0.2.1:80\n\
                        reply    status 404, 3 bytes: no\\n\nvalue    404\ncheck    mine 1.0\nconfig   {}\nseed     abab";
        assert!(report.text().starts_with(expected), "{}", report.text());

        let json = report.json();
        assert_eq!(
            (&json["outcome"], &json["value"], &json["reply"]["bytes"]),
            (&json!("failed"), &json!(404), &json!(3))
        );
    }

    #[test]
    fn the_trouble_of_this_machine_names_no_super() {
        for reason in [HostReason::Unresolved, HostReason::NoRoute, HostReason::NoAuthorities, HostReason::Busy] {
            let text = report("http://a.example", Err(reason.into()), CheckOutcome::Unknown).text();
            assert!(text.starts_with("unknown: the checking machine") && !text.contains("approved"), "{text}");
        }
    }

    #[test]
    fn a_pass_on_a_port_that_supers_refuse_has_a_hint() {
        let hint = |url| report(url, Ok(Reply::default()), CheckOutcome::Passed).hint();
        assert_eq!(hint("http://a.example:8080"), None);
        assert!(hint("http://a.example:81").unwrap().contains("checks.allow_ports"));
    }

    #[test]
    fn the_hint_names_the_config_key_that_the_reason_leaves_out() {
        let mut parked = report("http://a.example", Ok(Reply::default()), CheckOutcome::Failed);
        parked.description.reasons = vec!["serves a web page instead of a time".into()];
        assert!(parked.hint().unwrap().contains("`time_after`"));
        let mut moved = Reply { status: 302, headers: vec![("location".into(), "//b".into())], ..Reply::default() };
        moved.mark_not_followed(NotFollowed::OtherHost);
        assert!(report("http://a.example", Ok(moved), CheckOutcome::Failed).hint().unwrap().contains("any-host"));
        let misnamed = report("https://a.example", Err(HostReason::CertificateName.into()), CheckOutcome::Failed);
        assert!(misnamed.hint().unwrap().contains("`service.name`"));
    }

    #[test]
    fn a_body_cannot_control_the_terminal() {
        assert_eq!(body_text(b"\x1b[2J", false), "4 bytes in hex: 1b5b324a");
        assert_eq!(body_text(b"a\xff", true), "the first 2 bytes in hex: 61ff");
        assert_eq!(body_text("€".repeat(30).as_bytes(), false), format!("90 bytes: {}…", "€".repeat(21)));
    }
}
