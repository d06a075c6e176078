//! Writes a backend of HAProxy, in which each server can have its own scheme, name and weight.

use api::checks::Server;
use kernel::model::checks::Transport;

use super::format::Target;
use super::layout::Layout;
use super::weights::with_weights;

const SEND_NAME: &str = "    http-send-name-header Host\n";

/// Whether a line is one of those before the servers.
pub fn is_head(line: &str) -> bool {
    line.starts_with("backend ") || line == SEND_NAME
}

/// Whether HAProxy sends each server its own name, because the options name none for all.
pub fn sends_own_name(layout: &Layout, server: &Server) -> bool {
    layout.name.is_none() && !layout.any_name && server.sent_name().is_some()
}

/// `check` is the transport of the pool's check.
pub fn backend(layout: &Layout, targets: &[Target], check: Transport) -> String {
    let has_own_names = targets.iter().any(|target| sends_own_name(layout, &target.server));
    let sets_host = has_own_names && check.is_http();
    let mut text = format!("backend {}\n", layout.backend.as_deref().unwrap_or("pool"));
    if sets_host {
        text.push_str(SEND_NAME);
    }

    for (Target { server, text: address }, weight) in with_weights(targets) {
        let name = match server.sent_name() {
            Some(_) if sets_host => server.authority(),
            // The name of a server cannot have the brackets of an IPv6 address.
            None if sets_host && !address.starts_with('[') => address.clone(),
            // Servers need different names, and members can choose equal display names and beginnings of keys.
            Some(_) | None => server.node.to_string(),
        };

        // If all servers are alike, the user's config decides about TLS, and may pass it through.
        let tls = match (server.scheme.has_tls(), check.has_tls()) {
            (true, false) => tls_options(layout, server),
            (true, true) if has_own_names => tls_options(layout, server),
            (false, true) => " no-ssl".into(),
            (true, true) | (false, false) => String::new(),
        };

        let weight = weight.map(|weight| format!(" weight {weight}")).unwrap_or_default();
        text.push_str(&format!("    server {name} {address}{weight}{tls} # {}\n", server.title));
    }
    text
}

fn tls_options(layout: &Layout, server: &Server) -> String {
    let names = server.sent_name().map(|name| format!(" sni str({name}) check-sni {name} verifyhost {name}"));
    let authorities = layout.ca_file.as_deref().unwrap_or("@system-ca");
    format!(" ssl verify required ca-file {authorities}{}", names.unwrap_or_default())
}
