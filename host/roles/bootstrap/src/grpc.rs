//! The gRPC service of a bootstrap node: it serves the directory, and nothing else.

use api::directory::same_cluster_id;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::watch;
use tonic::{Request, Response, Status};
use wire::pb;

/// The gRPC service that serves the directory.
pub type DirectoryServer = pb::intake_server::IntakeServer<DirectoryService>;

/// Serves the directory, and nothing else.
#[derive(Clone)]
pub struct DirectoryService {
    cluster_id: String,
    envelope: watch::Receiver<Vec<u8>>,
    requests: Counter,
}

/// Creates the service. `envelope` contains the newest signed directory, or is empty if this node has none yet.
/// `requests` counts the requests for it.
pub fn server(cluster_id: String, envelope: watch::Receiver<Vec<u8>>, requests: Counter) -> DirectoryServer {
    DirectoryServer::new(DirectoryService { cluster_id, envelope, requests })
        .max_encoding_message_size(wire::records::MESSAGE_BYTES)
}

type EmptyStream<T> = tokio_stream::Empty<Result<T, Status>>;

#[tonic::async_trait]
impl pb::intake_server::Intake for DirectoryService {
    type ForwardStream = EmptyStream<pb::OrderedRecords>;
    type SignStream = EmptyStream<pb::ToValidator>;

    async fn directory(&self, request: Request<pb::DirectoryRequest>) -> Result<Response<pb::DirectoryAnswer>, Status> {
        self.requests.inc();
        if !same_cluster_id(&request.get_ref().cluster, &self.cluster_id) {
            return Err(Status::failed_precondition(format!(
                "this bootstrap node belongs to the cluster `{}`",
                self.cluster_id
            )));
        }

        let envelope = self.envelope.borrow().clone();
        if envelope.is_empty() {
            return Err(Status::unavailable("this bootstrap node has not received a directory yet"));
        }
        Ok(Response::new(pb::DirectoryAnswer { envelope }))
    }

    async fn forward(
        &self,
        _: Request<tonic::Streaming<pb::ForwardRecords>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        Err(Status::unimplemented("a bootstrap node accepts no records"))
    }

    async fn sign(
        &self,
        _: Request<tonic::Streaming<pb::FromValidator>>,
    ) -> Result<Response<Self::SignStream>, Status> {
        Err(Status::unimplemented("a bootstrap node has no validators"))
    }

    async fn readers(&self, _: Request<pb::ReadersRequest>) -> Result<Response<pb::ReadersAnswer>, Status> {
        Err(Status::unimplemented("a bootstrap node knows no members"))
    }
}
