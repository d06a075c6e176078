use std::collections::BTreeSet;
use std::path::Path;

use api::events::EventKind;
use api::header::Header;
use api::payload::{ClaimPayload, PayloadKind, TransferPayload};
use axum::body::Body;
use axum::http::Request;
use follower::announced_policies::{PolicyChange, PolicyChangeKind};
use kernel::model::checks::CheckOutcome;
use kernel::model::members::{OwnerChange, Window};
use kernel::model::policies::Slot;
use kernel::model::rounds::Presence;
use kernel::replay::shadow::RoundDifference;
use kernel::{Amount, Claimed, ClusterEvent, Digest, MemberStatus, Points, RoundId, Standing, Term};
use serde_json::{Value, json};
use test_support::openapi::{check_value, described_content, schema};
use wire::message::{CheckLine, FollowerStatus, OwnChecks};

use super::rig::{Rig, key};
use crate::description::{openapi, openapi_text};

pub fn api_description() -> Value {
    serde_json::from_str(&openapi_text(&openapi())).unwrap()
}

/// All methods and paths of the description.
pub fn operations(api: &Value) -> Vec<(String, String, Value)> {
    let paths = api["paths"].as_object().unwrap();
    let of_path = |(path, item): (&String, &Value)| {
        let methods = item.as_object().unwrap().iter();
        methods.map(|(method, operation)| (method.to_uppercase(), path.clone(), operation.clone())).collect::<Vec<_>>()
    };
    paths.iter().flat_map(of_path).collect()
}

#[tokio::test]
async fn the_description_is_served() {
    let rig = Rig::new().await;
    let served = rig.read("/openapi.json").await;
    assert_eq!(served, api_description());
    assert!(served["openapi"].as_str().unwrap().starts_with("3.1"));
}

#[tokio::test]
async fn every_described_operation_exists_and_every_change_needs_an_operator_or_a_signature() {
    let rig = Rig::new().await;
    for (method, path, operation) in operations(&api_description()) {
        let real = path.replace("{node}", &key(1).id().to_string()).replace("{key}", "treasury");
        let real = real
            .replace("{name}", "ada")
            .replace("{slot}", "ban")
            .replace("{round}", "1")
            .replace("{digest}", &"0".repeat(64));
        // These streams do not end.
        if ["/v1/events", "/v1/records/watch"].contains(&path.as_str()) {
            continue;
        }
        let answer = rig.ask(Request::builder().method(method.as_str()).uri(&real).body(Body::empty()).unwrap()).await;
        let is_problem = answer.headers["content-type"] == "application/problem+json";
        let code = if is_problem { answer.code() } else { String::new() };
        assert!(code != "unknown_route" && code != "wrong_method", "{method} {path}: {}", answer.text);
        let is_admin = operation["security"].is_array();
        assert_eq!(is_admin, code == "no_token", "{method} {path} without a token: {}", answer.text);
        let is_signed = ["/v1/evidence", "/v1/records"].contains(&path.as_str())
            || PayloadKind::ALL.iter().any(|kind| kind.path == path);
        assert!(method == "GET" || is_admin || is_signed, "{method} {path} changes the cluster without authentication");
        assert!(
            operation["responses"]["default"]["content"]["application/problem+json"].is_object(),
            "{method} {path}"
        );
        assert!(
            operation["summary"].is_string() || operation["description"].is_string(),
            "{method} {path} has no description"
        );
    }
}

