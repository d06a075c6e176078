//! A validator or a follower as a separate process, which stores all records.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use test_cluster::kit::{Process, Site};

use crate::process::{SuperProcess, call, retry, run_node};

/// The process is killed when this is dropped.
pub(crate) struct StoringNode {
    pub(crate) site: Site,
    pub(crate) rest: SocketAddr,
    pub(crate) process: Process,
}

impl StoringNode {
    /// Starts a validator, and adds it to the cluster.
    pub(crate) fn validator(
        binary: Option<&Path>,
        folder: &Path,
        number: usize,
        supers: &[SuperProcess],
    ) -> Result<Self> {
        let validator = Self::start(binary, folder, "validator", number, supers)?;
        let status = validator.json("/v1/status")?;

        let first = supers.first().context("no super")?;
        let body = json!({ "node": status.get("node"), "address": validator.site.grpc }).to_string();
        retry("a validator to be added", || first.send("/v1/validators", &body))?;
        Ok(validator)
    }

    pub(crate) fn follower(
        binary: Option<&Path>,
        folder: &Path,
        number: usize,
        supers: &[SuperProcess],
    ) -> Result<Self> {
        Self::start(binary, folder, "follower", number, supers)
    }

    fn start(binary: Option<&Path>, folder: &Path, role: &str, number: usize, supers: &[SuperProcess]) -> Result<Self> {
        let site = Site::new(folder, &format!("{role}-{number}"));
        let addresses: Vec<String> = supers.iter().map(|node| node.grpc.to_string()).collect();
        site.configure(role, &addresses);
        site.name_cluster(SuperProcess::CLUSTER);
        site.add_config("[records]\nkeep_bytes = 0\n");

        let rest = site.rest_address();
        let mut process = run_node(binary, &site.folder)?;
        process.wait_until("a node to start", || call(rest, "GET", "/v1/status", &[], "").is_ok())?;
        Ok(Self { site, rest, process })
    }

    pub(crate) fn json(&self, route: &str) -> Result<Value> {
        Ok(call(self.rest, "GET", route, &[], "")?.json)
    }

    pub(crate) fn token(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.site.folder.join("data/admin.token"))?.trim().to_owned())
    }

    /// Submits a record that this node signs, and waits for its certificate.
    pub(crate) fn seal_record(&self) -> Result<()> {
        let bearer = format!("Bearer {}", self.token()?);
        let headers = [("authorization", bearer.as_str()), ("content-type", "application/octet-stream")];
        call(self.rest, "POST", "/v1/records?wait=sealed", &headers, "a record").map(drop)
    }
}
