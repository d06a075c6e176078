//! Reads signed requests. The kernel verifies them and builds their commands, as every replica does again later.

use api::envelope::Envelope;
use api::payload::PayloadKind;
use api::problem::{Code, Problem};
use axum::extract::Request;
use kernel::model::access::{Proof, ProofError};
use kernel::{ClusterId, Command, Digest, State};
use rest::idempotency::IdempotencyKey;
use rest::input::BODY_BYTES;
use rest::parameters::envelope_body;
use rest::repeats::{Exclusive, RepeatMark};

use crate::App;

/// Verifies the envelope in a request, and returns the command in its payload. Fails unless all supers support it.
pub async fn read_command(app: &App, request: Request, kind: PayloadKind) -> Result<Command, Problem> {
    let key = IdempotencyKey::read(request.headers())?.map(|key| key.digest());
    let envelope: Envelope = envelope_body(request, BODY_BYTES, Code::BadEnvelope).await?;

    let payload_type = kind.payload_type;
    let now_ms = app.part.group.now_ms();
    let (_, command) =
        verify(app, &envelope, kind, |proof, cluster| proof.command(payload_type, cluster, now_ms, key)).await?;
    app.require(command.feature()).await?;
    Ok(command)
}

/// A signed request with a sequence number: a claim, a transfer or an owner's request.
///
/// While this value exists, this super handles no other request with the same signer and sequence.
pub struct Sequenced {
    pub command: Command,
    pub repeat: RepeatMark,
    has_idempotency_key: bool,
    _exclusive: Exclusive,
}

impl Sequenced {
    pub async fn read(app: &App, request: Request, kind: PayloadKind) -> Result<Self, Problem> {
        let repeat = RepeatMark::of(request.extensions());
        let has_idempotency_key = IdempotencyKey::read(request.headers())?.is_some();
        let command = read_command(app, request, kind).await?;
        let (node, sequence) = match &command {
            Command::Claim(claim) => (claim.node, claim.sequence),
            Command::Transfer(transfer) => (transfer.from, transfer.sequence),
            Command::Owner(request) => (request.node, request.sequence),
            other => return Err(unexpected_command(other)),
        };

        let identity = Digest::of(&[node.0.as_slice(), &sequence.to_be_bytes()].concat());
        let exclusive = app.caches.in_flight.enter(identity).await;
        Ok(Self { command, repeat, has_idempotency_key, _exclusive: exclusive })
    }

    /// Checks that the kernel's answer belongs to this request, and marks the response if the request is a repeat.
    ///
    /// Another request with the same content may have used the sequence, even at the same time through another super.
    /// Only the idempotency key tells the two apart.
    pub async fn confirm(&self, app: &App, is_repeat: bool) -> Result<(), Problem> {
        if self.has_idempotency_key {
            let command = self.command.clone();
            app.read_changed(move |state| state.check_own_sequence(&command)).await?.map_err(|rejection| {
                let problem = Problem::from(rejection);
                let detail =
                    format!("a request without this Idempotency-Key has used the sequence; {}", problem.detail);
                Problem { detail, ..problem }
            })?;
        }

        if is_repeat {
            self.repeat.set();
        }
        Ok(())
    }
}

/// Returns the proof in an envelope, and its content. `read` is the kernel's function that verifies and decodes it.
///
/// Never propose a proof that was not verified here: the replicas would report this super as a forger.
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

/// The ID of this cluster. The local state answers if it can, so that an invalid request costs the leader nothing.
async fn own_cluster(app: &App) -> Result<ClusterId, Problem> {
    let cluster = |state: &State| state.is_created().then(|| state.group.cluster.clone());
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
