//! Begins TLS on a connection to the REST address.

use axum::Router;
use http::StatusCode;
use http::header::CONNECTION;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::certificate::ServedCertificate;
use super::http::{WriteTimeout, serve_http_connection};
use super::http_gate::HttpLimits;

/// The first byte of a TLS handshake. No HTTP request starts with it.
const HANDSHAKE: u8 = 0x16;
const USE_HTTPS: &str = "This port expects HTTPS: write https:// instead of http://\n";

/// TLS flushes by writing to the socket, so the timeout must be below it.
pub(super) type Encrypted = TlsStream<WriteTimeout<TcpStream>>;

/// Completes the handshake; `None` if it fails or takes too long. A request without TLS is answered with a hint.
pub(super) async fn handshake(
    socket: TcpStream,
    certificate: &ServedCertificate,
    limits: &HttpLimits,
    stop: &CancellationToken,
) -> Option<Encrypted> {
    let mut first = [0];
    stop.run_until_cancelled(timeout(limits.first_bytes_timeout, socket.peek(&mut first))).await?.ok()?.ok()?;
    if first != [HANDSHAKE] {
        let hint = Router::new().fallback(async || (StatusCode::BAD_REQUEST, [(CONNECTION, "close")], USE_HTTPS));
        Box::pin(serve_http_connection(socket, None, hint, limits, stop.clone())).await;
        return None;
    }

    let accepting = certificate.acceptor().accept(WriteTimeout::new(limits.write_timeout, socket));
    let accepted = stop.run_until_cancelled(timeout(limits.handshake_timeout, accepting)).await?.ok()?;
    accepted.inspect_err(|error| tracing::debug!(%error, "a TLS handshake of a REST client failed")).ok()
}
