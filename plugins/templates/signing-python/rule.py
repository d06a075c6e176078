"""A template for signing policies. It signs records with a text of at most `limit` bytes, and refuses all others.

Change `review_one`, and the expected results in test_rule.py and cases.toml.
"""

from codes import SIGN
from config_reader import ConfigReader
from manifest import read_name_and_version
from wit_world import exports
from wit_world.exports.signing import Context, Record
from wit_world.imports.types import Description

NAME, VERSION = read_name_and_version(__file__)

# Reason codes count the entries of `reasons` in `describe` from 1.
TOO_LONG = 1
NO_TEXT = 2


class Config:
    def __init__(self, config: str) -> None:
        reader = ConfigReader(config)
        self.limit = reader.integer("limit", default=1000, lowest=1, highest=65_536)
        reader.reject_unknown_keys()


def review_one(config: Config, record: Record) -> int:
    """Returns `SIGN`, or the reason for refusing the record. The author chooses every byte, so never raise here."""
    if len(record.body) > config.limit:
        return TOO_LONG

    try:
        record.body.decode()
    except UnicodeDecodeError:
        return NO_TEXT
    return SIGN


class Signing(exports.Signing):
    def describe(self, config: str) -> Description:
        reasons = [f"the body has more than {Config(config).limit} bytes", "the body is no text"]
        return Description(NAME, VERSION, memory_bytes=0, memory_schema="", reasons=reasons, extra=[])

    def review(self, config: str, records: list[Record], context: Context) -> list[int]:
        parsed = Config(config)
        return [review_one(parsed, record) for record in records]
