//! Posts a message to a webhook.

use std::time::Duration;

use bytes::Bytes;
use config::WebhookUrl;
use http::header::{CONTENT_TYPE, HOST, RETRY_AFTER, USER_AGENT};
use http::{Request, Response};
use http_body_util::Full;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use net::connect::{CONNECT_TIMEOUT, LocalEndpoint, connect};
use notify::delivery::{DeliveryError, FailureKind, Message, TEXT_BYTES};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;

use crate::client::tls::Tls;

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

    pub(super) fn request(&self, message: &Message) -> http::Result<Request<Full<Bytes>>> {
        let url = self.url.expose();
        let body = if url.host() == Some(TEXT_ONLY_HOST) {
            json!({ "text": message.text(TEXT_BYTES) }).to_string()
        } else {
            message.to_json()
        };

        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        Request::post(format!("{}{query}", url.path()))
            .header(HOST, url.authority().map_or("", |authority| authority.as_str()))
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, concat!("pingward/", env!("CARGO_PKG_VERSION")))
            .body(body.into())
    }

    pub(super) async fn post(&self, message: &Message) -> Result<(), DeliveryError> {
        let request = self.request(message);
        let request = request.map_err(|error| FailureKind::Refused.error(error.to_string()))?;

        let url = self.url.expose();
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_tls = url.scheme_str() == Some("https");
        let port = url.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let stream = connect(host, port, LocalEndpoint::ANY, CONNECT_TIMEOUT).await;
        let stream = stream.map_err(|error| FailureKind::Unreachable.error(format!("cannot connect: {error}")))?;

        let response = if is_tls {
            let stream = self.tls.connect(host, stream).await.map_err(|failure| {
                let hint = failure.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
                FailureKind::Unreachable.error(failure.message + &hint)
            })?;
            exchange(stream, request).await
        } else {
            exchange(stream, request).await
        };
        check_status(&response.map_err(|error| FailureKind::Unexplained.error(format!("no HTTP answer: {error}")))?)
    }
}

/// Returns only the head of the answer. Its body is not read, because error pages often repeat the secret path.
async fn exchange<S>(stream: S, request: Request<Full<Bytes>>) -> hyper::Result<Response<()>>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // Dropping the set closes the connection, also after a timeout.
    let mut task = JoinSet::new();
    task.spawn(connection);
    Ok(sender.send_request(request).await?.map(drop))
}

pub(super) fn check_status(response: &Response<()>) -> Result<(), DeliveryError> {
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
