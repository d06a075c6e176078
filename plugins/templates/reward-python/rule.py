"""A template for reward policies. It pays `points` for each answer, and twice as many after 100 rounds in the queue.

Change `pay_one`, and the expected results in test_rule.py and cases.toml.
"""

from codes import NO_REASON, Presence
from config_reader import ConfigReader
from manifest import read_name_and_version
from wit_world import exports
from wit_world.exports.reward import Settlement, Tariff
from wit_world.imports.types import Description, Members, Round

NAME, VERSION = read_name_and_version(__file__)

LOYAL_ROUNDS = 100

# Reason codes count the entries of `reasons` in `describe` from 1.
ANSWERED = 1
LOYAL = 2


class Config:
    def __init__(self, config: str) -> None:
        reader = ConfigReader(config)
        self.points = reader.integer("points", default=10, lowest=0, highest=1000)
        reader.reject_unknown_keys()


def pay_one(config: Config, members: Members, index: int) -> tuple[int, int]:
    """Returns a member's points and the reason. The host does not pay suspended or banned members."""
    # The member did not answer, or no observer had a fair chance to see it.
    if members.presence[index] != Presence.UP:
        return 0, NO_REASON

    if members.age[index] >= LOYAL_ROUNDS:
        return 2 * config.points, LOYAL
    return config.points, ANSWERED


class Reward(exports.Reward):
    def describe(self, config: str) -> Description:
        # The host calls this function first, so it must reject an invalid config.
        Config(config)

        reasons = ["answered", f"answered, and has been here for {LOYAL_ROUNDS} rounds"]
        return Description(NAME, VERSION, memory_bytes=0, memory_schema="", reasons=reasons, extra=[])

    def settle(self, config: str, this_round: Round, members: Members, memory: bytes) -> Settlement:
        parsed = Config(config)
        payments = [pay_one(parsed, members, index) for index in range(this_round.population)]

        return Settlement(
            points=[points for points, _ in payments],
            reasons=[reason for _, reason in payments],
            memory=memory,
            tariff=Tariff(overclaim_bp=1000, overclaim_min=1, record_fee=0, record_fee_kib=0),
        )
