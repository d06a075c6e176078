//! Services that are download mirrors. The real code of `check-http` chooses one of their files, and grades the reply.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use check_http::Http;
use kernel::Digest;
use kernel::model::checks::{CheckOutcome, Transport, Verdict, exchange};
use kernel::model::policies::{Description, Slot};
use kernel::testing::PolicyUpload;
use pingward_sdk::check::{Check as _, Reply, Seed, export};
use pingward_sdk::testing::Trial;

use crate::random::Draw as _;
use crate::services::ServiceFault;
use crate::world::World;

pub(crate) const CHECK_HTTP: &[u8] = b"check-http";
/// Number of files in the config of the check.
const FILES: usize = 8;
/// The share of requests that a mirror with [`ServiceFault::FailsRarely`] answers with an error, basis points.
const RARE_FAILURES_BP: u64 = 200;

static CHECK: LazyLock<Http> = LazyLock::new(|| Trial::new(&config()).expect("the config is valid").check);

/// The path of a file, which is also its content.
fn path_of(file: usize) -> String {
    format!("/pool/package-{file}.deb")
}

fn config() -> String {
    let hash = |path: &str| Digest::of(path.as_bytes()).to_string().replace("sha256:", "");
    let files: BTreeMap<String, String> = (0..FILES).map(|file| (path_of(file), hash(&path_of(file)))).collect();
    serde_json::json!({ "files": files }).to_string()
}

pub(crate) fn check_upload() -> PolicyUpload {
    let config = config();
    let export::types::Description { name, version, reasons, .. } =
        export::describe::<Http>(&config).expect("the config is valid");

    let description =
        Description { name, version, reasons, transport: Some(Transport::Http), ..Description::default() };
    PolicyUpload { config, ..PolicyUpload::new(Slot::Check, CHECK_HTTP, description) }
}

impl World {
    pub(crate) fn delete_files(&mut self) {
        self.services.deleted_files = self.random.one_of(&[1, FILES / 2, FILES]);
        self.log_event(|world| format!("the origin deletes {} files", world.services.deleted_files));
    }

    /// The verdict on the reply of a mirror that accepts connections.
    pub(crate) fn check_mirror(&mut self, member: usize, seed: exchange::Seed) -> Verdict {
        let seed = Seed(seed);
        let path = CHECK.prepare(&seed, self.true_ms()).path;
        let is_deleted = (FILES - self.services.deleted_files..FILES).any(|file| path == path_of(file));

        let status = match self.services.fault_of(member).map(|(_, fault)| fault) {
            _ if self.services.origin > 0 => 502,
            Some(ServiceFault::RepliesWrongly) => 500,
            _ if is_deleted => 404,
            Some(ServiceFault::LacksFile) if path == path_of(0) => 404,
            Some(ServiceFault::FailsRarely) if self.random.chance_bp(RARE_FAILURES_BP) => 503,
            Some(_) | None => 200,
        };

        let is_stale = matches!(self.services.fault_of(member), Some((_, ServiceFault::IsStale)));
        let content = if is_stale { "an earlier version".into() } else { path };
        let verdict = CHECK.judge(&Reply { seed, ..Reply::http(status, content) });
        let outcome = CheckOutcome::from_code(verdict.outcome as u8).expect("both have the codes of the WIT");
        self.count(if outcome == CheckOutcome::Passed { "checks passed" } else { "checks failed" });
        Verdict { outcome, reason: verdict.reason.code(), value: verdict.value }
    }
}
