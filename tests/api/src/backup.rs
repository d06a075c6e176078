use std::path::Path;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use config::{Config, Role, Storage};
use kernel::base::envelope::CLAIM_TYPE;
use net::share::Client;
use serde_json::json;
use supernode::group::Disks;
use supernode::restore::{RestoreOptions, restore};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use super::rig::{Rig, TOKEN, key};

/// Downloads a backup through the route.
async fn backup(rig: &Rig) -> Vec<u8> {
    let request = Request::get("/v1/cluster/backup").header("authorization", format!("Bearer {TOKEN}"));
    let response = rig.router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    assert_eq!(
        (response.status(), &response.headers()["content-type"]),
        (StatusCode::OK, &"application/octet-stream".parse::<http::HeaderValue>().unwrap())
    );
    assert!(response.headers()["pingward-read"].to_str().unwrap().starts_with("linearizable; applied="));
    axum::body::to_bytes(response.into_body(), 64 << 20).await.unwrap().into()
}

fn config(dir: &Path) -> Config {
    let config = Config { storage: Storage::Disk, ..Config::in_memory(Role::Super, "super-1", dir) };
    Config { cluster_id: "lab".into(), key_file: dir.join("node.key"), data_dir: dir.join("data"), ..config }
}

fn claim(cluster: &str, n: u8, sequence: u64, expires_ms: u64) -> String {
    let payload =
        json!({ "cluster": cluster, "sequence": sequence, "expires_ms": expires_ms, "amount": 10 }).to_string();
    serde_json::to_string(&key(n).envelope(CLAIM_TYPE, payload.as_bytes())).unwrap()
}

#[tokio::test]
async fn a_restored_cluster_has_the_same_data_and_a_new_incarnation() {
    let mut old = Rig::new().await.with_followers(3).await;
    for down in [&[3][..], &[3], &[]] {
        old.settle(down).await;
    }
    let name = old.group.read(|state| state.group.cluster.to_string());
    let expires_ms = old.group.now_ms() + 60_000;
    assert_eq!(old.post("/v1/claims", claim(&name, 1, 1, expires_ms)).await.status, StatusCode::OK);
    let set = json!({ "settings": { "round.interval_ms": 5_000 } });
    assert_eq!(old.operate("PUT", "/v1/settings", &set).await.status, StatusCode::ACCEPTED);
    for _ in 0..2 {
        old.settle(&[]).await;
    }
    assert_eq!(old.get("/v1/cluster/backup").await.code(), "no_token");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("lab.backup");
    let bytes = backup(&old).await;
    std::fs::write(&file, &bytes).unwrap();
    assert_eq!(store::Backup::open(&file, &()).unwrap().cluster().to_string(), name);
    let config = config(dir.path());
    key(200).save(&config.key_file).unwrap();

    // A backup with a changed or missing byte is rejected without effect.
    let mut wrong = bytes.clone();
    let middle = wrong.len() / 2;
    wrong[middle] ^= 1;
    for wrong in [wrong.as_slice(), &bytes[..bytes.len() - 1]] {
        std::fs::write(dir.path().join("wrong"), wrong).unwrap();
        let failure = restore(&config, from(&dir.path().join("wrong")), 1).await.unwrap_err();
        assert!(failure.to_string().starts_with("this is not a complete backup"), "{failure}");
    }
    let other = Config { cluster_id: "field".into(), ..config.clone() };
    assert!(restore(&other, from(&file), 1).await.unwrap_err().hint().unwrap().contains("\"lab\""));
    assert!(!config.data_dir.join("super.redb").exists());

    let restored = restore(&config, from(&file), 1).await.unwrap();
    assert_eq!(
        (restored.from.to_string(), restored.round, restored.node),
        (name.clone(), old.group.read(|state| state.rounds.settled), key(200).id())
    );
    assert_ne!(restored.cluster.genesis, restored.from.genesis);
    let state = std::fs::read(config.data_dir.join("super.redb")).unwrap();
    let failure = restore(&config, from(&file), 1).await.unwrap_err();
    assert!(failure.to_string().contains("already contains a cluster"), "{failure}");
    assert_eq!(std::fs::read(config.data_dir.join("super.redb")).unwrap(), state, "the data is unchanged");

    assert!(config.data_dir.join("super.checksums").exists(), "the first start need not read the whole file");

    let mut new = Rig::on(&Disks::folder(&config.data_dir), false).await;
    for path in ["/v1/rewards", "/v1/bans", "/v1/rounds", "/v1/accounts/treasury"] {
        assert_eq!(new.read(path).await, old.read(path).await, "{path}");
    }
    for n in 1..=3 {
        let path = format!("/v1/accounts/{}", key(n).id());
        assert_eq!(new.read(&path).await, old.read(&path).await, "{path}");
        // The member is out of the queue until it connects to the new cluster. Its other data is unchanged.
        let path = format!("/v1/nodes/{}", key(n).id());
        let (now, before) = (new.read(&path).await, old.read(&path).await);
        assert_eq!((&now["queued"], &now["presence"]), (&json!(false), &json!(null)), "{now}");
        for field in ["standing", "strikes", "reason", "ban", "earned", "wallet", "age_rounds", "joined_ms", "class"] {
            assert_eq!(now[field], before[field], "{path}: {field}");
        }
    }
    let (ours, theirs) = (new.read("/v1/settings").await, old.read("/v1/settings").await);
    assert_eq!((&ours, &ours["settings"]["round.interval_ms"]), (&theirs, &json!(5_000)));
    assert_eq!(
        new.read("/v1/policies").await["slots"]["ban"]["active"]["digest"],
        old.read("/v1/policies").await["slots"]["ban"]["active"]["digest"]
    );
    assert_eq!(new.group.read(kernel::State::sum), 0);
    let members = new.operate("GET", "/v1/cluster/members", &json!({})).await.json();
    let members = members["members"].as_array().unwrap();
    assert_eq!((members.len(), &members[0]["state"], &members[0]["leader"]), (1, &json!("voter"), &json!(true)));
    let changes = new.read("/v1/changes?after=0").await;
    let last = changes["changes"].as_array().unwrap().last().unwrap().clone();
    assert_eq!((&last["from"], &last["to"]), (&json!(name), &json!(restored.cluster.to_string())), "{last}");

    // Payloads signed for the old cluster are invalid in the new one.
    let stale = claim(&name, 2, 1, expires_ms);
    let refused = new.post("/v1/claims", stale.clone()).await;
    assert_eq!((refused.code().as_str(), refused.status), ("wrong_cluster", StatusCode::FORBIDDEN));
    assert_eq!(old.post("/v1/claims", stale).await.status, StatusCode::OK);
    let again = claim(&restored.cluster.to_string(), 2, 1, expires_ms);
    assert_eq!(new.post("/v1/claims", again).await.status, StatusCode::OK);
    // The new cluster settles rounds.
    let next = new.settle(&[]).await;
    assert_eq!(next.0, restored.round.0 + 1);
    assert_eq!(new.group.read(kernel::State::sum), 0);
}

