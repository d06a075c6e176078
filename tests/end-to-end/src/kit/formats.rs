//! Checks that this version reads all data in the data folders of a storage format. `formats/N` contains files
//! written by the release that introduced format N, compressed with zlib, and in `expected` the responses of its API.

mod checks;
mod level_13;
mod level_14;
mod level_15;

use std::path::{Path, PathBuf};

use serde_json::Value;

use self::checks::contains_fields;
pub use self::checks::{
    assert_audit_confirms, assert_points_kept, assert_rounds_kept, assert_supers_agree, group_members, wait_for_level,
};
use super::{Process, Site, get, request, try_get, until};

fn formats_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("formats")
}

/// The numbers of the formats that have a folder, ascending.
pub fn all_formats() -> Vec<u32> {
    let names = std::fs::read_dir(formats_folder()).unwrap().map(|entry| entry.unwrap().file_name());
    let mut numbers: Vec<u32> = names.filter_map(|name| name.to_str()?.parse().ok()).collect();
    numbers.sort_unstable();
    numbers
}

pub fn newest_format() -> u32 {
    all_formats().pop().unwrap()
}

/// The folder `formats/N/NAME` of each format that has one.
pub fn folders_named(name: &str) -> Vec<PathBuf> {
    let candidates = all_formats().into_iter().map(|number| formats_folder().join(number.to_string()).join(name));
    let folders: Vec<PathBuf> = candidates.filter(|folder| folder.is_dir()).collect();
    assert!(!folders.is_empty(), "no format has a folder `{name}`");
    folders
}

/// Decompresses all files of a folder into another one.
pub fn unpack(from: &Path, to: &Path) {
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

/// A response that the earlier release gave.
pub fn expected(format: &Path, what: &str) -> Value {
    let text = std::fs::read(format.join("expected").join(format!("{what}.json"))).unwrap();
    serde_json::from_slice(&text).unwrap()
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
    let token = std::fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let as_admin = [("authorization", &*format!("Bearer {}", token.trim()))];
    // A visitor has stored the answer, and could read the addresses only before they were hidden.
    let headers: &[_] = if was["rows"][0]["address"] == "hidden" { &[] } else { &as_admin };
    let now = request(&site.api, "GET", &format!("/v1/payouts/{name}/rows"), headers, b"").unwrap();
    let now: Value = serde_json::from_str(&now.text).unwrap();
    assert!(!was["rows"].as_array().unwrap().is_empty());
    assert!(["payout", "rows"].iter().all(|part| contains_fields(&now[*part], &was[*part])), "{now}, was {was}");

    let list = get(&site.api, "/v1/payouts");
    let payouts = list["payouts"].as_array().unwrap();
    assert!(payouts.iter().any(|payout| contains_fields(payout, &was["payout"])), "{list}");
    let kept = payouts.iter().map(|it| it["points"].as_u64().unwrap() - it["returned"]["points"].as_u64().unwrap());
    assert_eq!(list["total_points"], kept.sum::<u64>());
}

/// A super whose config has the keys that the earlier one may have had. Leaving one out would reset that setting.
fn site_with_settings(parent: &Path, settings: &Value) -> Site {
    let mut more = format!("ping_timeout_ms = {}\n", settings["round.ping_timeout_ms"]);
    if let Some(rounds) = settings.get("statements.rounds") {
        more += &format!("[statements]\nrounds = {rounds}\n");
    }

    let site = Site::of_super(parent, "super-1", 500, &more);
    let interval = format!("interval_ms = {}", settings["round.interval_ms"]);
    site.edit_config(&format!("interval_ms = {}", super::stretched(500)), &interval);
    site
}

/// Starts the nodes of a format. They must give the stored answers, continue their work and pass audits.
pub fn check_format(number: u32) {
    eprintln!("checking format {number}");
    let format = formats_folder().join(number.to_string());
    let folder = tempfile::tempdir().unwrap();
    let mut stored_settings = expected(&format, "settings")["settings"].take();
    // The upgrade hides the addresses.
    stored_settings.as_object_mut().unwrap().remove("payouts.hide_addresses");
    let site = site_with_settings(folder.path(), &stored_settings);
    let running = start(&format, &site);
    // A payment can overwrite a stored value that differs from the derived one, so audit before it too.
    assert_audit_confirms(&site);

    assert_rounds_kept(&site.api, &expected(&format, "rounds"));
    assert_points_kept(&site.api, &expected(&format, "rewards"));
    let bans = get(&site.api, "/v1/bans");
    assert!(contains_fields(&bans["bans"], &expected(&format, "bans")["bans"]), "{bans}");
    let settings = get(&site.api, "/v1/settings");
    assert!(contains_fields(&settings["settings"], &stored_settings), "{settings}");
    until("hidden addresses", || {
        (get(&site.api, "/v1/settings")["settings"]["payouts.hide_addresses"] == true).then_some(())
    });
    if format.join("expected/outages.json").exists() {
        let was = expected(&format, "outages");
        let outages = get(&site.api, &format!("/v1/outages?node={}", was["outages"][0]["node"].as_str().unwrap()));
        assert!(contains_fields(&outages, &was), "{outages}");
    }
    if format.join("expected/payout.json").exists() {
        check_payout(&format, &site);
    }
    match number {
        14 => level_13::check_features(&site.api),
        15 => level_14::check_features(&site.api),
        16 => level_15::check_features(&site.api),
        _ => {}
    }

    let issued = || get(&site.api, "/v1/rewards")["total_issued"].as_i64().unwrap();
    let before = issued();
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
    until("the follower to be paid again", || (issued() > before).then_some(()));
    // A node that rejects its records fetches them again, which would hide the fault.
    for name in ["data/records.redb.damaged", "data/records.segments.damaged"] {
        assert!([&validator, &follower].iter().all(|node| !node.folder.join(name).exists()));
    }
    assert_audit_confirms(&site);
    drop(running);
}
