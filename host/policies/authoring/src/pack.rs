//! Wraps a core module, as compilers produce it, into a component that pingward loads.

use wasm_encoder::{ComponentSection as _, CustomSection};
use wasm_metadata::{AddMetadata, AddMetadataField};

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
    let has_world = wasmparser::Parser::new(0).parse_all(module).any(|payload| {
        matches!(payload, Ok(wasmparser::Payload::CustomSection(section)) if section.name().starts_with("component-type"))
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
