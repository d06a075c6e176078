//! Reads traces in JSON: the answer of Prometheus to a range query, and the statuses of Gatus's endpoints.
//!
//! Both are lists of series, each with labels and checks. Such files are large and have one line, so they are read as
//! a stream.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Read};
use std::{fmt, io};

use commands::failure::Failure;
use commands::files::TextStream;
use config::input::Limited;
use kernel::base::plain;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, de};

use super::exports::Program;
use super::nodes::{self, MAX_NODES, Nodes};
use super::sorter::{Sorted, Sorter};
use super::source::{self, ROW_BYTES};
use super::status::{Statuses, Vocabulary};
use super::summary::Columns;
use super::timeline::Mark;
use super::times::Clock;
use super::values::Values;
use super::{Content, TraceOptions, quote, quote_all};

const HINT: &str =
    "use the answer of Prometheus to /api/v1/query_range, that of Gatus to /api/v1/endpoints/statuses, or CSV";
const METRIC_LABEL: &str = "__name__";
/// Maximum size of the labels of all series. Unlike the checks, they stay in memory.
const LABEL_BYTES: usize = 1 << 30;

type Labels = BTreeMap<String, String>;

/// Reads a trace in JSON.
pub fn read(source: TextStream, clock: &mut Clock, options: &TraceOptions) -> Result<Content, Failure> {
    if !options.time_column.is_empty() || options.status_column.is_some() {
        return Err(Failure::usage("--time-column and --status-column are for CSV", "leave them out"));
    }

    let stream = RefCell::new(Limited::new(source, "a value", ROW_BYTES));
    let mut reader = JsonReader {
        stream: &stream,
        clock,
        statuses: Statuses::new(&options.up, Vocabulary::Words),
        program: Program::Prometheus,
        series: Vec::new(),
        label_bytes: 0,
        marks: Sorter::default(),
        failure: None,
    };

    let mut parser = serde_json::Deserializer::from_reader(BufReader::new(SharedStream(&stream)));
    let parsed =
        Part { reader: &mut reader, level: Level::Answer }.deserialize(&mut parser).and_then(|()| parser.end());
    let JsonReader { statuses, program, series, marks, failure, .. } = reader;
    parsed.map_err(|error| match failure {
        Some(failure) => failure,
        None if error.is_io() => source::failure(&error.into()),
        None => {
            let cause = plain::shortened(&error.to_string(), 200);
            Failure::new(format!("this JSON is not a trace: {cause}"), HINT)
        }
    })?;

    if marks.is_empty() {
        return Err(Failure::new("this is JSON without checks", HINT));
    }
    let metrics: BTreeSet<&String> = series.iter().filter_map(|labels| labels.get(METRIC_LABEL)).collect();
    if metrics.len() > 1 {
        let message = format!("the answer has several metrics: {}", quote_all(metrics));
        return Err(Failure::new(message, "query only one, such as `up` or `probe_success`"));
    }

    let labels = naming_labels(&series, &options.node_column)?;
    let mut nodes = Nodes::default();
    let numbers: Vec<u32> = series.iter().map(|one| nodes.number(&name(one, &labels))).collect::<Result<_, _>>()?;
    let marks = renumber(marks.finish()?, &numbers)?;

    let (time, status) = match program {
        Program::Gatus => ("timestamp", "success"),
        Program::Prometheus | Program::Influx1 | Program::Influx2 | Program::UptimeKuma => {
            ("values", metrics.first().map_or("values", |metric| metric.as_str()))
        }
    };
    let columns = Columns { node: labels, time: vec![time.into()], status: Some(status.into()) };

    Ok(Content {
        marks,
        values: Values::default(),
        nodes,
        statuses,
        meaning: None,
        columns,
        program: Some(program),
        alternatives: Vec::new(),
        overlap: None,
    })
}

/// Replaces the series of each mark with its node. The numbers differ only if several series have the same name.
fn renumber(marks: Sorted<Mark>, nodes: &[u32]) -> Result<Sorted<Mark>, Failure> {
    if nodes.iter().zip(0..).all(|(node, series)| *node == series) {
        return Ok(marks);
    }

    let mut renumbered = Sorter::default();
    for mark in marks.iter() {
        let mark = mark?;
        renumbered.push(Mark { node: nodes.get(mark.node as usize).copied().unwrap_or_default(), ..mark })?;
    }
    renumbered.finish()
}

/// The labels that name a node. By default these are `instance`, and those that are needed to tell all series apart.
fn naming_labels(series: &[Labels], chosen: &[String]) -> Result<Vec<String>, Failure> {
    let all: BTreeSet<&String> = series.iter().flat_map(Labels::keys).filter(|label| *label != METRIC_LABEL).collect();
    if let Some(unknown) = chosen.iter().find(|label| !all.contains(label)) {
        let message =
            format!("--node-column: there is no label {}; the series have {}", quote(unknown), quote_all(all));
        return Err(Failure::new(message, "use one of these names"));
    }

    if !chosen.is_empty() {
        return Ok(chosen.into());
    }
    if all.is_empty() {
        return Err(Failure::new("the series have no labels that name nodes", "query a metric without summing it"));
    }

    let mut first_of_instance = BTreeMap::new();
    let mut needed = BTreeSet::new();
    for labels in series {
        let first: &Labels = first_of_instance.entry(labels.get("instance")).or_insert(labels);
        needed.extend(first.keys().chain(labels.keys()).filter(|label| first.get(*label) != labels.get(*label)));
    }

    let instance = all.iter().copied().find(|label| *label == "instance");
    let labels: Vec<String> = instance.into_iter().chain(needed).cloned().collect();
    Ok(if labels.is_empty() { all.into_iter().cloned().collect() } else { labels })
}

