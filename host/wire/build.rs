//! Generates Rust code from the proto files. `protox` parses them, so `protoc` is not needed.

use std::error::Error;

const PROTO: [&str; 7] = [
    "proto/pingward/v1/node.proto",
    "proto/pingward/v1/raft.proto",
    "proto/pingward/v1/super.proto",
    "proto/pingward/v1/records.proto",
    "proto/pingward/v1/setup.proto",
    "proto/pingward/v1/statements.proto",
    "proto/pingward/v1/watch.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(PROTO, ["proto"])?;
    // Each follower has a queue of messages, whose slots have the size of the largest one.
    let builder = tonic_prost_build::configure().boxed(".pingward.v1.Own.state");
    builder.build_transport(false).codec_path("crate::codec::Codec").compile_fds(files)?;
    Ok(())
}
