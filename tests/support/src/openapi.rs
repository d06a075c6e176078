//! Compares responses with the checked-in description of the API.
//!
//! This is stricter than the description: an object may have no fields but the described ones. Otherwise, a field that
//! nobody has described would never be noticed.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use jsonschema::Validator;
use parking_lot::Mutex;
use serde_json::{Value, json};

/// The description, with objects that allow no other fields.
static API: LazyLock<Value> = LazyLock::new(|| {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../host/runtime/rest/assets/openapi.json");
    let mut api: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    forbid_other_fields(&mut api["components"]["schemas"]);
    api
});

static UNDESCRIBED: Value = Value::Null;

/// Compiled schemas, by their JSON.
static VALIDATORS: Mutex<BTreeMap<String, Arc<Validator>>> = Mutex::new(BTreeMap::new());

fn forbid_other_fields(value: &mut Value) {
    match value {
        Value::Object(object) => {
            object.values_mut().for_each(forbid_other_fields);
            if object.get("properties").is_some_and(Value::is_object) {
                object.entry("additionalProperties").or_insert(false.into());
            }
        }
        Value::Array(values) => values.iter_mut().for_each(forbid_other_fields),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Checks a response with JSON. `path` is the path of the request, without its query.
///
/// # Panics
/// The description does not allow this response.
pub fn check_response(method: &str, path: &str, status: u16, content_type: &str, body: &str) {
    let what = format!("{status} of {method} {path}");
    let schema = match content_type {
        _ if body.is_empty() => return,
        "application/json" => {
            let content = described_content(method, path, status, content_type);
            assert!(content.is_object(), "{what}: the description has no such response with JSON");
            content["schema"].clone()
        }
        "application/problem+json" => schema("Problem"),
        _ => return,
    };
    check_value(&what, &schema, &serde_json::from_str(body).unwrap());
}

/// The description of a response's content; null if there is none.
pub fn described_content(method: &str, path: &str, status: u16, content_type: &str) -> &'static Value {
    let media_type = content_type.split(';').next().unwrap_or_default();
    &described_path(path)[method.to_lowercase()]["responses"][status.to_string()]["content"][media_type]
}

/// Checks a value. `what` names it in the message.
///
/// # Panics
/// The value does not match the schema.
pub fn check_value(what: &str, schema: &Value, value: &Value) {
    let validator = validator(schema);
    let errors: Vec<String> =
        validator.iter_errors(value).map(|error| format!("{}: {error}", error.instance_path())).collect();
    assert!(errors.is_empty(), "{what} does not match its schema {schema}:\n{}\n{value}", errors.join("\n"));
}

/// A reference to a component schema.
pub fn schema(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn validator(schema: &Value) -> Arc<Validator> {
    let mut validators = VALIDATORS.lock();
    let compile = || {
        let root = json!({ "allOf": [schema], "components": API["components"] });
        Arc::new(jsonschema::validator_for(&root).unwrap())
    };
    Arc::clone(validators.entry(schema.to_string()).or_insert_with(compile))
}

/// The described path that matches the path of a request; null if there is none.
fn described_path(path: &str) -> &'static Value {
    let paths = &API["paths"];
    let matches = |described: &str| {
        let (described, segments): (Vec<_>, Vec<_>) = (described.split('/').collect(), path.split('/').collect());
        described.len() == segments.len()
            && described
                .iter()
                .zip(segments)
                .all(|(described, segment)| described.starts_with('{') || *described == segment)
    };
    // A path without parameters takes precedence, as in the router.
    paths.get(path).unwrap_or_else(|| {
        let found = paths.as_object().unwrap().iter().find(|(described, _)| matches(described));
        found.map_or(&UNDESCRIBED, |(_, item)| item)
    })
}
