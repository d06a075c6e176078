//! Checks a time server with one NTP request (RFC 5905). The value is the offset of its clock from the super's in µs,
//! positive if the server is ahead.
//!
//! | key | default | meaning |
//! |---|---|---|
//! | `max_offset` | `100ms` | largest offset in either direction; it needs a unit |
//! | `max_root_distance` | `1s` | largest error that the server may report for itself; it needs a unit |
//! | `max_stratum` | 15 | largest stratum, 1 to 15 |
//!
//! The measured offset assumes that request and reply took equally long, so it can be wrong by half the round trip. A
//! server fails only if it is beyond the limit even then. If the round trip can explain the excess, the result is unknown.

use pingward_sdk::check::{Check, Limit, Reply, Request, Seed, Transport, Verdict};
use pingward_sdk::{About, Config, Policy, reasons};

const PACKET_BYTES: usize = 48;
/// No leap second, version 4, mode 3 (client).
const CLIENT: u8 = 0x23;
const MODE_SERVER: u8 = 4;
const LEAP_UNSYNCHRONISED: u8 = 3;
/// Seconds from 1900 to 1970.
const UNIX_EPOCH: u64 = 2_208_988_800;
/// How far the timestamps of a server may contradict the round trip. Some clocks advance only every 16 ms.
const RESOLUTION_US: i64 = 20_000;

/// The check with its config.
#[derive(Clone, Copy, Debug)]
pub struct Ntp {
    max_offset: Limit,
    max_root_distance: Limit,
    max_stratum: u8,
}

reasons! {
    /// Reasons for a verdict.
    enum Why of rule: &Ntp {
        Offset: format!("clock is {{micros}} off, limit {}", rule.max_offset),
        Uncertain: format!("clock seems {{micros}} off, limit {}, but the round trip was too slow to be sure", rule.max_offset),
        Stratum: format!("stratum {{number}}, limit {}", rule.max_stratum),
        Unsynchronised: "the server says that its clock is not synchronised",
        RateLimited: "the server limits the rate of requests (kiss code RATE); exempt the supers",
        Denied: "the server denies access (kiss code DENY or RSTR); allow the supers",
        NotNtp: "the reply is not that of an NTP server",
        WrongNonce: "the reply does not repeat the timestamp of the request",
        Inconsistent: "the timestamps of the reply contradict each other or the round trip",
        ClockStepped: "the super's clock was set back during the check",
        RootDistance: format!("root distance {{micros}}, limit {}; the server needs a better time source", rule.max_root_distance),
        UpdatedLater: "the server says that its clock was last set in the future",
    }
}

/// The fields of a server's packet that the check uses. Times are seconds since 1900 in the format 32.32.
struct Packet {
    leap: u8,
    stratum: u8,
    /// The error that the server reports for its clock, µs.
    root_distance_us: i64,
    /// With stratum 0, the kiss code.
    reference: [u8; 4],
    /// When the clock was last set; 0 = unknown.
    updated: u64,
    origin: [u8; 8],
    received: u64,
    transmitted: u64,
}

impl Packet {
    /// Ignores extension fields after the first 48 bytes.
    fn parse(bytes: &[u8]) -> Option<Self> {
        let (
            [
                [first, stratum, _, precision, delay @ ..],
                [dispersion @ .., a, b, c, d],
                updated,
                origin,
                received,
                transmitted,
                ..,
            ],
            _,
        ) = bytes.as_chunks::<8>()
        else {
            return None;
        };

        let [delay_us, dispersion_us] =
            [delay, dispersion].map(|bytes| (i64::from(u32::from_be_bytes(*bytes)) * 1_000_000) >> 16);
        // The precision is a power of two in seconds. No clock is better than that, and clients add it to the distance.
        let precision_us = 1_000_000_i64 << (*precision as i8).clamp(0, 32) >> -(*precision as i8).clamp(-32, 0);

        (first & 7 == MODE_SERVER && (1..=4).contains(&(first >> 3 & 7))).then_some(Self {
            leap: first >> 6,
            stratum: *stratum,
            root_distance_us: precision_us.max(delay_us / 2 + dispersion_us),
            reference: [*a, *b, *c, *d],
            updated: u64::from_be_bytes(*updated),
            origin: *origin,
            received: u64::from_be_bytes(*received),
            transmitted: u64::from_be_bytes(*transmitted),
        })
    }
}

