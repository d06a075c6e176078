//! Begins TLS on a connection to the REST address.

use std::net::IpAddr;

use axum::Router;
use futures_util::future::join;
use http::StatusCode;
use http::header::CONNECTION;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::certificate::ServedCertificate;
use super::http::{WriteTimeout, serve_http_connection};
use super::http_gate::HttpGate;

/// The first byte of a TLS handshake. No HTTP request starts with it.
const HANDSHAKE: u8 = 0x16;
const USE_HTTPS: &str = "This port expects HTTPS: write https:// instead of http://\n";

/// TLS flushes by writing to the socket, so the timeout must be below it.
pub(super) type Encrypted = TlsStream<WriteTimeout<TcpStream>>;

/// Completes the handshake; `None` if it fails or takes too long. A request without TLS is answered with a hint.
pub(super) async fn handshake(
    socket: TcpStream,
    certificate: &ServedCertificate,
    gate: &HttpGate,
    from: IpAddr,
    stop: &CancellationToken,
) -> Option<Encrypted> {
    let limits = &gate.limits_for(from);
    let mut first = [0];
    stop.run_until_cancelled(timeout(limits.first_bytes_timeout, socket.peek(&mut first))).await?.ok()?.ok()?;
    if first != [HANDSHAKE] {
        let hint = Router::new().fallback(async || (StatusCode::BAD_REQUEST, [(CONNECTION, "close")], USE_HTTPS));
        Box::pin(serve_http_connection(socket, None, hint, limits, stop.clone())).await;
        return None;
    }

    // The turn covers only the answer to the client's first message, so a client that stalls occupies none.
    let turn = stop.run_until_cancelled(gate.wait_for_handshake(from)).await??;
    let ending_turn = async move {
        tokio::task::yield_now().await;
        drop(turn);
    };

    let accepting = certificate.acceptor().accept(WriteTimeout::new(limits.write_timeout, socket));
    let (accepted, ()) =
        stop.run_until_cancelled(join(timeout(limits.handshake_timeout, accepting), ending_turn)).await?;
    let accepted = accepted.ok()?;
    accepted.inspect_err(|error| tracing::debug!(%error, "a TLS handshake of a REST client failed")).ok()
}
