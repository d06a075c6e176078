//! Shows the properties of a component without admitting it.

use kernel::Digest;
use kernel::base::plain;
use kernel::model::policies::{Description, Fault, LimitSettings, Slot};

use crate::admit::{check_is_component, check_size, decode, empty_call_limits, imports, slots};
use crate::attempts;
use crate::engine::Engine;
use crate::finding::Findings;
use crate::prepared::Program;
use crate::{annotations, contract};

/// Longest text from a component that is shown, bytes.
const SHOWN_BYTES: usize = 200;
/// Maximum number of names that are listed.
const MAX_NAMES: usize = 50;

/// Properties of a component. All texts are truncated and escaped: they come from the untrusted file and prove nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspection {
    /// SHA-256 of the bytes.
    pub digest: Digest,
    /// Size in bytes.
    pub size: usize,
    /// The slot that the component is for; `None` if it exports no world of the contract.
    pub slot: Option<Slot>,
    /// Version of the contract that the component was built for.
    pub wit_version: Option<String>,
    /// Versions of the contract that this release runs.
    pub wit_versions: &'static str,
    /// Functions and resources that the component imports.
    pub imports: Vec<String>,
    /// Names of the component's exports.
    pub exports: Vec<String>,
    /// Name in the component's metadata.
    pub name: Option<String>,
    /// Version in the component's metadata.
    pub version: Option<String>,
    /// Description in the component's metadata.
    pub description: Option<String>,
    /// Authors in the component's metadata.
    pub authors: Option<String>,
    /// Identifies the component's sources. Its build tool wrote this text into the file.
    pub revision: Option<String>,
    /// The result of `describe` with the given config, or the reason why the call failed.
    pub describe_result: Result<Description, DescribeError>,
}

/// Why a component has no description.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DescribeError {
    #[error("it exports no world of the contract")]
    NoWorld,
    /// The engine's message, escaped and truncated, because it quotes names from the component.
    #[error("{0}")]
    Link(String),
    #[error("{0}")]
    Fault(Fault),
}

impl Inspection {
    /// The world of the contract that the component was built for.
    pub fn world(&self) -> Option<String> {
        let reads_authors = self.exports.iter().any(|name| name.starts_with(contract::AUTHORS_INTERFACE));
        self.slot.map(|slot| contract::world(slot, reads_authors))
    }
}

/// Reads the properties of a component.
pub fn inspect(engine: &Engine, bytes: &[u8], config: &str, limits: &LimitSettings) -> Result<Inspection, Findings> {
    check_size(bytes)?;
    check_is_component(bytes)?;
    let component = decode(engine, bytes)?;

    let export = slots(engine, &component).into_iter().next();
    let slot = export.as_ref().map(|(slot, _)| *slot);
    let describe_result = match slot {
        None => Err(DescribeError::NoWorld),
        Some(slot) => match Program::link(engine, slot, &component) {
            Ok(program) => attempts::repeat(|| program.describe(config, &empty_call_limits(limits)))
                .result
                .map(truncate_texts)
                .map_err(DescribeError::Fault),
            Err(error) => Err(DescribeError::Link(plain::shortened(&format!("{error:#}"), SHOWN_BYTES))),
        },
    };

    let text = |text: &str| plain::shortened(text, SHOWN_BYTES);
    let annotation = |name| annotations::annotation(bytes, name).map(text);
    let component_type = component.component_type();
    let exports = component_type.exports(engine.wasmtime()).take(MAX_NAMES);
    Ok(Inspection {
        digest: Digest::of(bytes),
        size: bytes.len(),
        slot,
        wit_version: export.map(|(_, version)| version),
        wit_versions: crate::admit::WIT_VERSIONS,
        imports: imports(engine, &component).into_iter().take(MAX_NAMES).collect(),
        exports: exports.map(|(name, _)| plain::shortened(name, SHOWN_BYTES)).collect(),
        name: annotations::name(bytes).map(text),
        version: annotation("version"),
        description: annotation("description"),
        authors: annotation("authors"),
        revision: annotation("revision"),
        describe_result,
    })
}

/// Truncates the texts: admission limits them, but it has not run for this component.
fn truncate_texts(description: Description) -> Description {
    let text = |text: &String| plain::shortened(text, SHOWN_BYTES);
    let texts = |all: &[String]| all.iter().take(MAX_NAMES).map(text).collect();
    Description {
        name: text(&description.name),
        version: text(&description.version),
        memory_bytes: description.memory_bytes,
        memory_schema: text(&description.memory_schema),
        reasons: texts(&description.reasons),
        extra: texts(&description.extra),
        transport: description.transport,
        reads_authors: description.reads_authors,
        answers_wasi: description.answers_wasi,
        answers_clock: description.answers_clock,
        answers_seed: description.answers_seed,
    }
}