#[test]
fn every_reference_in_the_description_is_valid() {
    fn walk(value: &Value, api: &Value) {
        match value {
            Value::Object(object) => {
                if let Some(reference) = object.get("$ref").and_then(Value::as_str) {
                    let pointer = reference.strip_prefix('#').unwrap();
                    assert!(api.pointer(pointer).is_some(), "{reference} does not exist");
                }
                object.values().for_each(|value| walk(value, api));
            }
            Value::Array(values) => values.iter().for_each(|value| walk(value, api)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    let api = api_description();
    walk(&api, &api);
}

/// The rules of OpenAPI that generators of clients depend on.
#[test]
fn every_operation_has_an_id_of_its_own_and_complete_responses() {
    let api = api_description();
    let mut ids = BTreeSet::new();
    for (method, path, operation) in operations(&api) {
        let what = format!("{method} {path}");
        let id = operation["operationId"].as_str().unwrap();
        assert!(ids.insert(id.to_owned()), "{what}: set another `operation_id`, {id} is taken");
        for (status, response) in operation["responses"].as_object().unwrap() {
            let description = response["description"].as_str().unwrap_or_default();
            assert!(!description.is_empty(), "{what}: {status} has no description");
            if !status.starts_with(['2', '3']) {
                let content = &response["content"]["application/problem+json"]["schema"];
                assert_eq!(*content, schema("Problem"), "{what}: {status}");
            }
        }
        let parameters = operation["parameters"].as_array().cloned().unwrap_or_default();
        let in_path = parameters.iter().filter(|parameter| parameter["in"] == "path");
        let in_path: BTreeSet<&str> = in_path.map(|parameter| parameter["name"].as_str().unwrap()).collect();
        let segments = path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
        assert_eq!(in_path, segments.collect::<BTreeSet<_>>(), "{what}");
    }
}

/// The fields of all component schemas, as `Schema.field`.
fn described_fields(api: &Value) -> Vec<(String, &Value)> {
    let schemas = api["components"]["schemas"].as_object().unwrap();
    let fields = schemas.iter().flat_map(|(schema, value)| {
        let fields = value["properties"].as_object().into_iter().flatten();
        fields.map(move |(name, field)| (format!("{schema}.{name}"), field))
    });
    fields.collect()
}

#[test]
fn every_key_and_digest_has_a_pattern() {
    let api = api_description();
    let mut found = 0;
    for (name, field) in described_fields(&api) {
        let text = if field["type"] == "array" { &field["items"] } else { field };
        let is_text = text["type"] == "string" || text["type"] == json!(["string", "null"]);
        // In a description, `no_digest` is the name of something else.
        let description = field["description"].as_str().unwrap_or_default().to_lowercase().replace("_digest", "");
        let is_id = ["public key", "sha-256", "digest", "id#genesis"].iter().any(|words| description.contains(words));
        if is_text && (is_id || name.ends_with("digest")) {
            assert!(text["pattern"].is_string(), "add {name} to `pattern` in tests/description.rs");
            found += 1;
        }
    }
    assert!(found > 50, "only {found} fields were checked");
}

/// Two types with the same name would replace each other in the description, without any error.
#[test]
fn the_names_of_described_types_are_unique() {
    let mut names = BTreeSet::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for folder in ["host/api", "host/runtime/rest", "host/routes", "host/runtime/records", "tests/api"] {
        for path in test_support::files(&root.join(folder).join("src"), ".rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            for item in text.split("ToSchema)]\n").skip(1) {
                let word_after = |start: &str| {
                    let word = item.split_once(start)?.1.split(|c: char| !c.is_alphanumeric()).next()?;
                    Some(word.to_owned())
                };
                let attributes = item.split('{').next().unwrap();
                let renamed = attributes.contains("schema(as = ").then(|| word_after("schema(as = ")).flatten();
                let start = if attributes.contains("struct ") { "struct " } else { "enum " };
                let name = renamed.or_else(|| word_after(start)).unwrap();
                assert!(names.insert(name.clone()), "{}: add `#[schema(as = …)]` to {name}", path.display());
            }
        }
    }
    assert!(names.len() > 100, "only {} types were found", names.len());
}

/// Generators read an object without fields as one that is always empty, and many cannot read `allOf`.
#[test]
fn every_object_has_fields_or_is_a_map() {
    let api = api_description();
    let schemas = api["components"]["schemas"].as_object().unwrap().iter();
    let schemas = schemas.map(|(name, schema)| (name.clone(), schema));
    for (name, schema) in schemas.chain(described_fields(&api)) {
        assert!(schema["allOf"].is_null(), "{name}");
        let has_fields = schema["properties"].is_object() || !schema["additionalProperties"].is_null();
        assert!(schema["type"] != "object" || has_fields, "{name}");
    }
}

#[tokio::test]
async fn texts_have_the_described_types() {
    let rig = Rig::new().await;
    for path in ["/", "/livez", "/metrics", "/openapi.json"] {
        for accept in ["*/*", "application/openmetrics-text"] {
            let answer = rig.ask(Request::get(path).header("accept", accept).body(Body::empty()).unwrap()).await;
            let content_type = answer.headers["content-type"].to_str().unwrap();
            let content = described_content("GET", path, answer.status.as_u16(), content_type);
            assert!(content.is_object(), "{path}: {content_type}");
        }
    }
}