fn name(series: &Labels, labels: &[String]) -> String {
    labels.iter().filter_map(|label| series.get(label)).map(String::as_str).collect::<Vec<_>>().join(" ")
}

/// Lets the parser read from the stream, while [`JsonReader`] restarts its limit after each value.
struct SharedStream<'a>(&'a RefCell<Limited<TextStream>>);

impl Read for SharedStream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.borrow_mut().read(buffer)
    }
}

struct JsonReader<'a> {
    stream: &'a RefCell<Limited<TextStream>>,
    clock: &'a mut Clock,
    statuses: Statuses,
    program: Program,
    /// The complete series. Until they have names, a mark's node is an index of this list.
    series: Vec<Labels>,
    /// The size of their labels.
    label_bytes: usize,
    marks: Sorter<Mark>,
    /// Why this reader stopped the parser, whose own error can carry only a text.
    failure: Option<Failure>,
}

impl JsonReader<'_> {
    fn stop<E: de::Error>(&mut self, failure: Failure) -> E {
        self.failure = Some(failure);
        E::custom("stopped")
    }

    fn add_check<E: de::Error>(&mut self, time: &str, status: &str) -> Result<(), E> {
        self.stream.borrow_mut().restart();
        let read = self.clock.read_date(time, None).and_then(|time_ms| Ok((time_ms, self.statuses.read(status)?)));
        let (time_ms, presence) = read.map_err(|failure| self.stop::<E>(failure))?;
        let mark = Mark { node: self.series.len() as u32, time_ms, presence };
        self.marks.push(mark).map_err(|failure| self.stop(failure))
    }

    fn end_series(&mut self, labels: Labels) -> Result<(), Failure> {
        if self.series.len() >= MAX_NODES {
            return Err(nodes::too_many());
        }

        self.label_bytes += labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        if self.label_bytes > LABEL_BYTES {
            return Err(Failure::new("the labels of the series have more than 1 GiB", "query fewer series or labels"));
        }

        self.series.push(labels);
        self.stream.borrow_mut().restart();
        Ok(())
    }
}

/// A check of Gatus.
#[derive(Deserialize)]
struct GatusResult {
    timestamp: String,
    success: bool,
}

/// What a value in the document is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    /// The list of series, or an object around it.
    Answer,
    Series,
    /// The checks of Prometheus, each as `[time, "value"]`.
    Values,
    /// The checks of Gatus.
    Results,
}

struct Part<'a, 'b> {
    reader: &'a mut JsonReader<'b>,
    level: Level,
}

impl<'b> Part<'_, 'b> {
    const fn inner(&mut self, level: Level) -> Part<'_, 'b> {
        Part { reader: self.reader, level }
    }
}

impl<'de> DeserializeSeed<'de> for Part<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Part<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.level {
            Level::Answer => "a list of series",
            Level::Series => "a series",
            Level::Values | Level::Results => "a list of checks",
        })
    }

    /// Gatus writes null for an endpoint that it has not checked yet.
    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        match self.level {
            Level::Answer => while items.next_element_seed(self.inner(Level::Series))?.is_some() {},
            Level::Series => return Err(de::Error::invalid_type(de::Unexpected::Seq, &self)),
            Level::Values => {
                while let Some((time, status)) = items.next_element::<(serde_json::Number, String)>()? {
                    self.reader.add_check::<A::Error>(&time.to_string(), &status)?;
                }
            }
            Level::Results => {
                self.reader.program = Program::Gatus;
                while let Some(GatusResult { timestamp, success }) = items.next_element()? {
                    self.reader.add_check::<A::Error>(&timestamp, if success { "true" } else { "false" })?;
                }
            }
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<(), A::Error> {
        if matches!(self.level, Level::Values | Level::Results) {
            return Err(de::Error::invalid_type(de::Unexpected::Map, &self));
        }

        let mut labels = Labels::new();
        while let Some(key) = fields.next_key::<String>()? {
            match (self.level, key.as_str()) {
                (Level::Answer, "data" | "result") => fields.next_value_seed(self.inner(Level::Answer))?,
                (Level::Answer, "error") => {
                    let message = format!("the query failed: {}", quote(&fields.next_value::<String>()?));
                    return Err(self
                        .reader
                        .stop(Failure::new(message, "correct the query, and save its answer again")));
                }
                (Level::Series, "metric") => labels = fields.next_value()?,
                (Level::Series, "key") => labels = Labels::from([(key, fields.next_value()?)]),
                (Level::Series, "values") => fields.next_value_seed(self.inner(Level::Values))?,
                (Level::Series, "results") => fields.next_value_seed(self.inner(Level::Results))?,
                _ => fields.next_value::<IgnoredAny>().map(drop)?,
            }
        }

        if self.level == Level::Series {
            self.reader.end_series(labels).map_err(|failure| self.reader.stop::<A::Error>(failure))?;
        }
        Ok(())
    }
}
