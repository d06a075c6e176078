//! Old data, edited files and empty disks pay no point twice in silence.

use std::fs;
use std::process::Command;

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, get, last_round, request, run, run_err, seal_record, start_followers, start_super, try_get, until,
    wait_for_round, wait_for_rounds, wait_until_paid_again,
};
use serde_json::Value;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn copy_data(site: &Site) {
    assert!(Command::new("cp").args(["-a", "data", "copy"]).current_dir(&site.folder).status().unwrap().success());
}

fn put_back_data(site: &Site) {
    fs::remove_dir_all(site.folder.join("data")).unwrap();
    fs::rename(site.folder.join("copy"), site.folder.join("data")).unwrap();
}

fn alerts(site: &Site) -> String {
    get(&site.api, "/v1/status")["alerts"].to_string()
}

fn wait_until_checked(validator: &Site, round: u64) {
    until("the validator's check", || {
        (try_get(&validator.api, "/v1/status")?["checked_round"].as_u64()? > round).then_some(())
    });
}

/// A follower with a payout address.
fn start_payee(site: &Site) -> Process {
    let (follower, process) = start_followers(site, site.folder.parent().unwrap(), 1).remove(0);
    follower.run_ok(&words(&format!("owner payout-address account-1 --config node.toml --api {}", site.api)));
    process
}

#[test]
fn a_validator_holds_the_payouts_of_an_old_disk_and_only_its_operator_ends_its_refusal() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let _payee = start_payee(&site);
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    validator.add_config("[notify]\ncommand = ['tee', '-a', 'seen']\n");
    let checking = validator.start();
    site.add_validator(&validator);
    wait_until_checked(&validator, last_round(&site.api));

    // An ordinary restart holds nothing.
    running.kill();
    copy_data(&site);
    let running = site.start();
    site.run_ok(&words("payout close january --after none --yes"));
    wait_until_checked(&validator, last_round(&site.api) + 1);
    let status = validator.run_ok(&["status", "--config", "node.toml"]);
    assert!(status.contains("checked round") && status.contains("sign-basic"), "{status}");

    // The validator is restarted too, and returns only when the super has passed its round.
    checking.stop();
    let checked = last_round(&site.api);
    running.kill();
    put_back_data(&site);
    let running = site.start();
    wait_for_round(&site.api, checked + 2);
    let checking = validator.start();

    until("the hold", || alerts(&site).contains("restore_unconfirmed").then_some(()));
    assert!(
        run_err(&site.folder, &words("payout close february --after january --yes")).1.contains("may be paid already")
    );
    assert!(site.run_ok(&words("cluster confirm-restore --dry-run")).contains("validator v-1"));
    assert!(run_err(&site.folder, &words("cluster confirm-restore --yes")).1.contains("--replace"));
    assert!(site.run_ok(&["audit"]).contains("lost rounds"));

    let seen = |text: &str| until(text, || fs::read_to_string(validator.folder.join("seen")).ok()?.find(text));
    seen("history changed after it was checked");
    assert!(validator.doctor().contains("PROBLEM  statements"), "{}", validator.doctor());
    let metrics = request(&validator.api, "GET", "/metrics", &[], &[]).unwrap().text;
    assert!(metrics.contains("validator_statement_problem{kind=\"refused\"} 1"), "{metrics}");

    running.stop();
    site.run_ok(&words("cluster restore --replace"));
    let _running = site.start();
    site.run_ok(&words("cluster confirm-restore --yes"));
    assert!(run_err(&site.folder, &words("payout close february --after january --yes")).1.contains("may have lost"));
    site.run_ok(&words("payout close january --after none --yes"));
    site.run_ok(&words("payout close february --after january --yes"));
    until("the refusal", || try_get(&validator.api, "/v1/status")?["alerts"].to_string().find("restored since"));

    checking.stop();
    validator.add_config(&format!("[statements]\naccept_until_round = {}\n", last_round(&site.api)));
    let _checking = validator.start();
    seen("it checks rounds again");
    assert_eq!(alerts(&validator), "[]");
}