#[test]
fn signed_payloads_match_their_schemas() {
    let cluster = format!("lab#{}", "07".repeat(16));
    let record =
        Header { cluster: cluster.clone(), nonce: "1".into(), expires_ms: 5 }.payload(b"the body\nof a record");
    let header = record.split(|byte| *byte == b'\n').next().unwrap();
    check_value("a record's header", &schema("RecordHeader"), &serde_json::from_slice(header).unwrap());
    let to = key(1).id().to_string();
    for amount in [json!(5), json!("all")] {
        let claim = json!({ "cluster": cluster, "sequence": 1, "expires_ms": 5, "amount": amount, "to": to });
        check_value("a claim", &schema("ClaimPayload"), &claim);
        assert!(serde_json::from_value::<ClaimPayload>(claim).is_ok(), "{amount}");
    }
    let transfer = json!({ "cluster": cluster, "sequence": 1, "expires_ms": 5, "amount": 5, "to": to });
    check_value("a transfer", &schema("TransferPayload"), &transfer);
    assert!(serde_json::from_value::<TransferPayload>(transfer).is_ok());
}

#[tokio::test]
async fn the_data_of_every_event_matches_its_schema() {
    let mut rig = Rig::new().await.with_followers(2).await;
    rig.settle(&[1]).await;
    rig.settle(&[1]).await;
    let node = key(1).id();
    let settings = json!({ "settings": { "round.interval_ms": 5000 } });
    assert!(rig.operate("PUT", "/v1/settings", &settings).await.status.is_success());
    let class = format!("/v1/nodes/{node}/class");
    assert!(rig.operate("PUT", &class, &json!({ "class": 2 })).await.status.is_success());
    rig.close_payout("may").await;
    rig.publish();

    // Events that this rig does not cause.
    let claimed = Claimed { amount: Amount::All, paid: Points(3), earned: Points(0), wallet: Points(3) };
    for event in [
        ClusterEvent::Claimed { node, answer: Ok(claimed) },
        ClusterEvent::Claimed { node, answer: Err((Points(1), Points(2))) },
        ClusterEvent::AskOperator { round: RoundId(3), rounds: 10 },
        ClusterEvent::Leader { term: Term(2), leader: node },
        ClusterEvent::Validators { version: 1 },
        ClusterEvent::Owner {
            node,
            now_ms: 5,
            change: OwnerChange::MaintenanceEnded(Window { start_ms: 6, end_ms: 7 }),
        },
    ] {
        rig.group.read(|state| rig.events.publish_cluster_event(&event, state));
    }
    rig.events.publish_sealed_batch(5, (1, 1, 2), 0, 4);
    rig.events.publish_stuck_batch(5, 2, "1 of 3 signatures");
    rig.events.publish_clock_offset(5, -90_000);
    rig.events.publish_warning(1, RoundId(2), &key(1).id(), None, "1 of 5 misses");
    let difference = RoundDifference {
        round: RoundId(3),
        differing_points: 1,
        differing_standings: 0,
        real_points: Points(20),
        simulated_points: Points(10),
        fault: None,
    };
    rig.events.publish_shadow_round(Slot::Ban, Digest::of(b"policy"), &difference, 5);
    let status = MemberStatus {
        node,
        round: RoundId(3),
        presence: Presence::Unknown,
        standing: Standing::Good,
        reason: String::new(),
        earned: Points(3),
        wallet: Points(0),
        until: None,
    };
    let line = CheckLine {
        reason: 1,
        observer: "super-1".into(),
        outcome: CheckOutcome::Failed,
        text: "answered 404".into(),
        tried: None,
        duration_us: 9,
    };
    let checks = Some(OwnChecks { is_enforced: true, lines: vec![line] });
    rig.events.publish_status(
        5,
        &FollowerStatus { status, until_ms: None, warning: None, checks, maintenance: None, state: None },
    );
    let kind = PolicyChangeKind::Cancelled;
    rig.events.publish(
        EventKind::Policy,
        5,
        PolicyChange { slot: Slot::Ban, policy: None, round: None, kind }.event(5),
    );

    let api = api_description();
    let mut kinds = BTreeSet::new();
    for event in rig.events.stored() {
        let schema = &api["components"]["schemas"]["EventData"]["properties"][event.kind.name()];
        check_value(event.kind.name(), schema, &serde_json::from_str(event.data()).unwrap());
        kinds.insert(event.kind);
    }
    assert_eq!(kinds, BTreeSet::from(EventKind::ALL));
}

#[test]
fn a_route_names_the_roles_that_serve_it() {
    let api = serde_json::json!(openapi());
    let text = |method: &str, path: &str| api["paths"][path][method]["description"].to_string();

    assert!(text("post", "/v1/claims").contains("Only supers serve"));
    assert!(text("post", "/v1/records").contains("Only followers and validators serve"));
    assert!(!text("get", "/v1/records").contains("serve this route"));
}

#[test]
fn the_checked_in_description_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../host/runtime/rest/assets/openapi.json");
    test_support::assert_snapshot("openapi", &path, &openapi_text(&openapi()));
}
