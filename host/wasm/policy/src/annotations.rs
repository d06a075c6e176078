//! The annotations of a component, such as its version. By the conventions of the WebAssembly tools, each is a custom
//! section of the outermost component that contains only text.

use wasmparser::{ComponentName, CustomSectionReader, KnownCustom, Parser, Payload};

/// The last annotation with this name; `None` if there is none, or if it is not UTF-8.
pub(crate) fn annotation<'a>(component: &'a [u8], name: &str) -> Option<&'a str> {
    str::from_utf8(last_section(component, name)?.data()).ok()
}

/// The digest of the sources from which a component in JavaScript or Python was built. Anybody can copy this label, so
/// it proves nothing. `None` if the component has none, as after a reproducible build.
pub fn revision_of(component: &[u8]) -> Option<&str> {
    annotation(component, "revision")
}

/// The name of the component, which is in the section with the names of its parts.
pub(crate) fn name(component: &[u8]) -> Option<&str> {
    let KnownCustom::ComponentName(names) = last_section(component, "component-name")?.as_known() else { return None };
    names
        .map_while(Result::ok)
        .find_map(|entry| if let ComponentName::Component { name, .. } = entry { Some(name) } else { None })
}

fn last_section<'a>(component: &'a [u8], name: &str) -> Option<CustomSectionReader<'a>> {
    let mut depth = 0;
    let mut last = None;
    for payload in Parser::new(0).parse_all(component).map_while(Result::ok) {
        depth += i32::from(matches!(payload, Payload::Version { .. })) - i32::from(matches!(payload, Payload::End(_)));
        if let Payload::CustomSection(section) = payload
            && depth == 1
            && section.name() == name
        {
            last = Some(section);
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_annotation_of_the_outermost_component_counts() {
        let nested = r#"(component $outer (@custom "version" "1")
            (core module $inner (@custom "version" "9") (@custom "authors" "inner")) (@custom "version" "2 ü"))"#;
        let component = wat::parse_str(nested).unwrap();
        assert_eq!((annotation(&component, "version"), annotation(&component, "authors")), (Some("2 ü"), None));
        assert_eq!(name(&component), Some("outer"));
        assert_eq!(annotation(b"no component", "version"), None);
    }
}
