//! The protocol version and the software version of this release.

use kernel::ProtocolVersion;

/// The protocol version in our hellos and pongs.
pub const OURS: ProtocolVersion = ProtocolVersion::OURS;

/// The software version in our hellos, for display only.
pub const SOFTWARE: &str = env!("CARGO_PKG_VERSION");
