//! An owner's requests about several nodes. Each node has its own signed request, which the cluster can refuse alone.

use api::payload::Payload;
use kernel::NodeId;
use serde_json::{Value, json};

use crate::access::signed::Signer;
use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::owner::{Owner, RequestOptions, Validity};
use crate::text::{Columns, field, note};

/// What the requests of one command have in common.
pub(super) struct Requests<'a> {
    pub options: &'a RequestOptions,
    pub api: ApiClient,
    pub signer: Signer,
}

/// How a command reports the answers.
pub(super) struct Results {
    pub heading: &'static str,
    pub cell: fn(&Value) -> Result<String, Failure>,
    /// The advice if only some requests have failed.
    pub hint: &'static str,
}

impl<'a> Requests<'a> {
    /// Reads the details of a node, and checks that the key may sign for it.
    pub(super) async fn connect(&self, node: NodeId) -> Result<Owner<'a>, Failure> {
        let owner = self.options.connect(self.api.clone(), self.signer.clone(), node).await?;
        owner.require_owner()?;
        Ok(owner)
    }

    /// Sends a request for each node, or writes all to the file of `--sign-only`. It continues after a refusal, so that
    /// one node does not keep the change from the others.
    pub(super) async fn send<P: Payload>(
        &self,
        nodes: &[NodeId],
        payload: impl Fn(Validity) -> P,
        results: Results,
    ) -> Result<(), Failure> {
        if self.options.sign.is_sign_only() {
            return self.write(nodes, payload).await;
        }

        if nodes.len() > 1 {
            note(&format!("sending {} requests; an interruption leaves the later nodes unchanged", nodes.len()));
        }

        let mut columns = Columns::new(&["name", "key", results.heading]);
        let mut answers = Vec::new();
        let mut failed = 0;

        for node in nodes {
            let (name, answer) = match self.connect(*node).await {
                Ok(owner) => {
                    let name = owner.detail.as_ref().and_then(|detail| detail.node.name.clone());
                    (name, owner.send(None, &payload).await)
                }
                Err(failure) => (None, Err(failure)),
            };
            let (cell, answer) = match answer.map(Option::unwrap_or_default) {
                Ok(answer) => ((results.cell)(&answer)?, json!({ "node": node.to_string(), "answer": answer })),
                Err(failure) => {
                    failed += 1;
                    let error = json!({ "node": node.to_string(), "error": failure.to_json() });
                    (format!("failed: {}", failure.message), error)
                }
            };
            columns.row([field(&name), node.short(), cell]);
            answers.push(answer);
        }

        self.options.source.output.print(&json!({ "results": answers }), |_| columns.text("no nodes"))?;
        let message = format!("the request failed for {failed} of {} nodes", nodes.len());
        match failed {
            0 => Ok(()),
            _ if failed == nodes.len() => Err(Failure::new(message, "the output has the reason for each node")),
            _ => Err(Failure::new(message, results.hint)),
        }
    }

    async fn write<P: Payload>(&self, nodes: &[NodeId], payload: impl Fn(Validity) -> P) -> Result<(), Failure> {
        let mut requests = Vec::new();
        for node in nodes {
            requests.push(self.connect(*node).await?.prepare(&payload)?);
        }
        self.options.sign.write(&requests, self.options.source.output).map(drop)
    }
}
