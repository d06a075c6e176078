"""Tests pingward_chance.py without a build. `.ci/python` runs this file."""

import os
import random
import unittest
from types import SimpleNamespace

import pingward_chance

pingward_chance.replace_sources()

UNSEEDED = random.Random()
SEEDED = random.Random()
SEEDED.seed(7)


class Policy:
    def settle(self, config: str, this_round: object) -> list[float]:
        generators = [UNSEEDED, random.Random(), random.SystemRandom()]
        return [random.random(), int.from_bytes(os.urandom(8)), *(generator.random() for generator in generators)]

    @staticmethod
    def judge(config: str, this_round: object) -> list[float]:
        return [random.random()]


pingward_chance.reseed_before(Policy, "settle")
pingward_chance.reseed_before(Policy, "judge")


def round_with(seed: int) -> object:
    return SimpleNamespace(seed=bytes([seed] * 32))


class ChanceTest(unittest.TestCase):
    def test_every_source_follows_from_the_seed(self) -> None:
        first, other, again = (Policy().settle("{}", round_with(seed)) for seed in [1, 2, 1])
        self.assertEqual(first, again)
        self.assertEqual(len({*first, *other}), 2 * len(first))

    def test_the_two_policies_of_a_round_draw_different_numbers(self) -> None:
        self.assertNotEqual(Policy().settle("{}", round_with(1))[0], Policy().judge("{}", round_with(1))[0])

    def test_a_generator_keeps_a_seed_of_its_own(self) -> None:
        Policy().settle("{}", round_with(1))
        self.assertEqual(SEEDED.random(), random.Random(7).random())


if __name__ == "__main__":
    unittest.main()
