//! The `StandardMerkleTree` of OpenZeppelin for leaves of the types `address` and `uint256`, and its file.

use kernel::base::format;
use kernel::model::points::PayoutAddress;
use serde::Serialize;
use sha3::{Digest as _, Keccak256};

type Hash = [u8; 32];

/// What `StandardMerkleTree.load` reads.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MerkleFile {
    format: &'static str,
    leaf_encoding: [&'static str; 2],
    /// The children of the node `i` are `2i + 1` and `2i + 2`.
    tree: Vec<String>,
    values: Vec<Leaf>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Leaf {
    /// The amount is a text, because JavaScript would round a number.
    value: [String; 2],
    tree_index: usize,
}

impl MerkleFile {
    /// Builds the tree for addresses with their amounts in units. `None` if there are none, which the library refuses, or if
    /// an address is not Ethereum's.
    pub fn new(amounts: &[(&PayoutAddress, u128)]) -> Option<Self> {
        let leaf = |(at, (address, amount)): (usize, &(&PayoutAddress, u128))| {
            Some((leaf_hash(address.ethereum()?, *amount), at))
        };
        let mut leaves = amounts.iter().enumerate().map(leaf).collect::<Option<Vec<_>>>()?;
        leaves.sort_unstable();

        let inner_nodes = leaves.len().checked_sub(1)?;
        let mut tree = vec![[0; 32]; inner_nodes];
        let mut indexes = vec![0; leaves.len()];
        for (hash, at) in leaves.into_iter().rev() {
            *indexes.get_mut(at)? = tree.len();
            tree.push(hash);
        }

        for at in (0..inner_nodes).rev() {
            let left = *tree.get(2 * at + 1)?;
            let right = *tree.get(2 * at + 2)?;
            *tree.get_mut(at)? = keccak([left.min(right), left.max(right)].as_flattened());
        }

        let values = amounts.iter().zip(indexes).map(|((address, amount), tree_index)| Leaf {
            value: [address.to_string(), amount.to_string()],
            tree_index,
        });
        Some(Self {
            format: "standard-v1",
            leaf_encoding: ["address", "uint256"],
            tree: tree.iter().map(hex).collect(),
            values: values.collect(),
        })
    }

    /// The hash that a contract gets.
    pub fn root(&self) -> &str {
        self.tree.first().map_or("", String::as_str)
    }
}

/// A leaf is hashed twice, so that nobody can present an inner node as a leaf.
fn leaf_hash(address: [u8; 20], amount: u128) -> Hash {
    let encoded = [[0; 12].as_slice(), &address, &[0; 16], &amount.to_be_bytes()].concat();
    keccak(&keccak(&encoded))
}

fn keccak(bytes: &[u8]) -> Hash {
    Keccak256::digest(bytes).into()
}

fn hex(hash: &Hash) -> String {
    format!("0x{}", format::hex(hash))
}

/// The expected hashes are those of `@openzeppelin/merkle-tree` 1.0.8.
#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ROWS: [(u8, u128); 3] = [(1, 5_000_000_000_000_000_000), (2, 2_500_000_000_000_000_000), (3, 1)];
    const LEAVES: [&str; 3] = [
        "0xeb02c421cfa48976e66dfb29120745909ea3a0f843456c263cf8f1253483e283",
        "0xb92c48e9d7abe27fd8dfd6b5dfdbfb1c9a463f80c712b66f3a5180a090cccafc",
        "0xc3d2e29c8ded2ca4aa700f83273d097a3fb1683f4b5f291a8ee7d74ff26fc6b3",
    ];
    const ROOT: &str = "0xd673f832e8ae578ea16450035956e30f27212b91d6cd26edbef07c90546302ff";

    fn address(digit: u8) -> String {
        format!("0x{}", digit.to_string().repeat(40))
    }

    fn file(rows: &[(u8, u128)]) -> Option<MerkleFile> {
        let addresses: Vec<_> = rows.iter().map(|(digit, _)| PayoutAddress::parse(&address(*digit)).unwrap()).collect();
        MerkleFile::new(&addresses.iter().zip(rows.iter().map(|(_, amount)| *amount)).collect::<Vec<_>>())
    }

    #[test]
    fn the_file_is_that_of_the_library() {
        let node = "0x8d00bd8d33bd92e6ade0ba2d87958d59727515200df528502b93c99dd3fa0256";
        let expected = json!({
            "format": "standard-v1",
            "leafEncoding": ["address", "uint256"],
            "tree": [ROOT, node, LEAVES[0], LEAVES[2], LEAVES[1]],
            "values": [
                { "value": [address(1), "5000000000000000000"], "treeIndex": 2 },
                { "value": [address(2), "2500000000000000000"], "treeIndex": 4 },
                { "value": [address(3), "1"], "treeIndex": 3 },
            ],
        });
        assert_eq!(serde_json::to_value(file(&ROWS)).unwrap(), expected);
    }

    #[test]
    fn roots_are_those_of_the_library() {
        let root = |rows: &[(u8, u128)]| file(rows).unwrap().root().to_owned();
        assert_eq!(root(&[ROWS[2], ROWS[1], ROWS[0]]), ROOT);
        assert_eq!(root(&ROWS[..1]), LEAVES[0]);
        assert_eq!(root(&ROWS[..2]), "0xd4dee0beab2d53f2cc83e567171bd2820e49898130a22622b10ead383e90bd77");
        assert_eq!(
            root(&[(1, 1_000), (2, 2_000), (3, 3_000), (4, 4_000), (5, 5_000)]),
            "0x7f437420d2952d31552db4a4103774f59036ba17b9b12fe8dc1dbb44e0ddfc0f"
        );
        assert_eq!(hex(&keccak(b"")), "0xc5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470");
    }

    #[test]
    fn a_tree_needs_addresses_of_ethereum() {
        assert!(file(&[]).is_none());
        assert!(MerkleFile::new(&[(&PayoutAddress::parse("account 7").unwrap(), 1)]).is_none());
    }
}
