"""Tests the policy without a build. Run `.venv/bin/python test_rule.py`, after the first steps of README.md."""

import unittest

from codes import Outcome
from componentize_py_types import Err
from rule import Check
from wit_world.exports.check import Reply


def outcome(status: int, body: bytes, config: str = "{}") -> int:
    """Calls the check for one reply."""
    reply = Reply(seed=bytes(32), status=status, headers=[], body=body, truncated=False, sent_us=0, received_us=1000)
    return Check().judge(config, [reply])[0].outcome


class RuleTest(unittest.TestCase):
    def test_the_config_sets_the_page(self) -> None:
        [request] = Check().prepare('{"path": "/health"}', now_ms=0, seeds=[bytes(32)])
        self.assertEqual((request.method, request.path), ("GET", "/health"))

    def test_only_the_expected_page_passes(self) -> None:
        self.assertEqual(outcome(200, b"all ok"), Outcome.PASSED)
        self.assertEqual(outcome(404, b"ok"), Outcome.FAILED)
        self.assertEqual(outcome(200, b"\xff\x00"), Outcome.FAILED)

    def test_an_unknown_config_key_is_rejected(self) -> None:
        with self.assertRaisesRegex(Err, "unknown key `page`"):
            Check().describe('{"page": "/"}')


if __name__ == "__main__":
    unittest.main()