#[test]
fn a_validator_that_is_ahead_of_the_supers_tells_its_operator() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    let _checking = validator.start();
    site.add_validator(&validator);
    running.stop();
    copy_data(&site);

    let running = site.start();
    wait_until_checked(&validator, last_round(&site.api) + 4);
    running.stop();
    put_back_data(&site);

    // With rounds of an hour, the super does not reach the validator's round again.
    let config = fs::read_to_string(site.folder.join("node.toml")).unwrap();
    site.edit_config(config.lines().find(|line| line.starts_with("interval_ms")).unwrap(), "interval_ms = 3600000");
    let _running = site.start();
    until("the validator's alert", || alerts(&validator).find("which the supers no longer have"));
    until("the hold", || alerts(&site).find("restore_unconfirmed"));
}

#[test]
fn an_old_disk_orders_no_record_until_it_is_restored() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    let _signing = validator.start();
    site.add_validator(&validator);
    let seal_and_find = |text: &str| {
        let digest = seal_record(&validator, text);
        until("the stored record", || try_get(&validator.api, "/v1/records")?.to_string().find(&digest));
    };
    seal_and_find("before the copy");
    running.stop();
    copy_data(&site);

    let running = site.start();
    seal_and_find("after the copy");
    running.stop();
    put_back_data(&site);

    let running = site.start();
    until("the stop of records", || alerts(&site).find("orders no record"));
    fs::write(validator.folder.join("new.txt"), "new").unwrap();
    until("the refusal of a record", || {
        run_err(&validator.folder, &words("record submit new.txt --config node.toml"))
            .1
            .find("tell the cluster's operator")
    });

    running.stop();
    site.run_ok(&words("cluster restore --replace --keep-supers"));
    let _running = site.start();
    site.run_ok(&words("cluster confirm-restore --yes"));
    seal_and_find("after the restore");
}

#[test]
fn a_validator_of_a_trial_holds_no_payout_and_is_told_how_to_join() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    let trial = validator.start();
    site.add_validator(&validator);
    seal_record(&validator, "a trial");
    trial.stop();
    running.stop();

    fs::remove_dir_all(site.folder.join("data")).unwrap();
    fs::remove_file(site.folder.join("node.key.cluster")).unwrap();
    let _running = site.start();
    let key = validator.run_ok(&words("key show node.key"));
    site.run_ok(&["validators", "add", &format!("{}@{}", key.trim(), validator.grpc)]);

    let refused = validator.start();
    refused.wait_for_line("the advice", |line| line.contains("pingward join TOKEN"));
    assert!(validator.doctor().contains("--no-run"), "{}", validator.doctor());
    assert!(!alerts(&site).contains("restore_unconfirmed"), "{}", alerts(&site));

    // The advice works although this config names the super without its key.
    refused.stop();
    let token = site.run_ok(&words("token create validator"));
    let joined = run(&validator.folder, &["join", token.trim(), "--dir", ".", "--no-run"]);
    assert!(joined.status.success() && String::from_utf8_lossy(&joined.stderr).contains("`records*`"), "{joined:?}");
    let _signing = validator.start();
    seal_record(&validator, "in the new cluster");
}

#[test]
fn a_restore_hides_no_receiver_of_a_grant_and_its_repeated_rounds_give_no_strike() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let _payee = start_payee(&site);
    site.run_ok(&words("cluster backup before"));
    fs::write(site.folder.join("lost.csv"), "f-1,1000000,1,ours\n").unwrap();
    site.run_ok(&words("compensate lost.csv --yes"));
    wait_for_rounds(&site.api, 3);
    running.stop();

    site.run_ok(&words("cluster restore before --replace"));
    let _running = site.start();
    wait_until_paid_again(&site.api, "f-1");
    wait_for_rounds(&site.api, 3);
    assert_no_strike(&site.api, "f-1", ..);

    let report: Value = serde_json::from_str(&site.run_ok(&words("audit --json"))).unwrap();
    assert_eq!(report["reissued"][0]["name"], "f-1");
    assert!(report["reissued"][0]["points"].as_i64().unwrap() >= 1_000_000, "{report}");
    assert!(site.run_ok(&["audit"]).contains("issued again to"));

    let restore = &report["all_restores"][0];
    let times = [&report["from_ms"], &restore["backup_ms"], &restore["restored_ms"], &report["to_ms"]];
    assert!(times.map(|ms| ms.as_u64().unwrap()).is_sorted(), "{report}");
}

