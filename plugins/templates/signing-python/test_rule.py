"""Tests the policy without a build. Run `.venv/bin/python test_rule.py`, after the first steps of README.md."""

import unittest

from codes import SIGN
from componentize_py_types import Err
from rule import NO_TEXT, TOO_LONG, Signing
from wit_world.exports.signing import Context, Record


def review(bodies: list[bytes], config: str = "{}") -> list[int]:
    """Calls the policy for one batch."""
    records = [
        Record(sequence, author=bytes(32), digest=bytes(32), expires_ms=60_000, body=body)
        for sequence, body in enumerate(bodies, start=1)
    ]
    return Signing().review(config, records, Context(batch=1, round=1, ordered_ms=0, set_size=4))


class RuleTest(unittest.TestCase):
    def test_only_short_text_is_signed(self) -> None:
        self.assertEqual(review([b"one", b"three", b"\xff"], '{"limit": 3}'), [SIGN, TOO_LONG, NO_TEXT])

    def test_an_unknown_config_key_is_rejected(self) -> None:
        with self.assertRaisesRegex(Err, "unknown key `limt`"):
            Signing().describe('{"limt": 5}')


if __name__ == "__main__":
    unittest.main()
