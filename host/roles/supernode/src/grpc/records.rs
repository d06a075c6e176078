//! The gRPC service of a super for records: it accepts new records, serves the streams of validators, and sends the
//! directory. TLS proves the key of every caller.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use api::directory::same_cluster;
use kernel::NodeId;
use net::announce::AnnouncedNodes;
use net::grpc::Peer;
use net::keys::NodeKey;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use wire::pb;
use wire::pb::intake_server::Intake as Service;
use wire::records::{self, FromValidator, ToValidator};
use wire::rejection::{RecordRejection, RejectionCode};

use crate::group::Group;
use crate::records::hub::Hub;
use crate::records::ordering::RecordOrderer;

/// Maximum number of answers that wait to be sent to a node. While the queue is full, the super reads no more records
/// from that node.
const QUEUED_ANSWERS: usize = 8;
/// Timeout for a validator's hello.
const HELLO_WITHIN: Duration = Duration::from_secs(5);
/// Maximum number of messages that wait for a validator, in addition to those that wait in the hub.
const OUTBOUND_CAPACITY: usize = 4;
/// A validator that reads nothing for this time is disconnected.
const SEND_TIMEOUT: Duration = Duration::from_secs(20);

/// The gRPC service.
pub type IntakeServer = pb::intake_server::IntakeServer<RecordsService>;

#[derive(Clone)]
pub struct RecordsService {
    record_orderer: RecordOrderer,
    hub: Hub,
    group: Group,
    key: Arc<NodeKey>,
    announced: AnnouncedNodes,
}

/// Creates the service. It stores the announcements of other nodes in `announced`.
pub fn server(
    record_orderer: RecordOrderer,
    hub: Hub,
    group: Group,
    key: Arc<NodeKey>,
    announced: AnnouncedNodes,
) -> IntakeServer {
    IntakeServer::new(RecordsService { record_orderer, hub, group, key, announced })
        .max_decoding_message_size(records::MESSAGE_BYTES)
        .max_encoding_message_size(records::MESSAGE_BYTES)
}

fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let peer = request.extensions().get::<Peer>();
    peer.map(Peer::node).ok_or_else(|| Status::internal("the caller's key is unknown"))
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

wire::service! {
    impl Service => RecordsService {
        type ForwardStream = ResponseStream<pb::OrderedRecords>;
        type SignStream = ResponseStream<pb::ToValidator>;
        fn directory(pb::DirectoryRequest) -> pb::DirectoryAnswer;
        fn forward(Streaming<pb::ForwardRecords>) -> ResponseStream<pb::OrderedRecords>;
        fn sign(Streaming<pb::FromValidator>) -> ResponseStream<pb::ToValidator>;
        fn readers(pb::ReadersRequest) -> pb::ReadersAnswer;
    }
}

