//! Asks a node of Ethereum, or of a chain with the same JSON-RPC interface, for its height and its chain.

use pingward_sdk::check::{Reply, Verdict};

use crate::{Why, number};

pub const BATCH: &str = concat!(
    r#"[{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber","params":[]},"#,
    r#"{"jsonrpc":"2.0","id":2,"method":"eth_chainId","params":[]}]"#
);

/// `None` if the reply lacks one of the results.
pub fn judge(reply: &Reply, chain_id: i64) -> Option<Verdict> {
    // A server may answer a batch in any order.
    let pointers = match reply.json("/0/id")? {
        "1" => ["/0/result", "/1/result"],
        _ => ["/1/result", "/0/result"],
    };
    let [height, found] = pointers.map(|pointer| number::integer(number::unquote(reply.json(pointer)?)));

    Some(match found? {
        found if found == chain_id => Verdict::passed(Why::Number).value(height?),
        found => Verdict::failed(Why::OtherChain).value(found),
    })
}
