//! Checks one member's service on request: for `pingward doctor`, or for an admin who tries a check. A trial changes nothing.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kernel::model::checks::service::text_with_address;
use kernel::model::checks::{CheckResult, Conclusion, Endpoint, Host, HostReason, Seed, Service, Transport, Verdict};
use kernel::model::policies::{Policy as _, Slot};
use kernel::observe::checks::filter::Filter;
use kernel::{Ip, NodeId};
use parking_lot::Mutex;
use policy::PreparedPolicy;
use probe::{Prober, Timing};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tonic::Status;
use wire::convert::checks::{read_service, write_line};
use wire::pb;

use super::engine::{Component, with_own_addresses};
use super::rate_limit::RateLimit;
use super::{Checker, check_line};

const CONCURRENT_TRIALS: usize = 16;

/// Answers the call `CheckService`.
pub struct Trials {
    checker: Checker,
    /// The display name of this super.
    name: String,
    limit: Mutex<RateLimit>,
    running: Semaphore,
}

impl Trials {
    pub fn new(checker: Checker, name: String) -> Self {
        let limit = Mutex::new(RateLimit::new(Instant::now()));
        Self { checker, name, limit, running: Semaphore::new(CONCURRENT_TRIALS) }
    }

    /// Checks the service of the caller, whose connection comes from `source`.
    pub(crate) async fn answer(
        &self,
        node: NodeId,
        source: IpAddr,
        request: pb::CheckServiceRequest,
    ) -> Result<pb::CheckServiceAnswer, Status> {
        let service = request.service.map(read_valid_service).transpose()?;
        let group = &self.checker.inner.context.group;
        group.read(|state| state.check_key(&node)).map_err(|error| Status::permission_denied(error.to_string()))?;
        if !group.read(|state| state.members.get(&node).is_some()) {
            return Err(Status::permission_denied("supers check only nodes that have joined; start the node"));
        }

        let _permit = self.running.try_acquire().map_err(|_| Status::resource_exhausted("the super is busy; retry"))?;
        self.limit.lock().admit(node, Instant::now()).map_err(|limit| Status::resource_exhausted(limit.to_string()))?;

        let (mode, planned) = group.read(|state| {
            let planned = state.active(Slot::Check).and_then(|(policy, row)| {
                let component = self.checker.component(state, &policy);
                let trial = Trial {
                    transport: row.description.transport?,
                    component: component.map(|policy| Component { policy, config: row.config.as_str().into() }),
                    timeout: Duration::from_millis(state.settings.active.check_timeout_ms()),
                };
                Some((trial, state.trial_endpoint(&node, service.as_ref(), source), row.description.reasons.clone()))
            });
            (state.check_mode().name().to_owned(), planned)
        });
        let Some((trial, endpoint, reasons)) = planned else {
            return Ok(pb::CheckServiceAnswer { mode, ..pb::CheckServiceAnswer::default() });
        };

        let TrialResult { url, result, resolved, is_reached } = self.checker.run_trial(trial, endpoint).await;
        let mut line = check_line(self.name.clone(), result, &reasons);
        line.text = text_with_address(&line.text, resolved);
        let line = write_line(line);
        let endpoint = url.unwrap_or_default();
        let reason = result.verdict.reason.into();
        Ok(pb::CheckServiceAnswer { mode, endpoint, result: Some(line), reason, is_reached })
    }
}

/// The result of a trial.
pub struct TrialResult {
    /// The endpoint with the transport; `None` if there was nothing to dial.
    pub url: Option<String>,
    pub result: CheckResult,
    /// The address that was tried, if the endpoint is a name.
    pub resolved: Option<Ip>,
    /// Whether the service accepted the connection.
    pub is_reached: bool,
}

