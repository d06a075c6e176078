//! nginx and HAProxy follow the pool through an election, a restart of all supers and a restore.

mod manual;

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cluster::kit::strikes::LENIENT;
use cluster::kit::{
    Process, Site, WebServer, find_program, free_address, get, request, run, run_ok, start_group, start_super, try_get,
    until,
};
use rustix::process::{Pid, Signal, kill_process};

const MIRRORS: [&str; 3] = ["a", "b", "c"];
const CHECKS: &str = "[checks]\nmode = \"observe\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n";

/// A config that keeps all files in the current folder. `http` is the content of that block.
fn nginx_config(http: &str) -> String {
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path tmp;"));
    format!("user root; pid pid; events {{}}\nhttp {{ access_log off; {} {http} }}\n", temporary.concat())
}

/// A daemon in a folder of its own, with its watcher.
struct Balancer {
    folder: PathBuf,
    address: SocketAddr,
    watch: Process,
}

impl Balancer {
    fn nginx(program: &Path, parent: &Path, supers: &[Site]) -> Self {
        let address = free_address();
        let config = nginx_config(&format!(
            "upstream pool {{ include pool; }} server {{ listen {address}; location / {{ proxy_pass http://pool; }} }}"
        ));
        let start = format!("'{}' -p . -c config -e error.log", program.display());
        Self::start("nginx", parent, supers, address, &config, [&start, &format!("{start} -s reload")])
    }

    fn haproxy(program: &Path, parent: &Path, supers: &[Site]) -> Self {
        let address = free_address();
        let config = format!(
            "global\nmaxconn 100\nnbthread 1\ndefaults\nmode http\noption httpclose\ntimeout connect 1m\n\
             timeout client 1m\ntimeout server 1m\nfrontend front\nbind {address}\ndefault_backend pool\n"
        );
        // `.ci/install` unpacks its libraries beside it.
        let libraries = program.with_file_name(format!("../lib/{}-linux-gnu", std::env::consts::ARCH));
        let start =
            format!("LD_LIBRARY_PATH='{}' '{}' -D -p pid -f config -f pool", libraries.display(), program.display());
        Self::start("haproxy", parent, supers, address, &config, [&start, &format!("{start} -sf $(cat pid)")])
    }

    fn start(
        format: &str,
        parent: &Path,
        supers: &[Site],
        address: SocketAddr,
        config: &str,
        [start, reload]: [&str; 2],
    ) -> Self {
        let folder = parent.join(format);
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join("config"), config).unwrap();
        let mut arguments = vec!["pool", "watch", "--out-file", "pool", "--format", format, "--class", "0"];
        arguments.extend(supers.iter().flat_map(|site| ["--api", &site.api]));
        until("the first file", || {
            run(&folder, &[&arguments[..], &["--once"]].concat()).status.success().then_some(())
        });
        let started = Command::new("sh").args(["-c", start]).current_dir(&folder).stdout(Stdio::null()).status();
        assert!(started.unwrap().success(), "{start}");
        arguments.extend(["--", "sh", "-c", reload]);
        Self { watch: Process::start(format, &folder, &arguments), folder, address }
    }

    /// Whether exactly these mirrors answer, and the file has the notice only if `is_old`. Panics at an empty list.
    fn serves(&self, mirrors: &[&str], is_old: bool) -> bool {
        let file = std::fs::read_to_string(self.folder.join("pool")).unwrap();
        assert!(MIRRORS.iter().any(|name| file.contains(&format!(" # {name}\n"))), "{file}");
        // A reload may reset a connection. A balancer without servers answers with 502 or 503.
        let answers = (0..6).filter_map(|_| request(&self.address.to_string(), "GET", "/", &[], b"").ok());
        let answers = answers.inspect(|answer| assert_eq!(answer.status, 200, "{}", answer.text));
        let names: BTreeSet<String> = answers.map(|answer| answer.text).collect();
        names.iter().eq(mirrors) && file.contains("# This list is old") == is_old
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        self.watch.end();
        let pid = std::fs::read_to_string(self.folder.join("pid")).ok();
        if let Some(pid) = pid.and_then(|text| Pid::from_raw(text.trim().parse().ok()?)) {
            let _may_have_ended = kill_process(pid, Signal::TERM);
        }
    }
}

