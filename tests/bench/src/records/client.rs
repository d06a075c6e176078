//! A client that submits records to a follower's REST API, over a connection of its own.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use api::header::{Header, random_nonce};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode};
use kernel::base::envelope::RECORD_TYPE;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;

use super::TIMEOUT;
use crate::api_clients::connect;

const VALIDITY_MS: u64 = 600_000;

/// Who signs the records.
#[derive(Clone, Copy)]
pub(super) enum Authors {
    /// The follower that accepts them.
    Own,
    /// Each client.
    Signed,
}

impl Authors {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Own => "own",
            Self::Signed => "signed",
        }
    }
}

/// What a client must know of a follower.
pub(super) struct FollowerApi {
    pub(super) address: SocketAddr,
    pub(super) token: String,
    /// `id#genesis`.
    pub(super) cluster: String,
}

pub(super) struct Client {
    follower: FollowerApi,
    connection: SendRequest<Full<Bytes>>,
    key: NodeKey,
}

impl Client {
    pub(super) async fn connect(follower: FollowerApi) -> Result<Self> {
        let connection = connect(follower.address).await?;
        Ok(Self { follower, connection, key: NodeKey::generate()? })
    }

    /// Submits a record, and waits for its certificate.
    pub(super) async fn submit(&mut self, authors: Authors, body: Vec<u8>) -> Result<()> {
        let request = self.request(authors, body)?;
        self.connection.ready().await?;
        let response = tokio::time::timeout(TIMEOUT, self.connection.send_request(request)).await;
        let response = response.context("a follower did not answer in time")??;

        let status = response.status();
        let answer = response.into_body().collect().await?.to_bytes();
        ensure!(status == StatusCode::CREATED, "no seal, but {status}: {}", String::from_utf8_lossy(&answer));
        Ok(())
    }

    fn request(&self, authors: Authors, body: Vec<u8>) -> Result<Request<Full<Bytes>>> {
        let FollowerApi { address, token, cluster } = &self.follower;
        let request = Request::post("/v1/records?wait=sealed").header(HOST, address.to_string());

        let request = match authors {
            Authors::Own => request
                .header(AUTHORIZATION, format!("Bearer {token}"))
                .header(CONTENT_TYPE, "application/octet-stream")
                .body(body)?,
            Authors::Signed => {
                let expires_ms = system_time_ms() + VALIDITY_MS;
                let header = Header { cluster: cluster.clone(), nonce: random_nonce()?, expires_ms };
                let envelope = self.key.envelope(RECORD_TYPE, &header.payload(&body));
                request.header(CONTENT_TYPE, "application/json").body(serde_json::to_vec(&envelope)?)?
            }
        };
        Ok(request.map(|bytes| Full::new(Bytes::from(bytes))))
    }
}
