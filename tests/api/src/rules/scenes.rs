//! Clusters in the states that changes need. Together, they have a sample of every change.

use std::any::Any;

use api::payload::{ApprovalPayload, ApproversPayload, ChangeApprovalPayload};
use axum::body::Body;
use axum::http::Request;
use axum::{Extension, Router};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use config::builtin;
use kernel::base::envelope::ATTESTATION_TYPE;
use kernel::model::records::{Attestation, EarlierSets};
use kernel::{Command, Digest, Genesis, Leave};
use raft::Group;
use rest::access::OperatorAuth;
use serde_json::{Value, json};

use super::Operation;
use super::samples::{Repeat, Sample, rig, samples};
use crate::approvals::list;
use crate::listed_texts::{node, with_checked_list};
use crate::pair::pair;
use crate::rig::{Answer, Rig, TOKEN, ask, id, key, sign};
use crate::stage::form;

/// The name of a scene.
#[derive(Clone, Copy)]
pub enum Subject {
    Everyday,
    Policies,
    Validators,
    DepartedMember,
    Checks,
    WrongClock,
    Supers,
}

impl Subject {
    pub const ALL: [Self; 7] = [
        Self::Everyday,
        Self::Policies,
        Self::Validators,
        Self::DepartedMember,
        Self::Checks,
        Self::WrongClock,
        Self::Supers,
    ];

    pub async fn scene(self) -> Scene {
        match self {
            Self::Everyday => Box::pin(everyday()).await,
            Self::Policies => Box::pin(policies()).await,
            Self::Validators => Box::pin(validators()).await,
            Self::DepartedMember => Box::pin(departed_member()).await,
            Self::Checks => Box::pin(checks()).await,
            Self::WrongClock => Box::pin(wrong_clock()).await,
            Self::Supers => Box::pin(supers()).await,
        }
    }
}

/// A running cluster, and the changes that succeed in it.
pub struct Scene {
    pub samples: Vec<Sample>,
    pub group: Group,
    router: Router,
    /// Keeps the supers running.
    _supers: Box<dyn Any>,
}

impl Scene {
    fn of(rig: Rig, samples: Vec<Sample>) -> Self {
        Self { samples, group: rig.group.clone(), router: rig.router.clone(), _supers: Box::new(rig) }
    }

    /// `query` is empty, or begins with `?`.
    pub async fn send(&self, sample: &Sample, query: &str, idempotency_key: Option<&str>) -> Answer {
        let all = Operation::all();
        let operation = all.iter().find(|operation| operation.id() == sample.operation).unwrap();
        let path = operation.path_with(&sample.node);

        let request = Request::builder().method(operation.method.as_str()).uri(format!("{path}{query}"));
        let request = request.header("authorization", format!("Bearer {TOKEN}"));
        let request = idempotency_key.into_iter().fold(request, |request, key| request.header("idempotency-key", key));
        let request = if operation.described["requestBody"]["content"]["multipart/form-data"].is_object() {
            request.header("content-type", "multipart/form-data; boundary=x").body(as_form(&sample.body))
        } else {
            request.body(Body::from(sample.body.to_string()))
        };
        ask(&self.router, request.unwrap()).await
    }
}

fn as_form(fields: &Value) -> Body {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), String::from);
    let texts: Vec<_> = fields.as_object().unwrap().iter().map(|(name, value)| (name, text(value))).collect();
    let parts: Vec<_> = texts.iter().map(|(name, text)| (name.as_str(), text.as_bytes())).collect();
    Body::from(form(&parts))
}

/// A change without a node in its path.
fn plain(operation: &'static str, body: Value) -> Sample {
    Sample::new(operation, String::new(), body)
}

async fn everyday() -> Scene {
    let rig = rig().await;
    let samples = samples(&rig).await;
    Scene::of(rig, samples)
}

