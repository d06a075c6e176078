//! Finds the leader of a group of supers, and replaces a super.

use std::fs::{self, DirBuilder};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::DirBuilderExt as _;

use super::{Process, Site, run, try_get, until};

/// Waits until one of the supers leads with a majority, and returns its position.
#[track_caller]
pub fn find_leader(supers: &[Site]) -> usize {
    let leads = |site: &Site| {
        let status = try_get(&site.api, "/v1/status")?;
        let has_majority = 2 * status["voters_answering"].as_u64()? > status["voters"].as_u64()?;
        Some(has_majority && status["leader"] == status["node"])
    };
    until("a leader", || supers.iter().position(|site| leads(site) == Some(true)))
}

/// Follows "Replace a super" for a stopped super. Meanwhile its config has no `auto_join`, and names only an address that
/// never answers, and `working`.
pub fn replace_super(lost: &Site, working: &Site) -> Process {
    let config = lost.config();
    let supers = config.lines().find(|line| line.starts_with("supers = ")).unwrap();
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let only_working = format!("supers = [\"{}\", {:?}]", silent.local_addr().unwrap(), working.grpc);
    lost.write_config(&config.replace(supers, &only_working).replace("auto_join = true", ""));

    let data = lost.folder.join("data");
    fs::remove_dir_all(&data).unwrap();
    DirBuilder::new().mode(0o700).create(&data).unwrap();

    let process = Process::start(&lost.name, &lost.folder, &["run"]);
    let advice = process.wait_for_line("its advice", |line| line.contains("`pingward cluster add "));
    for command in advice.split('`').filter_map(|text| text.strip_prefix("pingward ")) {
        let words: Vec<&str> = command.split(' ').collect();
        until(command, || run(&working.folder, &words).status.success().then_some(()));
    }

    lost.write_config(&config);
    process
}
