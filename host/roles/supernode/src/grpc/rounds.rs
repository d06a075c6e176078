//! The gRPC service for other supers' bulletins and messages about rounds. The latter go to the round loop's mailbox. Only
//! supers can call it, because the server does not route other nodes' requests to it.

use kernel::NodeId;
use raft::Caller;
use tokio::sync::{mpsc, oneshot};
use tonic::{Request, Response, Status};
use wire::pb::super_server::Super;
use wire::{pb, rounds};

use crate::bulletins::Bulletins;
use crate::mailbox::RoundMessage;

/// The gRPC service.
pub type RoundsServer = pb::super_server::SuperServer<RoundsService>;

/// Creates the service.
pub fn server(mailbox: mpsc::Sender<RoundMessage>, bulletins: Bulletins) -> RoundsServer {
    RoundsServer::new(RoundsService { mailbox, bulletins })
        .max_decoding_message_size(rounds::MESSAGE_BYTES)
        .max_encoding_message_size(rounds::MESSAGE_BYTES)
}

/// The service for messages about rounds.
#[derive(Clone, Debug)]
pub struct RoundsService {
    mailbox: mpsc::Sender<RoundMessage>,
    bulletins: Bulletins,
}

impl RoundsService {
    async fn send(&self, message: RoundMessage) -> Result<(), Status> {
        self.mailbox.send(message).await.map_err(|_| Status::unavailable("this super is stopping"))
    }
}

fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let caller = request.extensions().get::<Caller>().copied();
    caller.map(|caller| caller.0).ok_or_else(|| Status::internal("the caller's key is unknown"))
}

wire::service! {
    impl Super => RoundsService {
        fn open(pb::OpenRequest) -> pb::OpenAnswer;
        fn report(pb::ReportRequest) -> pb::ReportAnswer;
        fn share(pb::Bulletins) -> pb::Bulletins;
    }
}

impl RoundsService {
    async fn open(&self, request: Request<pb::OpenRequest>) -> Result<Response<pb::OpenAnswer>, Status> {
        let from = caller(&request)?;
        let open = rounds::read_open_round(request.get_ref());
        self.send(RoundMessage::Open { from, open }).await?;
        Ok(Response::new(pb::OpenAnswer {}))
    }

    async fn report(&self, request: Request<pb::ReportRequest>) -> Result<Response<pb::ReportAnswer>, Status> {
        let from = caller(&request)?;
        let signed = rounds::read_partial_report(request.into_inner());
        let signed = signed.map_err(|error| Status::invalid_argument(error.to_string()))?;
        if signed.signer != from {
            return Err(Status::permission_denied(format!("{from} sent a report that {} signed", signed.signer)));
        }

        let (accepted, answer) = oneshot::channel();
        self.send(RoundMessage::Report { signed: Box::new(signed), accepted }).await?;
        let taken = answer.await.map_err(|_| Status::unavailable("this super is stopping"))?;
        Ok(Response::new(pb::ReportAnswer { taken }))
    }

    async fn share(&self, request: Request<pb::Bulletins>) -> Result<Response<pb::Bulletins>, Status> {
        let answer = self.bulletins.write();
        self.bulletins.receive(request.into_inner()).map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(Response::new(answer))
    }
}
