// Loads the Merkle file of a payout as the operator of a distributor would, and compares it with the CSV file of the same
// export. Usage: node payout.js TREE.json PAYOUT.csv DECIMALS
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { StandardMerkleTree } from "@openzeppelin/merkle-tree";

const [treeFile, csvFile, decimals] = process.argv.slice(2);
const types = ["address", "uint256"];

function units(tokens) {
    const [whole, fraction = ""] = tokens.split(".");
    return BigInt(whole + fraction.padEnd(Number(decimals), "0")).toString();
}

const [header, ...lines] = readFileSync(csvFile, "utf8").trimEnd().split("\n").map((line) => line.split(","));
const values = lines.map((cells) => [cells[header.indexOf("address")], units(cells[header.indexOf("amount")])]);
assert.ok(values.length >= 3, `the payout has only ${values.length} addresses`);

const file = JSON.parse(readFileSync(treeFile, "utf8"));
const tree = StandardMerkleTree.load(file);
tree.validate();
assert.deepEqual(file, StandardMerkleTree.of(values, types).dump(), "the library builds the same file from the CSV");

for (const [address, amount] of values) {
    const proof = tree.getProof([address, amount]);
    assert.ok(StandardMerkleTree.verify(tree.root, types, [address, amount], proof), address);
    assert.ok(!StandardMerkleTree.verify(tree.root, types, [address, BigInt(amount) + 1n], proof), address);
}

console.log(`OpenZeppelin's library verified ${values.length} proofs for the root ${tree.root}`);
