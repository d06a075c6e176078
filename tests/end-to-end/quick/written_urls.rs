//! The URLs that the pool publishes for services that redirect, or that are no folders.

use std::net::Ipv4Addr;

use cluster::kit::{Site, WebServer, try_get, until};

#[test]
fn a_url_is_published_as_written_unless_the_check_appends_a_path() {
    let target = WebServer::start(Ipv4Addr::LOCALHOST, "200 OK");
    let moved = WebServer::start(Ipv4Addr::LOCALHOST, &format!("301 Moved\r\nlocation: http://{}/", target.address));
    let url = |path| format!("http://{}{path}", moved.address);
    for (config, published) in [("{}", ["/a", "/b/"]), ("{ path = \"/health\" }", ["/a/", "/b/"])] {
        let checks = format!(
            "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
             [policy.check]\ncomponent = \"builtin:check-http\"\nconfig = {config}\n"
        );
        let folder = tempfile::tempdir().unwrap();
        let site = Site::of_super(folder.path(), "super-1", 3_600_000, &checks);
        let _supernode = site.start();
        std::fs::write(site.folder.join("list"), ["/a", "/b/"].map(url).join("\n")).unwrap();
        until("the API", || try_get(&site.api, "/v1/pool"));
        site.run_ok(&["nodes", "sync", "list", "--yes"]);
        let entries = || try_get(&site.api, "/v1/pool")?["entries"].as_array().cloned();
        let entries = until("both in the pool", || entries().filter(|entries| entries.len() == 2));
        let mut urls: Vec<_> = entries.iter().map(|entry| entry["url"].as_str().unwrap()).collect();
        urls.sort_unstable();
        assert_eq!(urls, published.map(url));
    }
}