impl RecordsService {
    async fn directory(&self, request: Request<pb::DirectoryRequest>) -> Result<Response<pb::DirectoryAnswer>, Status> {
        let node = caller(&request)?;
        let now_ms = self.group.now_ms();
        let leader = self.group.leadership().borrow().leader;
        let (cluster, mut directory) =
            self.group.read(|state| (state.group.cluster.clone(), views::directory(state, now_ms)));
        directory.validators.cut_off =
            leader.is_none_or(|leader| leader == self.key.id() && self.group.problem().is_some());

        let named = &request.get_ref().cluster;
        // A node of another incarnation needs the directory to learn that the cluster was restored.
        if !same_cluster(named, &cluster) && self.group.read(|state| state.ancestors_for(named).is_empty()) {
            return Err(Status::failed_precondition(format!("this super belongs to {cluster}")));
        }

        if let Some(about) = request.into_inner().about {
            let about = records::read_node_info(about);
            self.announced.insert(node, about.map_err(|error| Status::invalid_argument(error.to_string()))?);
        }

        let envelope = self.key.sign_directory(&directory);
        let envelope = serde_json::to_vec(&envelope).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(pb::DirectoryAnswer { envelope }))
    }

    async fn readers(&self, request: Request<pb::ReadersRequest>) -> Result<Response<pb::ReadersAnswer>, Status> {
        let node = caller(&request)?;
        let pb::ReadersRequest { cluster, keys } = request.into_inner();
        if keys.len() > records::READERS {
            return Err(Status::invalid_argument(format!("a request has at most {} keys", records::READERS)));
        }

        let answer = self.group.read(|state| {
            if !state.is_created() || !same_cluster(&cluster, &state.group.cluster) {
                return None;
            }

            // Others must not learn who is a member.
            let may_ask = !state.is_closed() || state.records.validators.get(&node).is_some();
            let may_read = |key: &Vec<u8>| {
                may_ask && key.as_slice().try_into().is_ok_and(|key| state.may_read_records(&NodeId(key)))
            };
            Some(pb::ReadersAnswer { closed: state.is_closed(), may_read: keys.iter().map(may_read).collect() })
        });
        answer.map(Response::new).ok_or_else(|| Status::failed_precondition("this super belongs to another cluster"))
    }

    async fn forward(
        &self,
        request: Request<Streaming<pb::ForwardRecords>>,
    ) -> Result<Response<ResponseStream<pb::OrderedRecords>>, Status> {
        let node = caller(&request)?;
        let mut inbound = request.into_inner();

        // Calls are processed concurrently, and their answers are sent in the order of the calls.
        let (out, answers) = mpsc::channel::<tokio::task::JoinHandle<_>>(QUEUED_ANSWERS);
        let record_orderer = self.record_orderer.clone();
        tokio::spawn(async move {
            while let Ok(Some(message)) = inbound.message().await {
                let forwarded_records = match records::read_forwarded_records(&message, node) {
                    Ok(forwarded_records) => forwarded_records,
                    Err(error) => {
                        tracing::debug!(%node, %error, "cannot decode records");
                        let call = message.call;
                        let results = Err(RecordRejection::new(RejectionCode::Malformed, error.to_string()));
                        let answer = tokio::spawn(async move { records::ForwardedRecordsAnswer { call, results } });
                        if out.send(answer).await.is_err() {
                            return;
                        }
                        continue;
                    }
                };

                let record_orderer = record_orderer.clone();
                let answer = tokio::spawn(async move { record_orderer.submit(node, forwarded_records).await });
                if out.send(answer).await.is_err() {
                    return;
                }
            }
        });

        let stream = tokio_stream::StreamExt::then(ReceiverStream::new(answers), async |answer| match answer.await {
            Ok(answer) => Ok(records::write_forwarded_records_answer(&answer)),
            Err(_) => Err(Status::internal("ordering the records failed")),
        });
        Ok(Response::new(Box::pin(stream)))
    }

    async fn sign(
        &self,
        request: Request<Streaming<pb::FromValidator>>,
    ) -> Result<Response<ResponseStream<pb::ToValidator>>, Status> {
        let node = caller(&request)?;
        let mut inbound = request.into_inner();
        let (out, outbound) = mpsc::channel(OUTBOUND_CAPACITY);
        let hub = self.hub.clone();

        tokio::spawn(async move {
            let send = async |message: &ToValidator| {
                let sent = timeout(SEND_TIMEOUT, out.send(Ok(records::write_super_message(message)))).await;
                matches!(sent, Ok(Ok(())))
            };

            let hello = match timeout(HELLO_WITHIN, inbound.message()).await {
                Ok(Ok(Some(first))) => records::read_validator_message(first),
                Ok(Ok(None) | Err(_)) | Err(_) => return,
            };
            let Ok(FromValidator::Hello(hello)) = hello else {
                let why = "the first message of a stream must be a hello";
                send(&ToValidator::Refused(RecordRejection::new(RejectionCode::Malformed, why))).await;
                return;
            };

            let mut stream = match hub.attach(node, &hello).await {
                Ok((welcome, stream)) if send(&welcome).await => stream,
                Ok(_) => return,
                Err(why) => {
                    tracing::info!(%node, code = why.code.name(), detail = why.detail, "validator rejected");
                    send(&ToValidator::Refused(why)).await;
                    return;
                }
            };
            tracing::info!(%node, name = hello.name, "validator connected");

            loop {
                tokio::select! {
                    message = stream.out.recv() => match message {
                        Some(message) if send(&message).await => {}
                        Some(_) | None => break,
                    },
                    message = inbound.message() => match message {
                        Ok(Some(message)) => match records::read_validator_message(message) {
                            Ok(message) => {
                                let hub = hub.clone();
                                // Handle each message in its own task, because it may wait for the log while other
                                // batches are being sealed.
                                tokio::spawn(async move { hub.handle_message(node, message).await });
                            }
                            Err(error) => tracing::debug!(%node, %error, "cannot decode a message"),
                        },
                        Ok(None) => break,
                        Err(error) => {
                            tracing::debug!(%node, %error, "the stream of a validator failed");
                            break;
                        }
                    },
                }
            }
            tracing::info!(%node, "validator disconnected");
        });

        Ok(Response::new(Box::pin(ReceiverStream::new(outbound))))
    }
}
