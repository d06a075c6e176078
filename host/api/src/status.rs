//! The status of a node, its alerts and events, and the log of changes.

mod alert_codes;
mod changes;
mod health;
mod node;

use serde_json::Value as Object;

use crate::operation::operations;
use crate::problem::ProblemTable;

pub use alert_codes::*;
pub use changes::*;
pub use health::*;
pub use node::*;

#[cfg(test)]
mod tests;

operations! {
    /// Lists the changes of the cluster: what changed, who changed it, when and why.
    ///
    /// Without a position, this is the newest page; within a page, the oldest comes first. A filter looks at 10,000 changes
    /// at most, so a page can be short or empty although the list continues. Only operators get the lines about operators
    /// and join tokens.
    Changes = get "/v1/changes", Read => 200 Changes,
        "changes" in "read";

    /// Returns the status of this node.
    Status = get "/v1/status", Read => 200 Status,
        "status" in "read";

    /// Records a profile of this node, in the format of pprof.
    ///
    /// The body is complete after `seconds`. Closing the connection ends the recording.
    Profile = get "/v1/profile", Auditor => 200 Vec<u8> [content_type = "application/octet-stream"],
        "record_profile" in "cluster", 409 "cannot_profile";

    /// Streams events as they happen (server-sent events).
    ///
    /// The stream begins with its position: an `id` without data, which browsers remember. Each event has an `id` too. A
    /// node keeps its latest 4,096 events, and only in memory. A client that reconnects with the last id receives those that
    /// it missed. After a restart, at another node, or if one is no longer stored, it receives an event `lagged` and must
    /// reload its data. Only operators get the change log's lines about operators and join tokens.
    Events = get "/v1/events", Read => 200 String
        [description = "Events with JSON data; EventData describes the data by the name of the event",
        content_type = "text/event-stream"],
        "events" in "read";

    /// Lists all error codes with status, cause and hint.
    Problems = get "/v1/problems", Public => 200 ProblemTable,
        "problems" in "health";

    /// Returns 200 once the node has opened its data, and 503 before. `/readyz` also waits for the active policies.
    Startupz = get "/startupz", Public => 200 String [description = "`ok`", content_type = "text/plain"],
        "startupz" in "health";

    /// Returns 200 while the process is alive.
    Livez = get "/livez", Public => 200 String [description = "`ok`", content_type = "text/plain"],
        "livez" in "health";

    /// Returns whether this node can do its work.
    ///
    /// If it cannot, the status is 503 and the error contains the failed checks.
    Readyz = get "/readyz", Public => 200 Ready,
        "readyz" in "health";

    /// Returns the metrics of this node, for Prometheus.
    ///
    /// The format is OpenMetrics, or the classic text format 0.0.4 if the `Accept` header prefers `text/plain`. Each role has
    /// its own metrics, and a value that the node does not know is left out.
    Metrics = get "/metrics", Read => 200 String [description = "The metrics, one per line",
        content((String = "text/plain"), (String = "application/openmetrics-text"))],
        "metrics" in "health";

    /// Returns the OpenAPI 3.1 description of this API.
    Description = get "/openapi.json", Public => 200 Object [description = "This document",
        content_type = "application/json"],
        "openapi_json" in "health";

    /// Returns the console for browsers, with links to the routes.
    Console = get "/", Public => 200 String [description = "A page with links", content_type = "text/html"],
        "index" in "health";
}