#[test]
fn haproxy_sends_a_listed_member_its_own_name() {
    let Some(haproxy) = find_program(&["haproxy"]) else {
        test_support::skip("HAProxy was not tested, because it is missing: run .ci/install");
        return;
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        let own_host = format!("host: localhost:{port}");
        for mut stream in listener.incoming().flatten() {
            let head = BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let is_own = head.filter(|line| line.eq_ignore_ascii_case(&own_host)).count() == 1;
            let status = if is_own { "200 OK" } else { "404 Not Found" };
            let _client_may_be_gone = write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 1\r\n\r\na");
        }
    });
    let folder = tempfile::tempdir().unwrap();
    // This server fails its checks while the test is paused.
    let (site, _running) = start_super(folder.path(), &format!("{CHECKS}{LENIENT}"));
    std::fs::write(site.folder.join("list.csv"), format!("id,url,weight\na,http://localhost:{port}/,1000\n")).unwrap();
    site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);
    let balancer = Balancer::haproxy(&haproxy, folder.path(), std::slice::from_ref(&site));
    until("the mirror's own site", || balancer.serves(&["a"], false).then_some(()));
    let file = std::fs::read_to_string(balancer.folder.join("pool")).unwrap();
    assert!(file.contains(&format!(" 127.0.0.1:{port} weight 256 # a\n")), "{file}");
}

/// The other tests here and `mirrors` run both balancers without faults of supers.
mod long {
    use super::*;

    #[test]
    fn no_trouble_of_the_supers_leaves_an_empty_or_silently_old_list() {
        let [Some(nginx), Some(haproxy)] = ["nginx", "haproxy"].map(|name| find_program(&[name])) else {
            test_support::skip("load balancers were not tested, because nginx or HAProxy is missing: run .ci/install");
            return;
        };
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let ports = MIRRORS.map(|name| WebServer::with_body(Ipv4Addr::LOCALHOST, "200 OK", name).address.port());
        let (supers, mut running) = start_group(folder, CHECKS);
        let _followers = [0, 1, 2].map(|at| {
            let follower = Site::of_follower(folder, MIRRORS[at], &supers[0]);
            follower.add_config(&format!("[service]\nport = {}\n", ports[at]));
            follower.start()
        });
        until("the whole pool", || try_get(&supers[0].api, "/v1/pool")?["entries"].get(2).map(drop));
        let balancers = [Balancer::nginx(&nginx, folder, &supers), Balancer::haproxy(&haproxy, folder, &supers)];
        let wait_for = |mirrors: &[&str], is_old| {
            until(&format!("the mirrors {mirrors:?}, old: {is_old}"), || {
                (balancers.each_ref().map(|balancer| balancer.serves(mirrors, is_old)) == [true; 2]).then_some(())
            });
        };
        // Only members of class 0 are in the files.
        let set_class = |site: &Site, name, class| {
            until("a change of class", || {
                balancers.iter().for_each(|balancer| _ = balancer.serves(&[], false));
                run(&site.folder, &["nodes", "set", name, "--class", class]).status.success().then_some(())
            });
        };
        wait_for(&MIRRORS, false);

        let leader = until("the leader", || {
            supers.iter().map(|site| get(&site.api, "/v1/status")).position(|status| status["leader"] == status["node"])
        });
        running.remove(leader).kill();
        set_class(&supers[(leader + 1) % 3], "c", "1");
        wait_for(&["a", "b"], false);

        running.clear();
        wait_for(&["a", "b"], true);
        for balancer in &balancers {
            balancer.watch.wait_for_line("that the list is old", |line| line.contains("is old"));
        }
        running.extend(supers.iter().map(|site| Process::start(&site.name, &site.folder, &["run"])));
        set_class(&supers[0], "c", "0");
        wait_for(&MIRRORS, false);

        let first = &supers[0].folder;
        run_ok(first, &["cluster", "backup", "backup"]);
        set_class(&supers[0], "a", "1");
        wait_for(&["b", "c"], false);
        running.clear();
        wait_for(&["b", "c"], true);
        std::fs::remove_dir_all(first.join("data")).unwrap();
        run_ok(first, &["cluster", "restore", "backup"]);
        running.push(Process::start("the restored super", first, &["run"]));
        wait_for(&MIRRORS, false);
    }
}
