//! Parses the JSON of signed payloads, and checks the header of a record.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::ProofError;
use crate::ClusterId;
use crate::base::text::decode;
use crate::model::records::Record;

#[derive(Deserialize)]
struct RecordHeader {
    cluster: String,
    expires_ms: u64,
}

pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ProofError> {
    let text = decode(bytes).map_err(|error| ProofError::Payload(error.to_string()))?;
    // serde would also read a list as the fields in their order.
    if !text.trim_start().starts_with('{') {
        return Err(ProofError::Payload("expected a JSON object".into()));
    }
    serde_json::from_str(&text).map_err(|error| ProofError::Payload(error.to_string()))
}

impl Record {
    /// Whether its header names this cluster and this expiry.
    pub(crate) fn has_header(&self, cluster: &ClusterId, expires_ms: u64) -> bool {
        let header = self.header().and_then(|line| parse::<RecordHeader>(line).ok());
        header.is_some_and(|header| header.expires_ms == expires_ms && header.cluster == cluster.to_string())
    }
}
