//! Decides whether this machine or the member's side caused an error of a socket.

use std::io;
use std::io::ErrorKind;
use std::net::SocketAddr;

use kernel::model::checks::{HostReason, Verdict};
use rustix::io::Errno;

use crate::{tls, udp};

/// Whether this machine ran out of descriptors, memory, buffers, ports or entries in its poller.
pub(crate) fn is_exhaustion(error: &io::Error) -> bool {
    const CODES: [Errno; 7] =
        [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS, Errno::NOSPC, Errno::ADDRINUSE, Errno::AGAIN];
    Errno::from_io_error(error).is_some_and(|code| CODES.contains(&code))
}

/// The reason for an error that occurred before any packet left this machine.
pub(crate) fn local_reason(error: &io::Error) -> HostReason {
    if is_exhaustion(error) { HostReason::Busy } else { HostReason::NoRoute }
}

/// The verdict for an error while connecting, or while waiting for a datagram.
pub(crate) fn dial_verdict(error: &io::Error, address: SocketAddr) -> Verdict {
    match Errno::from_io_error(error) {
        Some(Errno::CONNREFUSED) => HostReason::Refused.with(address.port().into()),
        Some(Errno::CONNRESET | Errno::CONNABORTED | Errno::PIPE) => HostReason::Closed.into(),
        // No ICMP message causes this code, only a rule of this machine.
        Some(Errno::PERM) => HostReason::NoRoute.into(),
        // An error without a code is from the runtime, which is shutting down.
        None => HostReason::Busy.into(),
        Some(_) if is_exhaustion(error) => HostReason::Busy.into(),
        // A missing route has the same codes as an ICMP message from the member's firewall. Connecting a UDP socket tells
        // them apart: it looks up the route, and sends nothing.
        Some(code) => match udp::connect(address) {
            Err(error) => local_reason(&error).into(),
            // There is a route, but no free source port.
            Ok(_) if code == Errno::ADDRNOTAVAIL => HostReason::Busy.into(),
            Ok(_) => HostReason::Unreachable.into(),
        },
    }
}

/// The reason for an error on an open connection. `malformed` applies if the service broke the protocol or sent too much.
pub(crate) fn stream_reason(error: &io::Error, malformed: HostReason) -> HostReason {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(error) => tls::reason(error),
        None if is_exhaustion(error) => HostReason::Busy,
        None if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::InvalidInput) => malformed,
        None => HostReason::Closed,
    }
}
