"""A template for ban policies. It suspends members that miss `limit` rounds in a row until they answer. It never bans.

Change `judge_one`, and the expected results in test_rule.py and cases.toml.
"""

from codes import MAX_STRIKES, NO_REASON, Flag, Presence, Standing
from config_reader import ConfigReader
from manifest import read_name_and_version
from wit_world import exports
from wit_world.exports.ban import Judgement
from wit_world.imports.types import Description, Members, Round

NAME, VERSION = read_name_and_version(__file__)

# Reason codes count the entries of `reasons` in `describe` from 1.
MISSED = 1


class Config:
    def __init__(self, config: str) -> None:
        reader = ConfigReader(config)
        self.limit = reader.integer("limit", default=3, lowest=1, highest=1000)
        reader.reject_unknown_keys()


def judge_one(config: Config, members: Members, index: int) -> tuple[int, int, int, int]:
    """Returns a member's standing, its strikes, the rounds until its earliest return, and the reason."""
    presence = members.presence[index]
    if presence == Presence.UP:
        return Standing.GOOD, 0, 0, NO_REASON

    # Returning probation is a fault. The host continues a probation if the policy returns a good standing.
    standing = members.standing[index]
    if standing == Standing.PROBATION:
        standing = Standing.GOOD

    # No observer had a fair chance to see the member, or it is in maintenance, so nothing changes.
    strikes = members.strikes[index]
    if presence == Presence.UNKNOWN or members.flags[index] & Flag.MAINTENANCE:
        return standing, strikes, 0, NO_REASON

    strikes = min(strikes + 1, MAX_STRIKES)
    if strikes < config.limit:
        return standing, strikes, 0, NO_REASON
    return Standing.SUSPENDED, strikes, 1, MISSED


class Ban(exports.Ban):
    def describe(self, config: str) -> Description:
        reasons = [f"missed {Config(config).limit} rounds in a row"]
        return Description(NAME, VERSION, memory_bytes=0, memory_schema="", reasons=reasons, extra=[])

    def judge(self, config: str, this_round: Round, members: Members, memory: bytes) -> Judgement:
        parsed = Config(config)
        verdicts = [judge_one(parsed, members, index) for index in range(this_round.population)]

        return Judgement(
            standing=bytes([verdict[0] for verdict in verdicts]),
            strikes=[verdict[1] for verdict in verdicts],
            until=[verdict[2] for verdict in verdicts],
            reasons=[verdict[3] for verdict in verdicts],
            memory=memory,
        )
