//! Reports to systemd, for units with `Type=notify` and `WatchdogSec=`. Without systemd, nothing is sent.

use std::ffi::OsStr;
use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;

use sd_notify::NotifyState;
use tokio::sync::watch;

use crate::Replica;

pub(super) fn notify(states: &[NotifyState<'_>]) {
    if let Some(Err(error)) = std::env::var_os("NOTIFY_SOCKET").map(|socket| send(&socket, states)) {
        tracing::warn!(%error, "cannot notify the service manager; check NOTIFY_SOCKET");
    }
}

/// The library's own function takes an abstract socket, whose name begins with `@`, for a file.
fn send(socket: &OsStr, states: &[NotifyState<'_>]) -> io::Result<()> {
    let address = match socket.as_encoded_bytes() {
        #[cfg(target_os = "linux")]
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    let message: String = states.iter().map(|state| format!("{state}\n")).collect();
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address).map(drop)
}

/// Tells the watchdog that the node's tasks run, and that a super's state is not locked for good. A lost majority or
/// network does not count, because a restart would not help. `replica` is `None` while the node starts, and on
/// other roles.
pub(super) async fn feed_watchdog(replica: watch::Receiver<Option<Arc<dyn Replica>>>) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return };
    loop {
        let replica = replica.borrow().clone();
        if tokio::task::spawn_blocking(move || replica.map(|replica| replica.wait_for_state())).await.is_ok() {
            notify(&[NotifyState::Watchdog]);
        }
        tokio::time::sleep(limit / 4).await;
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn an_abstract_socket_gets_the_message() {
        let name = format!("pingward-test-{}", std::process::id());
        let manager = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send(format!("@{name}").as_ref(), &[NotifyState::Ready]).unwrap();
        let mut message = [0; 64];
        let length = manager.recv(&mut message).unwrap();
        assert_eq!(&message[..length], b"READY=1\n");
    }
}
