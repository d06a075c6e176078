//! `nodes verify`: gives a listed member the owner whose key its host serves.

use std::collections::BTreeSet;
use std::time::Duration;

use api::change::Changed;
use api::json::to_json;
use api::members::{FirstOwnerBody, NodeDetail};
use api::op;
use clap::Args;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::resolve;
use commands::options::values::{public_key, reason};
use commands::text::{name_or_key, pairs, sentence};
use kernel::NodeId;
use kernel::base::limits::REASON_CHARS;
use kernel::base::plain;
use kernel::base::text::decode;
use kernel::model::checks::instructions::REDIRECTS;
use kernel::model::checks::{Endpoint, Redirects, Reply, Request, Seed, Service, ServiceError, Transport};
use probe::Prober;

use crate::checks::redirect_target;

/// It is outside a mirror's prefix, where `rsync --delete` would remove it.
const PATH: &str = "/.well-known/pingward-owner";
/// Maximum size of the file.
const FILE_BYTES: u32 = 4 << 10;
const TIMEOUT: Duration = Duration::from_secs(10);
const HOW_TO_SERVE: &str = "the owner writes the file with `pingward key show owner.key`, and serves it at that URL";

/// Give a listed node the owner whose public key its host serves
///
/// The owner serves the public key at /.well-known/pingward-owner, with the scheme, host and port of the node's URL.
/// For a service that is not a web server, the file is at port 80 of its host. This command fetches the file from this
/// machine, shows the key, and asks. It follows a redirect only to HTTPS at the same host and path.
///
/// From then on the node earns points. An operator can do this only once: afterwards, only that key changes the owner.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward nodes verify mirror.example.org
  pingward nodes verify mirror.example.org --owner 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c")]
pub struct VerifyOwner {
    /// The node's name, its key, or at least 8 digits of it
    node: String,
    /// The public key that the owner has sent you; the command refuses any other
    #[arg(long, value_name = "KEY", value_parser = public_key)]
    owner: Option<NodeId>,
    /// Reason, stored in the change log, which anybody can read; the default names the URL of the file
    #[arg(long, value_parser = reason)]
    reason: Option<String>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl VerifyOwner {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let output = self.connection.output;
        let node = resolve::node(&api, &self.node).await?;
        let detail: NodeDetail = api.read(op::Node(node)).await?;
        let name = name_or_key(detail.node.name.as_ref(), &detail.node.node);
        let (Some(_), Some(endpoint)) = (&detail.node.list, &detail.node.endpoint) else {
            let hint = "the owner of a follower sets an owner key with `pingward owner set`";
            return Err(Failure::new(format!("{name} is not a listed node"), hint));
        };

        let site = Site::of(endpoint, detail.server_name.as_deref().unwrap_or_default())
            .map_err(|error| Failure::new(format!("cannot read the URL of {name}: {error}"), "update this program"))?;
        let owner = site.fetch_key().await.map_err(|failure| failure.at(site.url()))?;
        if let Some(expected) = self.owner
            && expected != owner
        {
            let hint = "nothing was changed; ask the owner which key is right";
            return Err(
                Failure::new(format!("the host serves the key {owner}, and not {expected}"), hint).at(site.url())
            );
        }

        match &detail.node.owner {
            Some(known) if *known != owner => {
                let message = format!("{name} belongs to {known} already, but its host serves the key {owner}");
                return Err(Failure::new(
                    message,
                    "only the owner can give it to another key, with `pingward owner set`. If the owner key is lost, give the \
                     row a new id, sync the list, and verify the new node",
                ));
            }
            Some(_) => {}
            None => {
                let mut preview = pairs(&[("node", name.clone()), ("file", site.url()), ("key", owner.to_string())]);
                if site.transport == Transport::Http && self.owner.is_none() {
                    let warning =
                        "warning: the request began without TLS; compare the key with the one that the owner sent you";
                    preview += &sentence(warning, 2);
                }
                self.confirm.preview(output, &preview)?;
                self.confirm.ask(&format!("Give {name} to this key? Only that key can change the owner again."))?;
            }
        }

        let reason =
            self.reason.unwrap_or_else(|| plain::shortened(&format!("key served at {}", site.url()), REASON_CHARS / 2));
        let mut answer = match detail.node.owner {
            Some(_) => to_json(&Changed::new(0)),
            None => {
                let body = FirstOwnerBody { owner: owner.into(), reason };
                api.send(op::VerifyOwner(node), &body).await?
            }
        };

        if let Some(fields) = answer.as_object_mut() {
            fields.insert("owner".into(), owner.to_string().into());
        }
        output.show(&answer, |answer: &Changed| match answer.changed {
            0 => format!("nothing changed: {name} belongs to {owner} already\n"),
            _ => format!("{name} now belongs to {owner}, and earns points\n"),
        })
    }
}

/// The web server that has the file.
struct Site {
    transport: Transport,
    endpoint: Endpoint,
}

impl Site {
    fn of(url: &str, server_name: &str) -> Result<Self, ServiceError> {
        let Endpoint { host, service } = Endpoint::parse(url, server_name)?;
        let (transport, port) = match service.scheme {
            Some(scheme) if scheme.is_http() => (scheme, service.port),
            Some(_) | None => (Transport::Http, 80),
        };
        let service = Service { port, path: String::new(), scheme: Some(transport), ..service };
        Ok(Self { transport, endpoint: Endpoint { host, service } })
    }

