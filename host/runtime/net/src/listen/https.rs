//! Begins TLS on a connection to the REST address.

use std::net::IpAddr;

use axum::Router;
use futures_util::future::join;
use http::StatusCode;
use http::header::CONNECTION;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use super::activity::Activity;
use super::certificate::ServedCertificate;
use super::http::serve_http_connection;
use super::http_gate::HttpGate;

/// The first byte of a TLS handshake. No HTTP request starts with it.
const HANDSHAKE: u8 = 0x16;
const USE_HTTPS: &str = "This port expects HTTPS: write https:// instead of http://\n";

/// Completes the handshake; `None` if it fails. A request without TLS is answered with a hint.
pub(super) async fn handshake(
    socket: TcpStream,
    certificate: &ServedCertificate,
    gate: &HttpGate,
    from: IpAddr,
    activity: &Activity,
    stop: &CancellationToken,
) -> Option<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
    let limits = &gate.limits_for(from);
    let mut first = [0];
    stop.run_until_cancelled(socket.peek(&mut first)).await?.ok()?;
    if first != [HANDSHAKE] {
        let hint = Router::new().fallback(async || (StatusCode::BAD_REQUEST, [(CONNECTION, "close")], USE_HTTPS));
        Box::pin(serve_http_connection(socket, hint, limits, stop.clone())).await;
        return None;
    }

    // The turn covers only the answer to the client's first message, so a client that stalls occupies none.
    let turn = stop.run_until_cancelled(gate.wait_for_handshake(from)).await??;
    let ending_turn = async move {
        tokio::task::yield_now().await;
        drop(turn);
    };

    let accepting = certificate.acceptor().accept(activity.clone().meter(socket));
    let (accepted, ()) = stop.run_until_cancelled(join(accepting, ending_turn)).await?;
    activity.expect_request_within(limits.first_request_timeout);
    accepted.inspect_err(|error| tracing::debug!(%error, "a TLS handshake of a REST client failed")).ok()
}
