//! The demo's user: submits one signed record per round, to a different follower each time.

use api::header::{Header, random_nonce};
use kernel::base::envelope::RECORD_TYPE;
use kernel::model::records::{OrderResult, Record};
use net::cluster_time::system_time_ms as now_ms;
use net::keys::NodeKey;

use super::cluster::Cluster;
use crate::failure::Failure;

/// How long a submitted record may wait until it is ordered.
const EXPIRES_MS: u64 = 60_000;

/// A user with a key, who submits numbered records.
pub struct User {
    key: NodeKey,
    number: usize,
}

impl User {
    /// Creates a user with a new key.
    pub fn new() -> Result<Self, Failure> {
        Ok(Self { key: NodeKey::generate().map_err(anyhow::Error::new)?, number: 0 })
    }

    /// Submits the next record without waiting for the result. The screen shows the record when it is sealed.
    pub fn submit_record(&mut self, cluster: &Cluster) {
        self.number += 1;
        let Some((name, part)) = cluster.record_target(self.number) else { return };
        let Some(cluster_id) = part.cluster.borrow().clone() else { return };

        let body = format!("{{\"reading\":{},\"received_by\":\"{name}\"}}", self.number);
        let Ok(nonce) = random_nonce() else { return };
        let header = Header { cluster: cluster_id.to_string(), nonce, expires_ms: now_ms() + EXPIRES_MS };
        let payload = header.payload(body.as_bytes());
        let signature = Some(self.key.sign(RECORD_TYPE, &payload));
        let record = Record::new(self.key.id(), payload, signature);

        tokio::spawn(async move {
            match part.ingress.submit(record).await {
                Ok(OrderResult::At { sequence, .. }) => tracing::debug!(sequence, "user's record ordered"),
                Ok(OrderResult::Refused(reject)) => tracing::warn!(?reject, "user's record refused"),
                // The node was just killed, or the group has no leader. The next round submits another record.
                Err(why) => tracing::debug!(%why, "user's record not accepted"),
            }
        });
    }
}
