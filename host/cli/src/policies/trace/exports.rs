//! The tables of well-known programs, in which the usual names of columns would mislead.

use super::header::{Header, NODE, NODE_PART, RARE_NODE, RARE_STATUS, STATUS};

/// The field of Telegraf's checks. As in an exit code, 0 is success.
pub const RESULT_CODE: &str = "result_code";

/// The program that wrote a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Prometheus,
    Influx1,
    Influx2,
    Gatus,
    UptimeKuma,
}

impl Program {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Prometheus => "Prometheus",
            Self::Influx1 => "InfluxDB 1",
            Self::Influx2 => "InfluxDB 2",
            Self::Gatus => "Gatus",
            Self::UptimeKuma => "Uptime Kuma",
        }
    }
}

/// The columns of a program's table.
pub struct Export {
    pub program: Program,
    /// Empty if the table has none.
    pub nodes: Vec<usize>,
    pub status: Option<usize>,
}

impl Export {
    /// Recognises a table by its header. `first_row` is called only if the header does not suffice.
    pub fn of(header: &Header<'_>, first_row: impl Fn() -> Vec<String>) -> Option<Self> {
        let has = |name: &str| header.exact(name).is_some();
        let (program, nodes, status) = if has("endpoint_id") && has("success") {
            // `status` is the HTTP code, and several endpoints can have the same `hostname`.
            let node = header.find(&["endpointkey", "endpointid"]);
            (Program::Gatus, node.into_iter().collect(), header.exact("success"))
        } else if has("monitor_id") && has("important") {
            let node = header.exact("monitor_id");
            (Program::UptimeKuma, header.exact("name").into_iter().chain(node).collect(), header.exact("status"))
        } else if has("_time") && (has("_value") || has("table")) {
            (Program::Influx2, influx2_tags(header), header.exact("_value").or_else(|| influx_status(header)))
        } else if let Some(nodes) = influx1_tags(header, first_row) {
            (Program::Influx1, nodes, influx_status(header))
        } else if has("instance") && header.find(STATUS).is_some_and(|at| Some(at) == header.find(&["value"])) {
            // A label such as `node` can name a machine with several instances, or one of many objects of an instance.
            (Program::Prometheus, header.all(&[&["node", "host", "hostname", "instance"]]), header.find(&["value"]))
        } else {
            return None;
        };

        Some(Self { program, nodes, status })
    }
}

/// The tags that identify a target. Telegraf's `host` is the machine that checks, so one tag does not suffice. Other
/// tags, such as `status_code`, change with the result.
fn identifying_tags(header: &Header<'_>) -> Vec<usize> {
    let mut tags = header.all(&[NODE, RARE_NODE, NODE_PART]);
    tags.sort_unstable();
    tags
}

/// `None` if this is not a table of InfluxDB 1, whose first column has the name of the measurement.
fn influx1_tags(header: &Header<'_>, first_row: impl Fn() -> Vec<String>) -> Option<Vec<usize>> {
    let time = header.exact("time")?;
    if header.exact("name") != Some(0) {
        return None;
    }

    let has_tags = header.exact("tags") == Some(1) && time == 2;
    let row = first_row();
    let is_nanoseconds = |cell: &String| cell.len() == 19 && cell.bytes().all(|byte| byte.is_ascii_digit());
    if !(has_tags || time == 1 && row.get(time).is_some_and(is_nanoseconds)) {
        return None;
    }

    // A query with GROUP BY has its tags in one column.
    let is_grouped = has_tags && row.get(1).is_some_and(|tags| !tags.is_empty());
    let mut tags: Vec<usize> = if is_grouped { vec![1] } else { Vec::new() };
    tags.extend(identifying_tags(header));
    tags.retain(|at| *at != 0);
    Some(if tags.is_empty() { vec![0] } else { tags })
}

fn influx2_tags(header: &Header<'_>) -> Vec<usize> {
    let tags = identifying_tags(header);
    if !tags.is_empty() || header.exact("_value").is_none() {
        return tags;
    }
    header.cells.iter().enumerate().filter(|(_, name)| !is_influx2_metadata(name)).map(|(at, _)| at).collect()
}

/// Whether InfluxDB 2 itself has named this column.
pub fn is_influx2_metadata(name: &str) -> bool {
    name.starts_with('_') || ["", "result", "table"].contains(&name)
}

/// `result` is the name of the query, or a tag of Telegraf with a word for each kind of failure.
fn influx_status(header: &Header<'_>) -> Option<usize> {
    let others = header.all(&[STATUS, RARE_STATUS]).into_iter().find(|at| Some(*at) != header.exact("result"));
    let result = header.exact("result").filter(|_| header.exact("table").is_none());
    header.exact(RESULT_CODE).or(others).or(result)
}
