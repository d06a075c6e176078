//! What a validator's API shows.

use std::sync::Arc;

use api::directory::{Directory, ValidatorEntry};
use api::json::nonzero_round;
use api::problem::Problem;
use api::status::{Check, Status, ValidatorStatus};
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use records::RecordsPart;
use rest::access::Addresses;
use rest::metrics::Series;
use rest::records::RecordReader;
use rest::{Answer, App, RoleApi, Routes};
use tokio::sync::watch;

use crate::metrics;
use crate::self_checks::{self, LatestReach};
use crate::signer::Signer;
use crate::statements::Progress;
use crate::super_streams::ValidatorView;

/// The data of a running validator.
pub struct ValidatorPart {
    /// The validator's connections to supers.
    pub view: watch::Receiver<ValidatorView>,
    pub signer: Signer,
    pub records: RecordsPart,
    pub progress: watch::Receiver<Progress>,
    pub reach: LatestReach,
}

impl ValidatorPart {
    pub(crate) fn self_checks(&self) -> self_checks::Answers {
        let is_file_gone = self.records.stores().is_some_and(|stores| stores.is_file_gone());
        self_checks::answers(is_file_gone, self.reach.borrow().as_ref())
    }

    fn unreachable_peers(&self) -> Vec<ValidatorEntry> {
        let peers = self.reach.borrow().clone().into_iter().flat_map(|reach| reach.unreachable);
        peers
            .map(|peer| ValidatorEntry { node: peer.node.to_string(), name: peer.name, address: peer.address })
            .collect()
    }
}

impl RoleApi for ValidatorPart {
    fn routes(self: Arc<Self>, app: &App) -> Routes {
        self.records.routes(app)
    }

    fn links(&self) -> &'static [&'static str] {
        RecordsPart::LINKS
    }

    fn now_ms(&self) -> Option<u64> {
        Some(self.records.ingress.now_ms())
    }

    fn directory(self: Arc<Self>, _: &App) -> Answer<'_, Option<Directory>> {
        Box::pin(async move { Ok(self.records.directory.borrow().as_deref().cloned()) })
    }

    fn records(&self) -> Result<&dyn RecordReader, Problem> {
        Ok(&self.records)
    }

    fn status(self: Arc<Self>, _: &App, common: Status, _: Addresses) -> Answer<'_, Response> {
        let view = self.view.borrow();
        let progress = self.progress.borrow().clone();
        let of_self_checks = self.self_checks().into_iter().filter_map(|(_, answer)| answer.facts());
        let validator = ValidatorStatus {
            connected_to: view.supers.clone(),
            refused: view.refused.clone(),
            checked_round: nonzero_round(progress.checked),
            signing_policy: self.signer.active_policy(),
            unreachable: self.unreachable_peers(),
            alerts: progress.alert.into_iter().chain(of_self_checks).collect(),
        };

        let status = Status {
            cluster: self.records.cluster.borrow().as_ref().map(ToString::to_string),
            leader: view.leader.map(Into::into),
            validator: Some(validator),
            ..self.records.complete_status(common)
        };
        Box::pin(async { Ok(Json(status).into_response()) })
    }

    fn checks(self: Arc<Self>, _: &App) -> Answer<'_, Vec<Check>> {
        let view = self.view.borrow();
        let reason = || view.refused.clone().unwrap_or_else(|| "not connected to a super yet".into());
        let mut checks = vec![Check::required("attached", view.supers.is_empty().then(reason))];
        checks.extend(self.records.checks());
        Box::pin(async { Ok(checks) })
    }

    fn add_series<'a>(self: Arc<Self>, _: &'a App, series: &'a mut Series) -> Answer<'a, ()> {
        let supers = self.view.borrow().supers.len();
        self.signer.metrics().add_to(series, self.signer.figures(), supers);
        metrics::add_progress(series, &self.progress.borrow(), self.signer.active_policy());
        Box::pin(async move { self.records.add_series(series).await })
    }
}
