//! The format that `go tool pprof`, Pyroscope and speedscope read: `perftools.profiles.Profile` in protobuf.

use std::time::Duration;

use prost::Message;

use crate::{Measure, Profile};

/// Each measure with the name and the unit that tools know.
const MEASURES: [(Measure, &str, &str); 3] = [
    (Measure::Cpu, "cpu", "nanoseconds"),
    (Measure::Allocated, "alloc_space", "bytes"),
    (Measure::Retained, "inuse_space", "bytes"),
];

/// Texts are indexes of `strings`. Function N has the id N + 1, and so has its only location.
#[derive(Message)]
struct Document {
    #[prost(message, repeated, tag = 1)]
    sample_types: Vec<SampleType>,
    #[prost(message, repeated, tag = 2)]
    samples: Vec<Sample>,
    #[prost(message, repeated, tag = 3)]
    mappings: Vec<Mapping>,
    #[prost(message, repeated, tag = 4)]
    locations: Vec<Location>,
    #[prost(message, repeated, tag = 5)]
    functions: Vec<Function>,
    #[prost(string, repeated, tag = 6)]
    strings: Vec<String>,
    #[prost(uint64, tag = 10)]
    duration_nanos: u64,
}

#[derive(Message)]
struct SampleType {
    #[prost(uint32, tag = 1)]
    name: u32,
    #[prost(uint32, tag = 2)]
    unit: u32,
}

#[derive(Message)]
struct Sample {
    #[prost(uint32, repeated, tag = 1)]
    locations: Vec<u32>,
    #[prost(uint64, repeated, tag = 2)]
    values: Vec<u64>,
}

/// The program. Without it, `go tool pprof` reports that its name is missing, and looks for symbols.
#[derive(Message)]
struct Mapping {
    #[prost(uint32, tag = 1)]
    id: u32,
    #[prost(uint32, tag = 5)]
    file_name: u32,
    #[prost(bool, tag = 7)]
    has_functions: bool,
}

#[derive(Message)]
struct Location {
    #[prost(uint32, tag = 1)]
    id: u32,
    #[prost(uint32, tag = 2)]
    mapping: u32,
    #[prost(message, optional, tag = 4)]
    line: Option<Line>,
}

#[derive(Message)]
struct Line {
    #[prost(uint32, tag = 1)]
    function: u32,
}

#[derive(Message)]
struct Function {
    #[prost(uint32, tag = 1)]
    id: u32,
    #[prost(uint32, tag = 2)]
    name: u32,
}

/// Bytes that may come before an encoded profile without changing it, because the last value of a field applies. They
/// keep a connection alive during a long recording.
pub fn encode_progress(elapsed: Duration) -> Vec<u8> {
    Document { duration_nanos: elapsed.as_nanos() as u64, ..Document::default() }.encode_to_vec()
}

/// Encodes a profile, without compression.
pub fn encode(profile: &Profile) -> Vec<u8> {
    let mut strings = vec![String::new()];
    let mut add = |text: &str| {
        strings.push(text.into());
        strings.len() as u32 - 1
    };

    let measures = profile.measures.iter().filter_map(|measure| MEASURES.iter().find(|known| known.0 == *measure));
    let sample_types = measures.map(|(_, name, unit)| SampleType { name: add(name), unit: add(unit) }).collect();
    let functions: Vec<_> = (1..).zip(&profile.functions).map(|(id, name)| Function { id, name: add(name) }).collect();
    let mappings = vec![Mapping { id: 1, file_name: add("pingward"), has_functions: true }];

    let locations =
        functions.iter().map(|&Function { id, .. }| Location { id, mapping: 1, line: Some(Line { function: id }) });
    let samples = profile.stacks.iter().map(|(stack, values)| Sample {
        locations: stack.iter().map(|index| index + 1).collect(),
        values: values.clone(),
    });

    let samples = samples.collect();
    let locations = locations.collect();
    let duration_nanos = profile.duration.as_nanos() as u64;
    Document { sample_types, samples, mappings, locations, functions, strings, duration_nanos }.encode_to_vec()
}

/// Decodes the result of [`encode`]. `None` if the bytes are not such a profile.
pub fn decode(bytes: &[u8]) -> Option<Profile> {
    let Document { sample_types, samples, functions, strings, duration_nanos, .. } = Document::decode(bytes).ok()?;
    let text = |index: u32| strings.get(index as usize);
    let measure = |name: &String| MEASURES.iter().find(|known| known.1 == name).map(|known| known.0);
    let stack = |sample: &Sample| sample.locations.iter().map(|id| id.checked_sub(1)).collect::<Option<_>>();

    let profile = Profile {
        duration: Duration::from_nanos(duration_nanos),
        measures: sample_types.iter().map(|kind| measure(text(kind.name)?)).collect::<Option<_>>()?,
        functions: functions.iter().map(|function| text(function.name).cloned()).collect::<Option<_>>()?,
        stacks: samples.into_iter().map(|sample| Some((stack(&sample)?, sample.values))).collect::<Option<_>>()?,
    };

    if profile.measures.is_empty() { None } else { Some(profile) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::example;

    #[test]
    fn progress_before_a_profile_changes_nothing() {
        let progress = encode_progress(Duration::from_secs(1));
        assert!(!progress.is_empty());
        assert_eq!(decode(&[progress.clone(), encode(&example())].concat()), Some(example()));
        assert_eq!(decode(&progress), None);
        assert_eq!(decode(b"<html>"), None);
    }
}