#[test]
fn an_edited_compensation_pays_only_its_new_line_and_the_audit_names_the_receiver() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let _payee = start_payee(&site);
    let write =
        |lines: &str| fs::write(site.folder.join("lost.csv"), format!("node,points,round,reason\n{lines}")).unwrap();
    let pay = words("compensate lost.csv --yes");

    write("f-1,100000,1,ours\n");
    site.run_ok(&pay);
    write("f-1,100000,1,edited\nf-1,30,0,forgotten\n");
    let preview = site.run_ok(&words("compensate lost.csv --dry-run"));
    assert!(preview.contains("paid before") && preview.contains("would pay 30 points in 1 line"), "{preview}");
    assert!(site.run_ok(&pay).contains("paid 30 points in 1 line"));
    assert!(run_err(&site.folder, &pay).1.contains("a file of its own"));

    write("f-1,30,0,forgotten\nf-1,4,2,new\n");
    wait_for_round(&site.api, 2);
    let preview = site.run_ok(&words("compensate lost.csv --dry-run --again"));
    assert!(
        preview.matches("paid before").count() == 1 && preview.contains("would pay 34 points in 2 lines"),
        "{preview}"
    );
    let preview: Value =
        serde_json::from_str(&site.run_ok(&words("compensate lost.csv --dry-run --again --json"))).unwrap();
    assert_eq!(
        [&preview["accepted"], &preview["lines"][0]["paid_before"], &preview["lines"][1]["paid_before"]],
        [true, true, false]
    );

    write("f-1,7,1,other points\n");
    let (code, error) = run_err(&site.folder, &words("compensate lost.csv --dry-run"));
    assert!(code == 1 && error.contains("would be refused"), "{error}");
    assert!(run_err(&site.folder, &pay).1.contains("got 100000 points for round 1"));
    let repeated = site.run_ok(&words("compensate lost.csv --yes --again"));
    assert!(repeated.contains("lost.csv:2: f-1: ") && repeated.contains("got 100000 points"), "{repeated}");
    assert!(site.run_ok(&words("changes --node f-1")).contains("this node: 100000 points"));

    site.run_ok(&words("payout close january --after none --rate 2 --decimals 0 --yes"));
    let payout = get(&site.api, "/v1/payouts")["payouts"][0].take();
    let report: Value = serde_json::from_str(&site.run_ok(&words("audit --json"))).unwrap();
    assert_eq!((&report["grants"][0]["name"], &report["points"]["grants"]), (&"f-1".into(), &100_037.into()));
    assert_eq!(report["all_payouts"][0]["derived_points"], payout["points"]);

    let text = site.run_ok(&["audit"]);
    assert!(text.contains(payout["digest"].as_str().unwrap()) && !text.contains("not derived"), "{text}");
}

#[test]
fn a_rejected_folder_is_never_chosen_and_the_audit_names_the_loss() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let _payee = start_payee(&site);
    site.run_ok(&words("cluster backup before"));
    fs::write(site.folder.join("wrong.csv"), "f-1,1000000,1,a mistake\n").unwrap();
    site.run_ok(&words("compensate wrong.csv --yes"));
    site.run_ok(&words("payout close january --after none --yes"));
    running.stop();

    site.edit_config("[listen]\n", &format!("[listen]\nadvertise = \"{}\"\n", site.grpc));
    site.edit_config(
        &format!("grpc = \"{}", site.grpc),
        &format!("grpc = \"{}", site.grpc.replace("127.0.0.1", "0.0.0.0")),
    );
    let output = run(&site.folder, &words("cluster restore before --replace --no-previous"));
    assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains("undone: january"));
    let stored = store::StoppedSuper::read(&site.folder.join("data/super.redb")).unwrap().state;
    assert_eq!(stored.group.seats[0].holder.address, site.grpc);

    fs::remove_dir_all(site.folder.join("data")).unwrap();
    let output = run(&site.folder, &words("cluster restore before"));
    assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains("has rejected it"));

    let _running = site.start();
    wait_for_rounds(&site.api, 1);
    assert!(get(&site.api, "/v1/rewards")["total_issued"].as_i64().unwrap() < 1_000_000);
    let report = site.run_ok(&["audit"]);
    assert!(report.contains("the rounds after") && report.contains("but not all was derived"), "{report}");
}

