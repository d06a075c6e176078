"""Tests the policy without a build. Run `.venv/bin/python test_rule.py`, after the first steps of README.md."""

import unittest

from codes import Flag, Presence, Standing
from componentize_py_types import Err
from rule import Ban
from wit_world.exports.ban import Judgement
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


def judge(members: Members, config: str = "{}") -> Judgement:
    """Calls the policy for one round, with empty memory."""
    count = len(members.presence)
    this_round = Round(
        number=2, now_ms=0, elapsed_ms=10_000, interval_ms=10_000, population=count, suspect=False, seed=bytes(32)
    )
    memory = bytes(count * Ban().describe(config).memory_bytes)
    return Ban().judge(config, this_round, members, memory)


class RuleTest(unittest.TestCase):
    def test_the_third_miss_suspends_and_an_answer_clears_the_strikes(self) -> None:
        members = new_members([Presence.DOWN, Presence.DOWN, Presence.UP])
        members.strikes = [1, 2, 2]

        judgement = judge(members)
        self.assertEqual(list(judgement.standing), [Standing.GOOD, Standing.SUSPENDED, Standing.GOOD])
        self.assertEqual(judgement.strikes, [2, 3, 0])

    def test_an_excused_member_gets_no_strike(self) -> None:
        members = new_members([Presence.UNKNOWN, Presence.DOWN])
        members.flags = [0, Flag.MAINTENANCE]

        self.assertEqual(judge(members).strikes, [0, 0])

    def test_probation_is_left_to_the_host(self) -> None:
        members = new_members([Presence.UNKNOWN])
        members.standing = bytes([Standing.PROBATION])

        self.assertEqual(list(judge(members).standing), [Standing.GOOD])

    def test_an_unknown_config_key_is_rejected(self) -> None:
        with self.assertRaisesRegex(Err, "unknown key `limt`"):
            Ban().describe('{"limt": 5}')


if __name__ == "__main__":
    unittest.main()
