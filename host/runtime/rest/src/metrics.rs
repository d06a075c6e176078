//! The metrics that every node has. Each role adds its own in its module `metrics`.
//!
//! Counters and histograms are updated where the event happens. Gauges are computed on each request for `/metrics`, so
//! that they match the API. A value that the node does not know has no series, because a 0 would cause or hide alerts.
//!
//! Labels have few values. No label is a node's key, except for supers and for the node itself.

use std::fmt;
use std::path::PathBuf;

use config::Role;
use kernel::NodeId;
use net::listen::certificate::ServedCertificate;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::{encode, encode_registry};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Metric, Registry, Unit};

mod disk;
mod format;
mod process;
pub mod route;

pub use disk::DiskFigures;
pub use format::Format;
pub use process::COMMIT;

/// Histogram buckets from 50 µs to 13 s, for policy calls, settlements, commits and requests.
const SECONDS: [f64; 10] = [0.000_05, 0.000_2, 0.000_8, 0.003_2, 0.012_8, 0.051_2, 0.204_8, 0.819_2, 3.276_8, 13.107_2];

/// One label with its value.
pub type Label = [(&'static str, &'static str); 1];

/// Three labels, `method`, `route` and `status`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ByRoute {
    method: &'static str,
    route: String,
    status: u16,
}

/// The metrics of a node's API and listeners.
pub struct Metrics {
    requests: Family<ByRoute, Counter>,
    /// Time from the receipt of a request's headers to the headers of its response. Event streams are not included.
    pub request_seconds: Histogram,
    /// Connections rejected at a connection limit, or closed after a timeout.
    pub connections_refused: Counter,
    /// Clients of the event stream that were too slow and must read the state again.
    pub events_lagged: Counter,
    /// The folder whose disk space is exported; `None` if the node has no data folder.
    pub data_dir: Option<PathBuf>,
    /// The certificate whose end is exported; `None` without TLS.
    certificate: Option<ServedCertificate>,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Creates all metrics, at zero.
    pub fn new() -> Self {
        Self {
            requests: Family::default(),
            request_seconds: seconds(),
            connections_refused: Counter::default(),
            events_lagged: Counter::default(),
            data_dir: None,
            certificate: None,
        }
    }

    /// Creates all metrics for a node that may have a data folder.
    pub fn with_data_dir(data_dir: Option<PathBuf>) -> Self {
        Self { data_dir, ..Self::new() }
    }

    /// Also exports when the certificate of the REST address expires.
    pub fn with_certificate(self, certificate: Option<ServedCertificate>) -> Self {
        Self { certificate, ..self }
    }

    /// Counts an answered request. `route` is the pattern and not the path, because clients could create an unlimited
    /// number of paths.
    pub fn count_request(&self, method: &'static str, route: &str, status: u16) {
        self.requests.get_or_create(&ByRoute { method, route: route.to_string(), status }).inc();
    }

    /// The series that all roles export: those of the process, of the release and of the API.
    pub fn common_series(&self, role: Role) -> Series {
        let mut series = Series::default();
        process::add_process(&mut series.process);
        process::add_build(&mut series, role);

        series.add("requests", "REST requests by route and status", self.requests.clone());
        let help = "Duration of REST requests, without event streams";
        series.add_seconds("request", help, self.request_seconds.clone());
        let help = "Connections rejected at a limit or closed after a timeout";
        series.add("connections_refused", help, self.connections_refused.clone());
        series.add("events_lagged", "Clients of the event stream that were too slow", self.events_lagged.clone());

        let certificate = self.certificate.as_ref();
        let end = certificate.and_then(|served| i64::try_from(served.validity()?.until_ms / 1_000).ok());
        series.add_gauge("certificate_expiry_timestamp_seconds", "When the served TLS certificate expires", end);
        let is_expiring = certificate.and_then(ServedCertificate::expiry_warning).is_some();
        let help = "Whether the node serves a TLS certificate that expires soon, or has expired";
        series.add_gauge("certificate_expiring", help, Some(i64::from(is_expiring)));
        let has_expired = certificate.is_some_and(ServedCertificate::has_expired);
        let help = "Whether the node serves a TLS certificate that has expired";
        series.add_gauge("certificate_expired", help, Some(i64::from(has_expired)));

        series
    }
}

/// The series that a node exports. Each request for `/metrics` collects them again.
#[derive(Debug)]
pub struct Series {
    /// The series about the process. Their names are standard names without our prefix.
    process: Registry,
    node: Registry,
}

impl Default for Series {
    fn default() -> Self {
        Self { process: Registry::default(), node: Registry::with_prefix("pingward") }
    }
}

impl Series {
    /// Adds a metric. The library adds `_total` to the names of counters.
    pub fn add(&mut self, name: &'static str, help: &'static str, metric: impl Metric) {
        self.node.register(name, help, metric);
    }

    /// Adds a metric in seconds. The library adds `_seconds` to its name.
    pub fn add_seconds(&mut self, name: &'static str, help: &'static str, metric: impl Metric) {
        self.node.register_with_unit(name, help, Unit::Seconds, metric);
    }

    /// Adds a gauge, or nothing if its value is unknown.
    pub fn add_gauge<N>(&mut self, name: &'static str, help: &'static str, value: Option<N>)
    where
        ConstGauge<N>: Metric,
    {
        if let Some(value) = value {
            self.add(name, help, ConstGauge::new(value));
        }
    }

    /// Adds this node's key and name. Prometheus knows only its address, which no command accepts.
    fn add_identity(&mut self, node: NodeId, name: &str) {
        let identity = Family::<[(&'static str, String); 2], Gauge>::default();
        identity.get_or_create(&[("node", node.to_string()), ("name", name.to_owned())]).set(1);
        self.add("identity", "1, with the key and the name of this node", identity);
    }

    /// All series as text.
    pub fn text(&self, format: Format) -> String {
        let mut text = String::new();
        encode_registry(&mut text, &self.process)
            .and_then(|()| encode(&mut text, &self.node))
            .expect("writing to a string does not fail");
        format.convert(text)
    }
}

/// A histogram of durations.
pub fn seconds() -> Histogram {
    Histogram::new(SECONDS)
}
