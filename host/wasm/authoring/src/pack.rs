//! Wraps a core module, as compilers produce it, into a component that pingward loads.

use kernel::base::plain;
use wasm_encoder::{ComponentSection as _, CustomSection};
use wasm_metadata::{AddMetadata, AddMetadataField};
use wasmparser::{KnownCustom, Parser, Payload};

/// Longest name of a compiler that is shown, bytes.
const COMPILER_BYTES: usize = 200;

/// Metadata in a component, for people only: pingward does not evaluate it.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Label {
    /// The package's name.
    pub name: String,
    /// The package's version.
    pub version: String,
    /// A description in one line; may be empty.
    pub description: String,
}

/// Why a core module cannot become a component.
#[derive(Debug, thiserror::Error)]
pub enum PackError {
    /// The module contains no component type.
    #[error(
        "this module was not built against wit/policy.wit: export a policy with `pingward_sdk::export_ban!`, `export_reward!`, \
         `export_signing!` or `export_check!`"
    )]
    NoWorld,
    /// wit-component rejects the module.
    #[error("cannot wrap the module into a component: {reason}")]
    Wrap {
        /// The message of wit-component.
        reason: String,
    },
}

/// Wraps a core module and adds the label to the component. Deterministic: equal inputs give equal bytes.
///
/// # Errors
/// The module was not built for a world of `wit/policy.wit`, or wit-component rejects it.
pub fn pack(module: &[u8], label: &Label) -> Result<Vec<u8>, PackError> {
    let has_world = Parser::new(0).parse_all(module).any(|payload| {
        matches!(payload, Ok(Payload::CustomSection(section)) if section.name().starts_with("component-type"))
    });
    if !has_world {
        return Err(PackError::NoWorld);
    }

    let wrap = |error| PackError::Wrap { reason: format!("{error:#}") };
    let mut encoder = wit_component::ComponentEncoder::default();
    let component = encoder.validate(true).module(module).and_then(|encoder| encoder.encode()).map_err(wrap)?;
    label_component(&component, label, None)
}

/// Writes the label into a component. `revision` identifies the sources that the component was built from.
pub(crate) fn label_component(component: &[u8], label: &Label, revision: Option<&str>) -> Result<Vec<u8>, PackError> {
    let mut metadata = AddMetadata::default();
    metadata.name = AddMetadataField::Set(label.name.clone());
    let mut labelled = metadata.to_wasm(component).map_err(|error| PackError::Wrap { reason: format!("{error:#}") })?;

    let description = Some(label.description.as_str()).filter(|text| !text.is_empty());
    // The order of the annotations is part of the component's digest.
    for (name, text) in [("description", description), ("revision", revision), ("version", Some(&label.version))] {
        if let Some(text) = text {
            CustomSection { name: name.into(), data: text.as_bytes().into() }.append_to_component(&mut labelled);
        }
    }
    Ok(labelled)
}

/// Name and version of the compiler, as it recorded them in the component's first core module. The text comes from the
/// file and proves nothing. `None` if that module names no compiler, as in components with an interpreter.
pub fn compiler_of(component: &[u8]) -> Option<String> {
    let payloads = Parser::new(0).parse_all(component).map_while(Result::ok);
    let mut first_module = payloads
        .skip_while(|payload| !matches!(payload, Payload::ModuleSection { .. }))
        .take_while(|payload| !matches!(payload, Payload::End(_)));
    let producers = first_module.find_map(|payload| {
        let Payload::CustomSection(section) = payload else { return None };
        let KnownCustom::Producers(producers) = section.as_known() else { return None };
        Some(producers)
    })?;

    let tools = producers.into_iter().map_while(Result::ok).find(|field| field.name == "processed-by")?.values;
    // The other tools generate the bindings and wrap the module.
    let compiler = tools.into_iter().map_while(Result::ok).find(|tool| !tool.name.starts_with("wit-"))?;
    Some(plain::shortened(&format!("{} {}", compiler.name, compiler.version), COMPILER_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_component_names_its_compiler_but_not_that_of_an_interpreter() {
        let rust = include_bytes!("../../../../plugins/prebuilt/ban-strikes.wasm");
        let c = include_bytes!("../../../../plugins/prebuilt/cookbook/cosmos-window-c.wasm");
        let javascript = include_bytes!("../../../../plugins/prebuilt/cookbook/ripe-atlas-js.wasm");

        assert!(compiler_of(rust).unwrap().starts_with("rustc 1."));
        assert!(compiler_of(c).unwrap().contains("clang "));
        assert_eq!(compiler_of(javascript), None);
        assert_eq!(compiler_of(b"no component"), None);
    }
}