impl Checker {
    /// Checks a member with a component that need not be staged, at the endpoint and with the filter of a round. `None`
    /// if the node is no member, or the component no check.
    pub async fn try_candidate(&self, node: NodeId, candidate: &PreparedPolicy, config: &str) -> Option<TrialResult> {
        let context = &self.inner.context;
        let source = context.streams.read(|all| all.get(&node).map(|stream| stream.ip));
        let (trial, endpoint) = context.group.read(|state| {
            let profile = &state.members.get(&node)?.profile;
            let settings = &state.settings.active;
            let policy =
                Arc::new(candidate.with_limits(context.policies.limits(state.latest_settings().policy_limits())));
            let trial = Trial {
                transport: candidate.description().transport?,
                component: Some(Component { policy, config: config.into() }),
                timeout: Duration::from_millis(settings.check_timeout_ms()),
            };
            let declared = profile.service.as_ref().and_then(|service| service.declared.as_ref());
            Some((trial, state.trial_endpoint(&node, declared, source.unwrap_or_else(|| profile.ip.into()))))
        })?;

        Some(self.run_trial(trial, endpoint).await)
    }

    async fn run_trial(&self, trial: Trial, endpoint: Result<Endpoint, Verdict>) -> TrialResult {
        let (url, result) = match endpoint {
            Ok(endpoint) => {
                let scheme = endpoint.transport(trial.transport);
                let path = &endpoint.service.path;
                let has_slash = endpoint.service.spelling.is_some_and(|spelling| spelling.has_final_slash);
                let url = format!("{scheme}://{}{path}{}", endpoint.address(), if has_slash { "/" } else { "" });
                (Some(url), self.dial(trial, endpoint).await)
            }
            Err(verdict) => (None, Err(verdict)),
        };

        match result {
            Ok(result) => TrialResult { url, ..result },
            Err(verdict) => TrialResult { url, result: verdict.into(), resolved: None, is_reached: false },
        }
    }

    async fn dial(&self, trial: Trial, endpoint: Endpoint) -> Result<TrialResult, Verdict> {
        let context = &self.inner.context;
        if context.group.stamp().off_ms.is_some() {
            return Err(HostReason::WrongClock.into());
        }
        let work = trial.run(context.engine.prober.clone(), self.filter(), endpoint);
        context.engine.spawn(work).map_err(busy)?.await.map_err(busy)?
    }
}

fn read_valid_service(service: pb::Service) -> Result<Service, Status> {
    let service = read_service(service).map_err(|error| Status::invalid_argument(error.to_string()))?;
    service.check().map_err(|error| Status::invalid_argument(format!("the service is invalid: {error}")))?;
    Ok(service)
}

struct Trial {
    transport: Transport,
    component: Option<Component>,
    timeout: Duration,
}

impl Trial {
    /// The result lacks its URL.
    async fn run(self, prober: Prober, filter: Filter, endpoint: Endpoint) -> Result<TrialResult, Verdict> {
        let component = self.component.ok_or(HostReason::NotPrepared)?;
        let preparing = component.clone();
        let filter = with_own_addresses(filter);
        let mut seed = Seed::default();
        getrandom::fill(&mut seed).map_err(busy)?;
        let requests = spawn_blocking(move || preparing.prepare(&[seed])).await.map_err(busy)?;
        let request = requests.ok().and_then(|mut requests| requests.pop()).ok_or(HostReason::Fault)?;

        let timing = Timing::on_request(self.timeout);
        let visit = prober.visit(self.transport, &endpoint, Some(&filter), seed, &request, timing).await;

        let conclude = move || visit.conclude(|replies| component.grade(replies, &[], || true).verdicts);
        let Conclusion { result, address, is_reached, .. } = spawn_blocking(conclude).await.map_err(busy)?;
        let resolved = address.filter(|_| matches!(endpoint.host, Host::Name(_))).map(|address| address.ip().into());
        Ok(TrialResult { url: None, result, resolved, is_reached })
    }
}

fn busy<E>(_: E) -> Verdict {
    HostReason::Busy.into()
}
