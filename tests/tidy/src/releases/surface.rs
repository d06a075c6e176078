//! Lists what the product offers, one fact in each line. It reads checked-in files, so it needs no build of the product.
//! Other tests keep those files up to date.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::read;
use crate::root;

pub const FEATURES: &str = "rules.txt";

/// The lines of each file of a release, by the file's name.
pub type Surface = BTreeMap<String, Vec<String>>;

/// The contents of the files that describe the product.
pub struct Sources {
    pub commands: String,
    pub api: Value,
    pub settings_page: String,
    pub features: String,
}

impl Sources {
    pub fn read() -> Self {
        let text = |path| read(&root().join("host").join(path));
        Self {
            commands: text("cli/snapshots/commands.txt") + &text("follower-cli/snapshots/commands.txt"),
            api: serde_json::from_str(&text("runtime/rest/assets/openapi.json")).unwrap(),
            settings_page: text("docs/reference/settings.md"),
            features: text("kernel/src/machine/features/table.rs"),
        }
    }

    pub fn surface(&self) -> Surface {
        Surface::from([
            ("commands.txt".into(), self.commands.lines().map(String::from).collect()),
            ("routes.txt".into(), routes(&self.api)),
            ("fields.txt".into(), fields(&self.api)),
            ("keys.txt".into(), keys(&self.settings_page)),
            (FEATURES.into(), features(&self.features)),
        ])
    }
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Each route with the name that generated clients give it, its parameters, its body and its successful answers.
fn routes(api: &Value) -> Vec<String> {
    let mut lines = BTreeSet::new();
    for (path, methods) in entries(&api["paths"]) {
        for (method, operation) in entries(methods) {
            let route = format!("{} {path}", method.to_uppercase());
            lines.insert(format!("{route} id {}", operation["operationId"].as_str().unwrap()));
            for parameter in items(&operation["parameters"]) {
                let [place, name] = ["in", "name"].map(|field| parameter[field].as_str().unwrap());
                add_schema(&format!("{route} {place} {name}"), &parameter["schema"], &mut lines);
            }
            for (media_type, content) in entries(&operation["requestBody"]["content"]) {
                add_schema(&format!("{route} body {media_type}"), &content["schema"], &mut lines);
            }
            for (status, response) in entries(&operation["responses"]).filter(|(status, _)| status.starts_with('2')) {
                for (media_type, content) in entries(&response["content"]) {
                    add_schema(&format!("{route} {status} {media_type}"), &content["schema"], &mut lines);
                }
            }
        }
    }
    lines.into_iter().collect()
}

fn fields(api: &Value) -> Vec<String> {
    let mut lines = BTreeSet::new();
    for (name, schema) in entries(&api["components"]["schemas"]) {
        add_schema(name, schema, &mut lines);
    }
    lines.into_iter().collect()
}

/// Adds a line for each type and each choice of a value, and for those of the values within it.
fn add_schema(name: &str, schema: &Value, lines: &mut BTreeSet<String>) {
    let reference = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next());
    let mut types: Vec<&str> = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str).collect();
    types.extend(reference);
    let alternatives: Vec<&Value> = items(&schema["oneOf"]).chain(items(&schema["anyOf"])).collect();
    if types.is_empty() && alternatives.is_empty() {
        types.push("any");
    }
    // No client breaks if a value is no longer null.
    lines.extend(types.iter().filter(|kind| **kind != "null").map(|kind| format!("{name}: {kind}")));
    lines.extend(items(&schema["enum"]).map(|choice| format!("{name} = {choice}")));
    for alternative in alternatives {
        add_schema(name, alternative, lines);
    }
    for (field, inner) in entries(&schema["properties"]) {
        add_schema(&format!("{name}.{field}"), inner, lines);
    }
    for (keyword, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
        if schema[keyword].is_object() {
            add_schema(&format!("{name}{suffix}"), &schema[keyword], lines);
        }
    }
}

/// Each key of the config, and the words that it takes as its value.
fn keys(settings_page: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for row in settings_page.lines().filter_map(|line| line.strip_prefix("| `")) {
        let cells: Vec<&str> = row.split(" | ").collect();
        let (key, values) = (cells[0].trim_end_matches('`'), cells[3]);
        lines.push(key.to_owned());
        lines.extend(values.split('`').skip(1).step_by(2).map(|word| format!("{key} = {word}")));
    }
    lines
}

/// Each feature after its level, in the order of the table.
fn features(source: &str) -> Vec<String> {
    let table = source.lines().skip_while(|line| *line != "features! {").skip(1).take_while(|line| *line != "}");
    let rows = table.map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//"));
    let feature = |row: &str| {
        let parts = row.strip_suffix(',').and_then(|row| row.split_once(" = "));
        let (name, level) = parts.unwrap_or_else(|| panic!("table.rs: write `{row}` as `Name = LEVEL,`"));
        format!("{level} {name}")
    };
    rows.map(feature).collect()
}
