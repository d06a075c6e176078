//! Submits records, and forges them with the keys of validators.

use api::json::to_json;
use api::records::RecordView;
use kernel::LogIndex;
use kernel::base::envelope::ATTESTATION_TYPE;
use kernel::model::records::certificate::leaves;
use kernel::model::records::{Attestation, Certificate, Record, SealedBatch, Verdict, tree};
use net::keys::NodeKey;
use serde_json::{Value, json};
use wire::records::record_with_proof;

use super::{Site, run, until};

/// Submits a record to a node and waits until a quorum has signed it. Returns its digest.
pub fn seal_record(site: &Site, text: &str) -> String {
    std::fs::write(site.folder.join("note.txt"), text).unwrap();
    until("a sealed record", || {
        let arguments = ["record", "submit", "note.txt", "--config", "node.toml", "--output", "json"];
        let output = run(&site.folder, &arguments);
        let answer: Value = serde_json::from_slice(&output.stdout).ok()?;
        (answer.get("state")? == "signed").then(|| answer.get("digest").and_then(Value::as_str).unwrap().to_owned())
    })
}

/// The line of an export with a record that the cluster never saw. These validators sign it in the name of a set, with
/// the same number for the record and its batch. It takes the place that follows the `real` line.
pub fn forge_record(real: &Value, signers: &[&Site], set_version: u64, number: u64) -> String {
    let view: RecordView = serde_json::from_value(real["record"].clone()).unwrap();
    let signed = view.certificate.unwrap();
    let record = Record::new(view.author.parse().unwrap(), format!("{}\nforged", view.header.unwrap()).into(), None);

    let attestation = Attestation {
        cluster: signed.cluster.parse().unwrap(),
        batch: number,
        attempt: 0,
        set_version,
        policy: signed.policy.parse().unwrap(),
        first_sequence: number,
        count: 1,
        root: tree::root(leaves(number, [(record.digest(), &Verdict::Signed)])),
    };
    let keys = signers.iter().map(|site| NodeKey::load(&site.folder.join("node.key")).unwrap());
    let mut signatures: Vec<_> =
        keys.map(|key| (key.id(), key.sign(ATTESTATION_TYPE, &attestation.payload()))).collect();
    signatures.sort_unstable_by_key(|(node, _)| *node);

    let (genesis, position) = real["place"].as_str().unwrap().split_once(':').unwrap();
    let previous: u64 = position.split('-').next().unwrap().parse().unwrap();
    let batch = SealedBatch {
        log_index: LogIndex(previous + 1),
        previous: LogIndex(previous),
        ordered_ms: view.ordered_ms,
        certificate: Certificate { attestation, signatures, times: None },
        verdicts: vec![Verdict::Signed],
        records: vec![record.into()],
    };

    let record = to_json(&RecordView::of(&record_with_proof(&batch, 0).unwrap()));
    json!({ "place": format!("{genesis}:{}-0", previous + 1), "record": record }).to_string()
}
