"""Names for the numbers of the contract, which the files in the folder `wit` explain.

These are plain integers, because an enum would cost more fuel for each member.
"""

from typing import Final

NO_REASON: Final = 0
"""Other reason codes count the entries of `Description.reasons` from 1."""

SIGN: Final = 0
"""The result for a record that the validators sign. Any other result is the reason for refusing it."""

MAX_STRIKES: Final = 65_535
MAX_REPLY_BYTES: Final = 65_536


class Presence:
    """Values of `members.presence`."""

    DOWN: Final = 0
    UP: Final = 1
    UNKNOWN: Final = 2


class Standing:
    """Values of `members.standing` and `Judgement.standing`. Only the host sets probation."""

    GOOD: Final = 0
    WARNED: Final = 1
    SUSPENDED: Final = 2
    BANNED: Final = 3
    PROBATION: Final = 4


class Fact:
    """Bits of `members.facts`."""

    ABSENT: Final = 1 << 0
    MISSED: Final = 1 << 1
    LATE: Final = 1 << 2
    STALE_NONCE: Final = 1 << 3
    OUT_OF_TURN: Final = 1 << 4
    MALFORMED: Final = 1 << 5
    FLOOD: Final = 1 << 6
    FAILED_CHECK: Final = 1 << 8


class Flag:
    """Bits of `members.flags`."""

    MAINTENANCE: Final = 1 << 0
    NEWER_VERSION: Final = 1 << 1
    ASKED_TO_RETURN: Final = 1 << 2


class Transport:
    """Values of `transport` in the description of a check."""

    HTTP: Final = 0
    HTTPS: Final = 1
    TCP: Final = 2
    TLS: Final = 3
    UDP: Final = 4


class Outcome:
    """Values of `Verdict.outcome`, and of the extra column `check.result`."""

    FAILED: Final = 0
    PASSED: Final = 1
    UNKNOWN: Final = 2