    fn url(&self) -> String {
        format!("{}{PATH}", self.endpoint.to_string().trim_end_matches('/'))
    }

    async fn fetch_key(&self) -> Result<NodeId, Failure> {
        let headers = vec![(REDIRECTS.into(), Redirects::ToHttps.name().into())];
        let request =
            Request { method: "GET".into(), path: PATH.into(), headers, reply_bytes: FILE_BYTES, ..Request::default() };

        let prober = Prober::with_authorities(net::authorities::read_for_checks);
        let exchange = prober.exchange(self.transport, &self.endpoint, None, Seed::default(), &request, TIMEOUT).await;
        let reply = exchange.reply.map_err(|verdict| {
            let hint = "the host must be reachable from this machine; `pingward check URL` tries it";
            Failure::new(format!("cannot fetch the owner's key: {}", verdict.text(&[])), hint)
        })?;
        key_in_reply(&reply)
    }
}

fn key_in_reply(reply: &Reply) -> Result<NodeId, Failure> {
    match (reply.status, redirect_target(reply)) {
        (_, Some(target)) => Err(Failure::new(
            format!("the host redirects to {target}"),
            "only a redirect to HTTPS at the same host and path is followed: the owner serves the file there, or you \
             put the member's real URL into the list",
        )),
        (200, _) if reply.truncated => {
            Err(Failure::new(format!("the file has more than {FILE_BYTES} bytes"), HOW_TO_SERVE))
        }
        (200, _) => key_in_file(&reply.body),
        (status, _) => Err(Failure::new(format!("the host answered {status}"), HOW_TO_SERVE)),
    }
}

/// Reads the output of `key show`, as text or JSON, with any comments. No message quotes the file: it may have a secret.
fn key_in_file(bytes: &[u8]) -> Result<NodeId, Failure> {
    let wrong = |message: String| Failure::new(message, HOW_TO_SERVE);
    let text = decode(bytes).map_err(|error| wrong(format!("the file cannot be read: {error}")))?;
    if text.contains("PRIVATE KEY") {
        let hint = "tell the owner to delete it, never to use that key again, and to serve only the output of \
                    `pingward key show` for a new one";
        return Err(Failure::new("the host serves a secret key, which anybody may have copied", hint));
    }

    // The error page of a site can contain a digest, or a text that a visitor wrote.
    if text.trim_start().starts_with('<') {
        return Err(wrong("the host serves a web page, and not a key".into()));
    }

    let json = serde_json::from_str::<serde_json::Value>(&text).unwrap_or_default();
    let text = json.get("node").and_then(|key| key.as_str()).unwrap_or(&text);
    let lines = text.split(['\r', '\n']).map(|line| line.split('#').next().unwrap_or_default().trim());
    let keys: Result<BTreeSet<NodeId>, _> = lines.filter(|line| !line.is_empty()).map(NodeId::parse).collect();
    let mut keys = keys.map_err(|_| wrong("the file has a line that is not a public key of 64 hex digits".into()))?;

    match (keys.pop_first(), keys.is_empty()) {
        (Some(key), true) => Ok(key),
        (Some(_), false) => Err(wrong("the file has several keys, but a node has one owner".into())),
        (None, _) => Err(wrong("the file has no key".into())),
    }
}

#[cfg(test)]
mod tests {
    use net::keys::NodeKey;

    use super::*;
    use crate::testing::KEY;

    #[test]
    fn the_file_is_at_the_root_of_the_members_web_server() {
        for (url, root) in [
            ("https://a.example/pub/debian", "https://a.example"),
            ("http://a.example:8080/debian", "http://a.example:8080"),
            ("ntp://a.example", "http://a.example"),
        ] {
            assert_eq!(Site::of(url, "").unwrap().url(), format!("{root}/.well-known/pingward-owner"));
        }
    }

    #[test]
    fn a_key_is_read_as_people_save_it() {
        let texts = [
            KEY.to_owned(),
            format!("\u{feff}{KEY}\r\n\r\n"),
            format!("# pingward\n\"0x{}\" # since March\n", KEY.to_uppercase()),
            format!("{{\n  \"file\": \"owner.key\",\n  \"node\": \"{KEY}\"\n}}\n"),
        ];
        let utf16 = format!("\u{feff}{KEY}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();

        for bytes in texts.map(String::into_bytes).into_iter().chain([utf16]) {
            assert_eq!(key_in_file(&bytes).unwrap().to_string(), KEY);
        }
    }

    #[test]
    fn any_other_reply_is_refused_with_its_cause() {
        let file = |text: String| Reply { status: 200, body: text.into(), ..Reply::default() };
        let moved = vec![("location".into(), "https://b.example/".into())];
        for (reply, cause) in [
            (Reply { status: 301, headers: moved, ..file(KEY.into()) }, "redirects to https://b.example/"),
            (Reply { status: 404, ..file(KEY.into()) }, "answered 404"),
            (Reply { truncated: true, ..file(KEY.into()) }, "more than 4096 bytes"),
            (file(format!("<html>\n{KEY}\n</html>")), "web page"),
            (file(format!("not found:\n{KEY}")), "not a public key"),
            (file(format!("{KEY}\n{}", NodeKey::generate().unwrap().id())), "several keys"),
            (file("-----BEGIN PRIVATE KEY-----\n".into()), "secret key"),
            (file("# soon\n".into()), "no key"),
        ] {
            let failure = key_in_reply(&reply).unwrap_err();
            assert!(failure.message.contains(cause), "{failure}");
        }
    }
}