/// A Unix time in µs as an NTP timestamp. Its seconds wrap around in 2036, and every 136 years after that.
const fn timestamp(unix_us: u64) -> u64 {
    ((unix_us / 1_000_000 + UNIX_EPOCH) << 32) | (((unix_us % 1_000_000) << 32) / 1_000_000)
}

/// `later - earlier` in µs, rounded. It is right across a wrap-around if the two are less than 68 years apart.
const fn difference_us(later: u64, earlier: u64) -> i64 {
    ((later.wrapping_sub(earlier) as i64 as i128 * 1_000_000 + (1 << 31)) >> 32) as i64
}

impl Ntp {
    fn judge_clock(&self, packet: &Packet, reply: &Reply) -> Verdict {
        if reply.received_us < reply.sent_us {
            return Verdict::unknown(Why::ClockStepped);
        }

        // Neither direction takes less than no time, so the true offset lies between these two.
        let highest = difference_us(packet.received, timestamp(reply.sent_us));
        let lowest = difference_us(packet.transmitted, timestamp(reply.received_us));
        // Without this test, a server could widen the range until it contains the right time.
        let is_backwards = difference_us(packet.transmitted, packet.received) < -RESOLUTION_US;
        if is_backwards || lowest > highest + RESOLUTION_US {
            return Verdict::failed(Why::Inconsistent);
        }

        // RFC 5905 has clients discard such a packet.
        if packet.updated != 0 && difference_us(packet.updated, packet.transmitted) > RESOLUTION_US {
            return Verdict::failed(Why::UpdatedLater);
        }

        let offset = (lowest + highest) / 2;
        let limit = self.max_offset.us;
        let verdict = if offset.abs() <= limit {
            Verdict::passed(Why::Offset)
        } else if lowest <= limit && highest >= -limit {
            Verdict::unknown(Why::Uncertain)
        } else {
            Verdict::failed(Why::Offset)
        };

        verdict.value(offset)
    }
}

impl Policy for Ntp {
    fn configure(config: &mut Config) -> Result<Self, String> {
        Ok(Self {
            max_offset: config.duration("max_offset")?.unwrap_or(Limit { us: 100_000 }),
            max_root_distance: config.duration("max_root_distance")?.unwrap_or(Limit { us: 1_000_000 }),
            max_stratum: config.integer("max_stratum", 15, 1..=15)? as u8,
        })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl Check for Ntp {
    fn transport(&self) -> Transport {
        Transport::Udp
    }

    /// The transmit timestamp is a nonce. The real time would let a server without a clock answer correctly.
    fn prepare(&self, seed: &Seed, _now_ms: u64) -> Request {
        Request::send([[CLIENT].as_slice(), &[0; 39], &seed.nonce()].concat()).read(PACKET_BYTES as u32)
    }

    fn judge(&self, reply: &Reply) -> Verdict {
        let Some(packet) = Packet::parse(&reply.body) else { return Verdict::failed(Why::NotNtp) };
        if packet.origin != reply.seed.nonce() {
            return Verdict::failed(Why::WrongNonce);
        }

        // A kiss code is a failure. If it were unknown, a server could avoid every strike by sending it.
        match (packet.stratum, &packet.reference) {
            (0, b"RATE") => Verdict::failed(Why::RateLimited),
            (0, b"DENY" | b"RSTR") => Verdict::failed(Why::Denied),
            (0 | 16.., _) => Verdict::failed(Why::Unsynchronised),
            _ if packet.leap == LEAP_UNSYNCHRONISED => Verdict::failed(Why::Unsynchronised),
            (stratum, _) if stratum > self.max_stratum => Verdict::failed(Why::Stratum).value(stratum.into()),
            _ if packet.root_distance_us > self.max_root_distance.us => {
                Verdict::failed(Why::RootDistance).value(packet.root_distance_us)
            }
            _ => self.judge_clock(&packet, reply),
        }
    }
}

pingward_sdk::export_check!(Ntp);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests;
