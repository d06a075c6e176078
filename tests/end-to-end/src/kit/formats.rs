//! Checks that this version reads all data in the data folders of a storage format. `formats/N` contains files
//! written by the release that introduced format N, compressed with zlib, and in `expected` the responses of its API.

mod level_13;
mod level_14;

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{Process, Site, get, try_get, until};

fn formats_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("formats")
}

pub fn newest_format() -> u32 {
    let names = std::fs::read_dir(formats_folder()).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter_map(|name| name.to_str()?.parse().ok()).max().unwrap()
}

/// Decompresses all files of a folder into another one.
fn unpack(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap().path();
        if entry.is_dir() {
            unpack(&entry, &to.join(entry.file_name().unwrap()));
            continue;
        }
        if entry.extension().is_none_or(|extension| extension != "z") {
            continue;
        }
        let bytes = miniz_oxide::inflate::decompress_to_vec_zlib(&std::fs::read(&entry).unwrap()).unwrap();
        let file = to.join(entry.file_stem().unwrap());
        std::fs::write(&file, bytes).unwrap();
        set_mode(&file, 0o600);
    }
    set_mode(to, 0o700);
}

fn set_mode(path: &Path, mode: u32) {
    use std::os::unix::fs::PermissionsExt as _;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

fn expected(format: &Path, what: &str) -> Value {
    let text = std::fs::read(format.join("expected").join(format!("{what}.json"))).unwrap();
    serde_json::from_slice(&text).unwrap()
}

/// Whether `now` has all fields of `then`, with the same values. It may have more fields.
fn contains_fields(now: &Value, then: &Value) -> bool {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            then.iter().all(|(key, then)| now.get(key).is_some_and(|now| contains_fields(now, then)))
        }
        (Value::Array(now), Value::Array(then)) => {
            now.len() == then.len() && now.iter().zip(then).all(|(now, then)| contains_fields(now, then))
        }
        (now, then) => now == then,
    }
}

/// Verifies the files of a format, and starts a node with them and with new addresses.
fn start(format: &Path, site: &Site) -> Process {
    unpack(&format.join(&site.name), &site.folder);
    let report = site.doctor();
    let files: Vec<_> = report.lines().filter(|line| line.contains(".redb")).collect();
    assert!(
        !files.is_empty() && files.iter().all(|line| line.ends_with("is intact")),
        "{}: {report}",
        format.display()
    );
    site.start()
}

/// Starts a node of a cluster that release 0.14.0 has created. Its four validators were added one by one; the first
/// has sealed record 1 alone, and all four record 2.
pub fn start_in_cluster_of_four(site: &Site) -> Process {
    start(&formats_folder().join("14/four-validators"), site)
}

/// Checks that the rows of a payout open, and that its name is still closed.
fn check_payout(format: &Path, site: &Site) {
    let was = expected(format, "payout");
    let name = was["payout"]["name"].as_str().unwrap();
    let other_terms = super::run_err(&site.folder, &["payout", "close", name, "--minimum", "987654", "--yes"]).1;
    assert!(other_terms.contains("[other_terms]"), "{other_terms}");
    let now = get(&site.api, &format!("/v1/payouts/{name}/rows"));
    assert!(!was["rows"].as_array().unwrap().is_empty());
    assert!(["payout", "rows"].iter().all(|part| contains_fields(&now[*part], &was[*part])), "{now}, was {was}");
    assert_eq!(get(&site.api, "/v1/payouts")["total_points"], was["payout"]["points"]);
}

/// Starts the nodes of a format. They must give the stored answers, continue their work and pass an audit.
pub fn check_format(number: u32) {
    let format = formats_folder().join(number.to_string());
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    // The config must not change the stored settings.
    site.edit_config(&format!("interval_ms = {}", super::stretched(500)), "interval_ms = 500");
    let running = start(&format, &site);
    let was = expected(&format, "rounds");
    let rounds = get(&site.api, "/v1/rounds?after=0&limit=1000");
    for then in was["rounds"].as_array().unwrap() {
        let now = rounds["rounds"].as_array().unwrap().iter().find(|now| now["round"] == then["round"]);
        assert!(now.is_some_and(|now| contains_fields(now, then)), "{}: {then}, now {now:?}", format.display());
    }
    let bans = get(&site.api, "/v1/bans");
    assert!(contains_fields(&bans["bans"], &expected(&format, "bans")["bans"]), "{bans}");
    let settings = get(&site.api, "/v1/settings");
    assert!(contains_fields(&settings["settings"], &expected(&format, "settings")["settings"]), "{settings}");
    let rewards = get(&site.api, "/v1/rewards");
    for then in expected(&format, "rewards")["rewards"].as_array().unwrap() {
        let now = rewards["rewards"].as_array().unwrap().iter().find(|now| now["node"] == then["node"]).unwrap();
        assert_eq!((&now["claimed"], &now["penalties"]), (&then["claimed"], &then["penalties"]));
        assert!(now["earned"].as_i64() >= then["earned"].as_i64(), "{now}, was {then}");
    }
    if format.join("expected/outages.json").exists() {
        let outages = get(&site.api, "/v1/outages?node=follower-2");
        assert!(contains_fields(&outages, &expected(&format, "outages")), "{outages}");
    }
    if format.join("expected/payout.json").exists() {
        check_payout(&format, &site);
    }
    match number {
        14 => level_13::check_features(&site.api),
        15 => level_14::check_features(&site.api),
        _ => {}
    }

    let records = expected(&format, "records");
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let follower = Site::of_follower(folder.path(), "follower-1", &site);
    let _nodes = [&validator, &follower].map(|node| start(&format, node));
    for node in [&validator, &follower] {
        let all = until("the records", || {
            let all = try_get(&node.api, "/v1/records")?;
            all["records"].as_array().is_some_and(|records| !records.is_empty()).then_some(all)
        });
        assert!(contains_fields(&all["records"], &records["records"]), "{}: {all}", node.name);
    }
    let earned = |rewards: &Value| rewards["total_issued"].as_i64();
    let before = earned(&rewards);
    until("the follower to be paid again", || (earned(&get(&site.api, "/v1/rewards")) > before).then_some(()));
    // A node that rejects its records fetches them again, which would hide the fault.
    for name in ["data/records.redb.damaged", "data/records.segments.damaged"] {
        assert!([&validator, &follower].iter().all(|node| !node.folder.join(name).exists()));
    }
    let audit = site.run_ok(&["audit"]);
    assert!(audit.contains("the creation of the cluster") && audit.contains("confirmed: no"), "{audit}");
    drop(running);
}
