//! Reads signed requests. The kernel verifies them and builds their commands, as every replica does again later.

use api::envelope::Envelope;
use api::payload::PayloadKind;
use api::problem::{Code, Problem};
use axum::extract::Request;
use kernel::signed::{Proof, ProofError};
use kernel::{ClusterId, Command, State};
use rest::idempotency::IdempotencyKey;
use rest::input::{BODY_BYTES, body, parse_object};

use crate::App;

/// Verifies the envelope in a request, and returns the command that its payload asks for, if all supers know it.
pub async fn read_command(app: &App, request: Request, kind: PayloadKind) -> Result<Command, Problem> {
    let key = IdempotencyKey::read(request.headers())?.map(|key| key.digest());
    let body = body(request, BODY_BYTES).await?;
    let envelope: Envelope = parse_object(&body).map_err(|detail| Problem::new(Code::BadEnvelope, detail))?;

    let payload_type = kind.payload_type;
    let now_ms = app.part.group.now_ms();
    let (_, command) =
        verify(app, &envelope, kind, |proof, cluster| proof.command(payload_type, cluster, now_ms, key)).await?;
    app.require(command.feature()).await?;
    Ok(command)
}

/// Returns the proof in an envelope, with what the kernel's function `read` finds in it.
///
/// No other proof may be proposed: the replicas would report this super as a forger.
pub async fn verify<T>(
    app: &App,
    envelope: &Envelope,
    kind: PayloadKind,
    read: impl FnOnce(&Proof, &ClusterId) -> Result<T, ProofError>,
) -> Result<(Proof, T), Problem> {
    let proof = envelope.to_proof(kind.payload_type, kind.signatures.clone())?;
    let cluster = own_cluster(app).await?;
    let content = read(&proof, &cluster).map_err(|error| Problem::of_proof(error, &kind, &proof, &cluster))?;
    Ok((proof, content))
}

/// An invalid request must not cost the leader anything, so the local state answers if it can.
async fn own_cluster(app: &App) -> Result<ClusterId, Problem> {
    let cluster = |state: &State| state.is_created().then(|| state.meta.cluster.clone());
    match app.peek(cluster).await? {
        Some(cluster) => Ok(cluster),
        None => {
            let read = app.read(app.await_linearizable().await?, cluster).await?;
            read.body.ok_or_else(|| Problem::of(Code::ClusterNotCreated))
        }
    }
}

/// Logs a command that does not belong to the type of its payload, and returns an internal error.
pub fn unexpected_command(command: &Command) -> Problem {
    tracing::error!(kind = command.kind(), "unexpected command for a signed payload");
    Problem::of(Code::Internal)
}
