"""Tests the policy without a build. Run `.venv/bin/python test_rule.py`, after the first steps of README.md."""

import unittest

from codes import Presence
from componentize_py_types import Err
from rule import Reward
from wit_world.exports.reward import Settlement
from wit_world.imports.types import Members, Round


def new_members(presence: list[int]) -> Members:
    """Returns members in good standing, with zeros in all other columns."""
    count = len(presence)
    return Members(
        presence=bytes(presence),
        facts=[0] * count,
        rtt_us=[0] * count,
        observers=[0] * count,
        age=[0] * count,
        standing=bytes(count),
        strikes=[0] * count,
        earned=[0] * count,
        data=[0] * count,
        class_=[0] * count,
        group=[0] * count,
        flags=[0] * count,
        extra=[],
    )


def settle(members: Members, config: str = "{}") -> Settlement:
    """Calls the policy for one round, with empty memory."""
    count = len(members.presence)
    this_round = Round(
        number=2, now_ms=0, elapsed_ms=10_000, interval_ms=10_000, population=count, suspect=False, seed=bytes(32)
    )
    memory = bytes(count * Reward().describe(config).memory_bytes)
    return Reward().settle(config, this_round, members, memory)


class RuleTest(unittest.TestCase):
    def test_members_that_answer_are_paid_and_loyal_ones_twice(self) -> None:
        members = new_members([Presence.UP, Presence.UP, Presence.DOWN, Presence.UNKNOWN])
        members.age = [99, 100, 100, 100]

        self.assertEqual(settle(members, '{"points": 5}').points, [5, 10, 0, 0])

    def test_an_unknown_config_key_is_rejected(self) -> None:
        with self.assertRaisesRegex(Err, "unknown key `point`"):
            Reward().describe('{"point": 5}')


if __name__ == "__main__":
    unittest.main()
