//! Posts a message to a webhook.

use std::time::Duration;

use config::WebhookUrl;
use http::header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use http::{HeaderValue, Method};
use notify::delivery::{DeliveryError, FailureKind, Message, TEXT_BYTES};
use reqwest::{Request, Response, Url};
use serde_json::json;

use crate::client::tls::Tls;
use crate::client::transport::{SendError, Transport};

/// Google Chat refuses a body with fields that it does not know.
const TEXT_ONLY_HOST: &str = "chat.googleapis.com";

/// An HTTP server that receives notifications.
pub struct Webhook {
    pub(super) url: WebhookUrl,
    tls: Tls,
}

impl Webhook {
    pub(super) fn new(url: WebhookUrl) -> Self {
        Self { url, tls: Tls::default() }
    }

    pub(super) fn request(&self, message: &Message) -> Result<Request, DeliveryError> {
        let url = Url::parse(&self.url.expose().to_string())
            .map_err(|error| FailureKind::Refused.error(format!("the URL is invalid: {error}")))?;
        let body = if url.host_str() == Some(TEXT_ONLY_HOST) {
            json!({ "text": message.text(TEXT_BYTES) }).to_string()
        } else {
            message.to_json()
        };

        let mut request = Request::new(Method::POST, url);
        let headers = request.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(USER_AGENT, HeaderValue::from_static(concat!("pingward/", env!("CARGO_PKG_VERSION"))));
        *request.body_mut() = Some(body.into());
        Ok(request)
    }

    /// The body of the answer is not read, because error pages often repeat the secret path.
    pub(super) async fn post(&self, message: &Message) -> Result<(), DeliveryError> {
        let request = self.request(message)?;
        let transport = Transport::for_url(request.url(), &self.tls).await.map_err(explain)?;
        check_status(&transport.send(request).await.map_err(explain)?)
    }
}

fn explain(error: SendError) -> DeliveryError {
    match error {
        SendError::Unreachable(error) => FailureKind::Unreachable.error(format!("cannot connect: {error}")),
        SendError::NotSecured(failure) => {
            let hint = failure.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
            FailureKind::Unreachable.error(failure.message + &hint)
        }
        SendError::Lost(why) | SendError::NotHttp(why) => {
            FailureKind::Unexplained.error(format!("no HTTP answer: {why}"))
        }
    }
}

pub(super) fn check_status(response: &Response) -> Result<(), DeliveryError> {
    let (kind, hint) = match response.status().as_u16() {
        200..300 => return Ok(()),
        300..400 => (FailureKind::Refused, "; redirects are not followed, so use the final URL"),
        408 | 429 | 503 => (FailureKind::Temporary, ""),
        500.. => (FailureKind::Unexplained, ""),
        _ => (FailureKind::Refused, "; check the URL, or use a command if the server needs another format"),
    };

    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    let retry_after = Duration::from_secs(seconds.unwrap_or(0));
    Err(DeliveryError { kind, message: format!("the server answered {}{hint}", response.status()), retry_after })
}