/// Two of the keys 61 to 63 must approve policies and settings, and a setting waits for them.
async fn policies() -> Scene {
    let rig = Rig::new().await.with_followers(1).await;
    let mut approvers = list(1, 2);
    approvers["require"] = json!(["settings"]);
    rig.send::<ApproversPayload>(&[61, 62], approvers).await.ok();
    let setting = json!({ "settings": { "guardrails.notice_rounds": 77 } });
    assert_eq!(rig.operate("PUT", "/v1/settings", &setting).await.code(), "not_approved");
    let request = rig.read("/v1/approvers").await["requests"][0].take();

    let upload = |config: &str| json!({ "builtin": builtin::BAN.name, "config": config });
    let digest = Digest::of_policy(Digest::of(builtin::BAN.component), Digest::of(b"{}")).to_string();
    let policy = rig.payload(&json!({ "slot": "ban", "policy": digest }));
    let change = rig.payload(&json!({ "request": request["number"], "change": request["change"] }));
    let samples = vec![
        plain("stage", upload("{}")).with_other_body(upload(r#"{"ban":30}"#)),
        plain("approve_policy", json!(sign::<ApprovalPayload>(&[61, 62], &policy))).with_repeat(Repeat::Harmless),
        plain("activate", json!({ "digest": digest })),
        plain("approve_change", json!(sign::<ChangeApprovalPayload>(&[61, 62], &change))).with_repeat(Repeat::Harmless),
        plain("set_approvers", json!(sign::<ApproversPayload>(&[62, 63], &rig.payload(&list(2, 3))))),
        plain("reset_approvers", json!({ "reason": "the keys are lost" })),
        plain("rollback", json!({ "reason": "asked" })),
    ];

    // Only the admin socket may reset the approvers.
    let router = rig.socket.clone().layer(Extension(OperatorAuth::Socket));
    Scene { router, ..Scene::of(rig, samples) }
}

/// The validator with the key 120 has signed two roots for one batch.
async fn validators() -> Scene {
    let rig = Rig::new().await;
    let earlier_keys = rig.read("/v1/directory").await;
    rig.operate("POST", "/v1/validators", &json!({ "node": id(120), "address": "127.0.0.1:7201" })).await.ok();
    let keys = rig.read("/v1/directory").await;

    let attested = |root: &[u8]| {
        let attestation = Attestation {
            cluster: rig.group.read(|state| state.group.cluster.clone()),
            batch: 1,
            attempt: 0,
            set_version: 1,
            policy: Digest::of(b"policy"),
            first_sequence: 1,
            count: 1,
            root: Digest::of(root),
        };
        let payload = attestation.payload();
        let signature = key(120).sign(ATTESTATION_TYPE, &payload);
        json!({ "payload": STANDARD.encode(&payload), "signature": STANDARD.encode(signature.0) })
    };
    let evidence = json!({ "validator": id(120), "one": attested(b"one"), "other": attested(b"other") });

    let earlier = Genesis([3; 16]);
    rig.decide(kernel::Operation::ImportSets(vec![EarlierSets::new(earlier, vec![(1, vec![key(121).id()])])])).await;
    let reopening = json!({ "set": format!("{earlier}:1"), "until_ms": rig.group.now_ms() });

    let samples = vec![
        plain("reopen_set", reopening),
        plain("import_sets", keys).with_other_body(earlier_keys),
        plain("evidence", evidence).with_repeat(Repeat::Refused("unknown_validator")),
    ];
    Scene::of(rig, samples)
}

/// Follower 1 has left the queue without points.
async fn departed_member() -> Scene {
    let mut rig = Rig::new().await.with_followers(3).await;
    rig.settle(&[1]).await;
    rig.propose(Command::Leave(Leave { node: key(1).id(), now_ms: rig.group.now_ms() })).await;
    for _ in 0..5 {
        rig.settle(&[1]).await;
    }
    Scene::of(rig, vec![Sample::new("remove_node", id(1), json!({ "reason": "gone" }))])
}

/// The check's component cannot run, so its result is unknown, and the super connects to nobody.
async fn checks() -> Scene {
    let check = Sample::new("check_node", node("a.org").to_string(), json!({})).with_repeat(Repeat::Harmless);
    Scene::of(with_checked_list().await, vec![check])
}

/// The cluster's time has jumped 40 days ahead of the super's clock.
async fn wrong_clock() -> Scene {
    let mut rig = Rig::new().await.with_followers(1).await;
    let true_ms = rig.group.now_ms();
    rig.settle(&[]).await;
    rig.settle_at(&[], true_ms + 40 * 86_400_000).await;

    let mut applied = rig.group.applied();
    while rig.group.read(|state| state.clock.majority_offset_ms().is_none()) {
        applied.changed().await.unwrap();
    }
    Scene::of(rig, vec![plain("rewind_time", json!({ "time_ms": true_ms }))])
}

/// A second super waits to be added.
async fn supers() -> Scene {
    let [first, second] = pair().await;
    let node = second.key.to_string();
    let at = |address: &str| json!({ "node": node, "address": address });
    let other_super = Repeat::ByKey { other_node: first.key.to_string(), other_body: json!({}) };

    let samples = vec![
        plain("add_super", at(&second.address)).with_other_body(at("super-9:7001")),
        Sample::new("promote", node.clone(), json!({})).with_repeat(other_super),
        Sample::new("remove_super", node.clone(), json!({ "reason": "sold" })),
    ];
    Scene { samples, group: first.group.clone(), router: first.router.clone(), _supers: Box::new([first, second]) }
}

#[tokio::test]
async fn every_change_of_a_super_has_a_sample() {
    let mut covered = Vec::new();
    for subject in Subject::ALL {
        covered.extend(subject.scene().await.samples.iter().map(|sample| sample.operation));
    }
    covered.sort_unstable();

    let all = Operation::all();
    let changes = all.iter().filter(|operation| operation.is_change() && !operation.is_of_other_roles());
    let mut changes: Vec<&str> = changes.map(Operation::id).collect();
    changes.sort_unstable();
    assert_eq!(covered, changes);
}
