"""Makes chance follow from the round's seed. `pingward policy build` runs this module inside a reward or ban policy.

A component is a snapshot of the interpreter, so a generator from the build would give the same numbers in every call.
The seed comes from the call's arguments: WASI's bytes are fixed in a policy that is staged at an earlier feature level.
"""

import inspect
import os
import random
from typing import Protocol
from weakref import WeakValueDictionary

from pingward_imports import hide_frame

SEED_BITS = 256

# The source of `os.urandom`, and of the seed of each generator that gets none from the policy.
entropy = random.Random()
# The generators that got no seed. Unlike a set, a dictionary has the same order in every build.
unseeded: WeakValueDictionary[int, random.Random] = WeakValueDictionary()

# The generator behind functions such as `random.choice`.
shared_generator: random.Random = vars(random)["_inst"]
original_seed = random.Random.seed


class Round(Protocol):
    seed: bytes


def seed(generator: random.Random, a: float | str | bytes | None = None, version: int = 2) -> None:
    """Replaces `Random.seed`, and so has the names of its parameters."""
    if a is not None:
        unseeded.pop(id(generator), None)
        original_seed(generator, a, version)
        return

    if generator is not shared_generator:
        unseeded[id(generator)] = generator
    original_seed(generator, entropy.getrandbits(SEED_BITS))


def replace_sources() -> None:
    """Must run before rule.py, which may import these functions under its own names."""
    random.Random.seed = seed  # type: ignore[assignment]
    random.seed = shared_generator.seed
    os.urandom = vars(random)["_urandom"] = entropy.randbytes
    hide_frame(seed)


def reseed_before(policy: type, function: str) -> None:
    """Wraps the function that decides a round. Its name keeps the draws of the round's two policies independent."""
    original = inspect.getattr_static(policy, function)

    def decide(instance: object, config: str, this_round: Round, *columns: object) -> object:
        entropy.seed(function.encode() + this_round.seed)
        for generator in [shared_generator, *unseeded.values()]:
            seed(generator)
        return original.__get__(instance, policy)(config, this_round, *columns)

    hide_frame(decide)
    setattr(policy, function, decide)
