//! The names of the members, and a name server that the system's resolver asks for them.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result, ensure};
use test_cluster::net::namespaces::in_own_namespaces;

use crate::checks::DOMAIN;
use crate::followers::own_address;

/// With systemd, the file is a link into `/run`, which is empty in the namespace.
const MOUNT: &str = r#"file=$(realpath -m /etc/resolv.conf)
    case $file in /run/*) install -D /dev/null "$file" ;; esac
    mount --bind "$0" "$file""#;
const HEADER_BYTES: usize = 12;
/// The end of a question for an address of IPv4: type A, class IN.
const ASKS_IPV4: [u8; 4] = [0, 1, 0, 1];
/// A record before its address: the name of the question, type A, class IN, a TTL of 0, and the length.
const RECORD: [u8; 12] = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4];

/// The URL of the member with a number.
pub(super) fn url(scheme: &str, number: u32, port: u16) -> String {
    format!("{scheme}://{scheme}-{number}.{DOMAIN}:{port}")
}

/// Where nginx serves the member whose name begins with this label.
fn address_of(label: &[u8]) -> Option<IpAddr> {
    match str::from_utf8(label).ok()?.split_once('-')? {
        ("http", number) => number.parse().ok().map(own_address),
        ("https", _) => Some(Ipv4Addr::LOCALHOST.into()),
        _ => None,
    }
}

/// Answers until this process ends.
pub(super) struct NameServer {
    lookups: Arc<AtomicU64>,
}

impl NameServer {
    /// Becomes the name server of all programs in the namespaces of this process.
    pub(super) fn start(dir: &Path) -> Result<Self> {
        ensure!(in_own_namespaces(), "only a process in its own namespaces may replace /etc/resolv.conf");
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 53)).context("opening the name server's port")?;
        let config = dir.join("resolv.conf");
        std::fs::write(&config, "nameserver 127.0.0.1\n")?;
        let status = Command::new("sh").args(["-ec", MOUNT]).arg(config).status()?;
        ensure!(status.success(), "cannot mount a file at /etc/resolv.conf");

        let lookups = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&lookups);
        std::thread::spawn(move || {
            let mut buffer = [0; 512];
            while let Ok((length, peer)) = socket.recv_from(&mut buffer) {
                if let Some(answer) = buffer.get(..length).and_then(|query| answer(query, &counter)) {
                    // The resolver repeats a query whose answer is lost.
                    let _sent = socket.send_to(&answer, peer);
                }
            }
        });
        Ok(Self { lookups })
    }

    /// How often the address of a member was looked up.
    pub(super) fn lookups(&self) -> u64 {
        self.lookups.load(Ordering::Relaxed)
    }
}

/// The answer is empty unless the query asks for a member's address of IPv4. `None` if the query is malformed.
fn answer(query: &[u8], lookups: &AtomicU64) -> Option<Vec<u8>> {
    let (header, rest) = query.split_at_checked(HEADER_BYTES)?;
    let name_bytes = rest.iter().position(|byte| *byte == 0)? + 1;
    let question = rest.get(..name_bytes + ASKS_IPV4.len())?;
    let (label_bytes, labels) = question.split_first()?;
    let record = match address_of(labels.get(..usize::from(*label_bytes))?) {
        Some(IpAddr::V4(ip)) if question.ends_with(&ASKS_IPV4) => {
            lookups.fetch_add(1, Ordering::Relaxed);
            [RECORD.as_slice(), &ip.octets()].concat()
        }
        _ => Vec::new(),
    };
    let flags_and_counts = [0x81, 0x80, 0, 1, 0, u8::from(!record.is_empty()), 0, 0, 0, 0];
    Some([header.get(..2)?, &flags_and_counts, question, &record].concat())
}