#[test]
fn a_new_cluster_on_an_empty_disk_raises_an_alert_and_deletes_no_backup() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let _payee = start_payee(&site);
    let backup = words("cluster backup backups --keep 1");
    let count = || fs::read_dir(site.folder.join("backups")).unwrap().count();
    site.run_ok(&backup);

    running.stop();
    site.run_ok(&words("cluster restore --replace"));
    let running = site.start();
    site.run_ok(&backup);
    assert_eq!(count(), 1, "a restored cluster is the same one");
    site.run_ok(&words("cluster backup real"));

    fs::remove_file(site.folder.join("node.key.cluster")).unwrap();
    assert!(site.doctor().contains("would create a new cluster"));
    running.kill();
    fs::remove_dir_all(site.folder.join("data")).unwrap();
    let running = site.start();
    until("the alert", || alerts(&site).find("other_cluster"));

    for _ in 0..2 {
        assert!(String::from_utf8_lossy(&run(&site.folder, &backup).stderr).contains("of another cluster"));
    }
    assert_eq!(count(), 2);

    site.run_ok(&words("cluster backup second"));
    running.stop();
    fs::remove_dir_all(site.folder.join("data.old")).unwrap();
    fs::rename(site.folder.join("data"), site.folder.join("data.old")).unwrap();
    let restore = |file| {
        let output = run(&site.folder, &["cluster", "restore", file, "--replace", "--no-previous"]);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert!(restore("real").contains("of another cluster than the data folder"), "the folder was moved by hand");

    let corrected = restore("second");
    assert!(corrected.contains("of an older data folder") && !corrected.contains("the wrong file"), "{corrected}");

    fs::write(site.folder.join("data.old/super.redb"), "damaged").unwrap();
    assert!(restore("second").contains("cannot list the undone payouts"));
}

#[test]
fn a_backup_of_the_empty_cluster_ends_no_alert_and_the_right_one_names_its_payout() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let _payee = start_payee(&site);
    site.run_ok(&words("payout close january --after none --yes"));
    site.run_ok(&words("cluster backup real"));
    let real = get(&site.api, "/v1/status")["cluster"].take();

    running.kill();
    fs::remove_file(site.folder.join("node.key.cluster")).unwrap();
    fs::remove_dir_all(site.folder.join("data")).unwrap();
    let running = site.start();
    until("the alert", || alerts(&site).find("other_cluster"));
    site.run_ok(&words("cluster backup empty"));
    running.stop();

    let output = run(&site.folder, &words("cluster restore empty --replace"));
    assert!(String::from_utf8_lossy(&output.stdout).contains("0 members, 0 issued points and 0 payouts"), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("warning: the restored cluster has no members"));

    // A follower that has followed the restore would be a member, and raise no alert.
    let running = site.start();
    until("the alert after the restore", || alerts(&site).find("other_cluster"));
    wait_for_rounds(&site.api, 3);
    assert!(alerts(&site).contains("other_cluster"));
    running.stop();

    let restored: Value = serde_json::from_str(&site.run_ok(&words("cluster restore real --replace --json"))).unwrap();
    let backup = &restored["backup"];
    assert_eq!((&restored["from"], &backup["members"], &backup["payouts"]), (&real, &1.into(), &1.into()));
    assert!(backup["points"].as_i64().unwrap() > 0, "{restored}");

    let _running = site.start();
    wait_until_paid_again(&site.api, "f-1");
    assert!(!alerts(&site).contains("other_cluster"));
}
