"""A template for checks. It requests the page `path`, and passes if the status is 200 and the body contains `text`.

Change `prepare_one`, `judge_reply`, and the expected results in test_rule.py and cases.toml.
"""

from codes import MAX_REPLY_BYTES, Outcome, Transport
from componentize_py_types import Err
from config_reader import ConfigReader
from manifest import read_name_and_version
from wit_world import exports
from wit_world.exports.check import Description, Reply, Request, Verdict

NAME, VERSION = read_name_and_version(__file__)

# Reason codes count the entries of `reasons` in `describe` from 1.
STATUS = 1
NO_TEXT = 2


class Config:
    def __init__(self, config: str) -> None:
        reader = ConfigReader(config)
        self.path = reader.text("path", default="/")
        self.text = reader.text("text", default="ok")
        reader.reject_unknown_keys()

        if not self.path.startswith("/"):
            raise Err("`path` must begin with /")


def prepare_one(config: Config, seed: bytes) -> Request:
    """Builds the request for one member. Use the seed's first 24 bytes for what it must not know beforehand.

    The config is public: for a credential, send `{secret}`, which a super replaces from its `checks.secret_file`.
    """
    return Request("GET", config.path, headers=[], body=b"", reply_bytes=MAX_REPLY_BYTES, reply_end=b"")


def judge_reply(config: Config, reply: Reply) -> Verdict:
    """Judges one reply. The member chooses every byte of it, so never raise here."""
    if reply.status != 200:
        return Verdict(Outcome.FAILED, STATUS, value=reply.status)
    if config.text.encode() not in reply.body:
        return Verdict(Outcome.FAILED, NO_TEXT, value=0)
    return Verdict(Outcome.PASSED, STATUS, value=reply.status)


class Check(exports.Check):
    def describe(self, config: str) -> Description:
        # The host calls this function first, so it must reject an invalid config.
        Config(config)

        # The node's owner sees these texts, with the verdict's value in place of `{number}`.
        reasons = ["answered {number}", "the page lacks the expected text"]
        return Description(NAME, VERSION, Transport.HTTP, reasons)

    def prepare(self, config: str, now_ms: int, seeds: list[bytes]) -> list[Request]:
        parsed = Config(config)
        return [prepare_one(parsed, seed) for seed in seeds]

    def judge(self, config: str, replies: list[Reply]) -> list[Verdict]:
        parsed = Config(config)
        return [judge_reply(parsed, reply) for reply in replies]