#[tokio::test]
async fn a_backup_has_an_age_from_its_report_until_a_restore() {
    let rig = Rig::new().await.with_followers(1).await;
    let report =
        async |cluster: &str| rig.operate("POST", "/v1/cluster/backup/report", &json!({ "cluster": cluster })).await;
    backup(&rig).await;
    assert_eq!(report("other").await.code(), "wrong_cluster");
    assert_eq!(rig.get("/v1/status").await.json()["backup"], json!({ "age_ms": null }));
    let metrics = rig.get("/metrics").await.text;
    assert!(metrics.contains("\npingward_has_backup 0") && !metrics.contains("pingward_backup_age"), "{metrics}");

    let cluster = rig.group.read(|state| state.group.cluster.to_string());
    for changed in [1, 0] {
        assert_eq!(report(&cluster).await.json()["changed"], changed);
    }
    assert!(rig.get("/v1/status").await.json()["backup"]["age_ms"].is_u64());
    let metrics = rig.get("/metrics").await.text;
    assert!(
        metrics.contains("\npingward_has_backup 1") && metrics.contains("\npingward_backup_age_seconds "),
        "{metrics}"
    );

    let dir = tempfile::tempdir().unwrap();
    let (file, config) = (dir.path().join("lab.backup"), config(dir.path()));
    std::fs::write(&file, backup(&rig).await).unwrap();
    key(200).save(&config.key_file).unwrap();
    restore(&config, from(&file), 1).await.unwrap();
    let restored = Rig::on(&Disks::folder(&config.data_dir), false).await;
    assert_eq!(restored.get("/v1/status").await.json()["backup"], json!({ "age_ms": null }));
}

#[tokio::test]
async fn only_two_backups_run_at_a_time() {
    steady_time::start();
    let rig = Rig::new().await.with_followers(1).await;
    let both = rig.app.capacity.backups.take(Client::new(None, true), 2, &CancellationToken::new());
    let router = rig.app.router();
    let get = || {
        let request = Request::get("/v1/cluster/backup?read=local").header("authorization", format!("Bearer {TOKEN}"));
        request.body(Body::empty()).unwrap()
    };
    assert_eq!(super::rig::ask(&router, get()).await.code(), "busy");
    drop(both);
    // A client that disconnects early frees the capacity.
    let download = rig.router.clone().oneshot({
        let request = Request::get("/v1/cluster/backup").header("authorization", format!("Bearer {TOKEN}"));
        request.body(Body::empty()).unwrap()
    });
    drop(download.await.unwrap());
    loop {
        let request = Request::get("/v1/cluster/backup").header("authorization", format!("Bearer {TOKEN}"));
        let answer = rig.router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        if answer.status() == StatusCode::OK {
            break;
        }
        tokio::task::yield_now().await;
    }
}

fn from(backup: &Path) -> RestoreOptions<'_> {
    // The rig does not listen at the address in its state, so nobody is asked there.
    RestoreOptions { backup: Some(backup), is_forced: true, ..RestoreOptions::default() }
}
