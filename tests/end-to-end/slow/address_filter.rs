//! A super dials only what its own config allows. All addresses here are those of this test's servers on loopback; the
//! kernel's tests cover the other ranges.

use std::net::Ipv4Addr;

use cluster::kit::{Site, WebServer, find_member, get, start_super, until_event};
use serde_json::json;

const ALLOWED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

#[test]
fn neither_a_follower_nor_an_approval_nor_a_redirect_reaches_a_refused_address() {
    let private = WebServer::start(Ipv4Addr::LOCALHOST, "200 OK");
    let redirecting = WebServer::start(ALLOWED, &format!("302 Found\r\nlocation: http://{}/", private.address));
    let [good, on_refused_port] = [(); 2].map(|()| WebServer::start(ALLOWED, "200 OK"));
    let (port, ports) = (private.address.port(), [&private, &redirecting, &good].map(|server| server.address.port()));

    let folder = tempfile::tempdir().unwrap();
    let checks = format!(
        "[checks]\nmode = \"observe\"\nallow_networks = [\"{ALLOWED}\"]\nallow_ports = {ports:?}\n\
         [policy.check]\ncomponent = \"builtin:check-http\"\nconfig = {{ redirects = \"any-host\" }}\n"
    );
    let (site, _super) = start_super(folder.path(), &checks);
    let api = &site.api;
    let cases = [
        ("declared", None, "private or special"),
        ("named", Some(format!("localhost:{port}")), "private or special"),
        ("port", Some(on_refused_port.address.to_string()), "does not check port"),
        ("redirect", Some(redirecting.address.to_string()), "a redirect to an address or port"),
        ("good", Some(good.address.to_string()), "answered 200"),
    ];
    let _followers = cases.each_ref().map(|(name, ..)| {
        let follower = Site::of_follower(folder.path(), name, &site);
        if *name == "declared" {
            follower.add_config(&format!("[service]\nport = {port}\n"));
        }
        follower.start()
    });
    for (name, endpoint, _) in &cases {
        until_event(api, name, || find_member(api, name));
        if let Some(endpoint) = endpoint {
            site.run_ok(&["nodes", "set", name, "--endpoint", endpoint]);
        }
    }
    for (name, _, reason) in cases {
        until_event(api, &format!("the reason `{reason}` for {name}"), || {
            find_member(api, name)?["check"]["text"].as_str()?.contains(reason).then_some(())
        });
    }
    until_event(api, "the allowed endpoint in the pool", || {
        find_member(api, "good").filter(|good| good["in_pool"] == true)
    });

    let pool = get(api, "/v1/pool");
    let addresses: Vec<_> = pool["entries"].as_array().unwrap().iter().map(|entry| entry["address"].clone()).collect();
    assert_eq!(addresses, [json!(good.address.to_string())]);
    assert_eq!((private.connections(), on_refused_port.connections()), (0, 0));
}
