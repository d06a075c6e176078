//! One datagram in each direction, and a second try in case one of them is lost.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use kernel::model::checks::{HostReason, Reply, Request, Verdict};
use tokio::time::{Instant, sleep};

use crate::errors::{dial_verdict, local_reason};
use crate::stopwatch::Stopwatch;

/// A socket on a random port that receives only from `address`. It has sent nothing yet.
pub(crate) fn connect(address: SocketAddr) -> io::Result<UdpSocket> {
    let any = if address.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(address)?;
    Ok(socket)
}

/// Sends the request again when half of the time has passed; more tries would run into the rate limits of time servers.
/// Each try has its own port, so a reply belongs to one of them and gets its times.
pub(crate) async fn exchange(address: SocketAddr, request: &Request, deadline: Instant) -> Result<Reply, Verdict> {
    let again = async {
        sleep(deadline.saturating_duration_since(Instant::now()) / 2).await;
        ask_once(address, request).await
    };
    tokio::select! {
        biased;
        reply = ask_once(address, request) => reply,
        reply = again => reply,
    }
}

async fn ask_once(address: SocketAddr, request: &Request) -> Result<Reply, Verdict> {
    let socket = connect(address).map_err(|error| local_reason(&error))?;
    let socket = socket.set_nonblocking(true).and_then(|()| tokio::net::UdpSocket::from_std(socket));
    let socket = socket.map_err(|_| HostReason::Busy)?;

    // The extra byte shows whether the datagram is longer.
    let limit = request.reply_bytes as usize;
    let mut body = vec![0; limit + 1];

    // A check of a time server takes any delay between reading the clock and sending for an offset. So wait first.
    socket.writable().await.map_err(|_| HostReason::Busy)?;
    let stopwatch = Stopwatch::start();
    socket.try_send(&request.body).map_err(|error| local_reason(&error))?;
    let length = socket.recv(&mut body).await.map_err(|error| dial_verdict(&error, address))?;
    let reply = stopwatch.stop();

    body.truncate(length.min(limit));
    body.shrink_to_fit();
    Ok(Reply { body, truncated: length > limit, ..reply })
}
