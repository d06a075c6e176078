"""Completes the imports of a policy. `pingward policy build` runs this module inside the component, after rule.py.

A component is a snapshot of the interpreter, and has no files when it runs. But the standard library imports some
modules only when a function first needs them. This module imports those before the snapshot, and explains the rest.
"""

import codecs
import encodings
import encodings.aliases
import importlib
import os
import sys
from collections.abc import Callable
from types import FrameType

# An encoding is imported at its first use. `json.loads` chooses one of Unicode by the first bytes of its input.
ENCODINGS = [
    "ascii",
    "charmap",
    "cp437",
    "cp1252",
    "idna",
    "latin_1",
    "punycode",
    "raw_unicode_escape",
    "unicode_escape",
    "utf_8_sig",
    "utf_16",
    "utf_16_be",
    "utf_16_le",
    "utf_32",
    "utf_32_be",
    "utf_32_le",
]

# The modules that the functions of a module import. They are included only if the policy has that module.
#
# The list comes from the `import` statements inside the functions of Python 3.14's library, and from the imports of the
# interpreter's C code. It omits built-in modules, which need no file, and those for programs, files and networks.
LATE_IMPORTS = {
    "annotationlib": ["typing"],
    "ast": ["_ast_unparse", "inspect"],
    "builtins": ["_pylong", "copyreg", "warnings", *(f"encodings.{name}" for name in ENCODINGS)],
    "collections": ["copy", "heapq"],
    "email": ["email.charset", "email.generator", "email.iterators", "email.parser", "email.policy"],
    "email.utils": ["calendar"],
    "fractions": ["decimal"],
    "functools": ["annotationlib", "typing", "weakref"],
    "hmac": ["hashlib"],
    "linecache": ["tokenize"],
    "pathlib": ["urllib.parse"],
    "pprint": ["dataclasses"],
    "random": ["hashlib"],
    "time": ["_strptime"],
    "traceback": ["ast", "difflib"],
    "typing": ["annotationlib", "contextlib", "inspect", "re"],
    "uuid": ["hashlib", "random"],
    "warnings": ["linecache"],
    "xml.etree.ElementTree": ["xml.parsers.expat"],
}


def is_building() -> bool:
    """componentize-py still imports its own modules after this one, so files stay in use until the snapshot."""
    return os.path.exists(__file__)


def import_advice(module: str) -> str:
    return f"a running policy cannot load files: add `import {module}` at the top of rule.py, and build again"


def requested_module(name: str) -> str:
    """The import of `a.b` already fails at `a`. Only the frames of importlib have the whole name."""
    frame: FrameType | None = sys._getframe(2)
    while frame is not None and frame.f_code.co_filename.startswith("<frozen importlib"):
        if frame.f_code.co_name == "_find_and_load":
            name = frame.f_locals["name"]
        frame = frame.f_back
    return name


class LastFinder:
    """Python asks this finder for the modules that no other one has found."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        if not is_building():
            # With the attribute `name`, `from a import b` would replace this error with one that lacks the advice.
            raise ModuleNotFoundError(f"No module named {name!r}; {import_advice(requested_module(name))}")


def find_last_codec(name: str) -> None:
    """The search for an encoding discards errors of imports, so it needs its own advice."""
    if not is_building():
        normal_name = encodings.normalize_encoding(name)
        module = encodings.aliases.aliases.get(normal_name, normal_name)
        raise LookupError(f"unknown encoding: {name}; {import_advice(f'encodings.{module}')}")


def refuse_time_zone(key: str) -> None:
    """Replaces the loader of time zones. `ZoneInfo` does not call it for a zone that a variable still holds."""
    raise sys.modules["zoneinfo"].ZoneInfoNotFoundError(
        f"a running policy cannot load time zones: install the package tzdata, add `ZONE = ZoneInfo({key!r})` at the "
        "top of rule.py, and build again"
    )


def hide_frame(function: Callable[..., object]) -> None:
    """The message of a fault names the author's functions, and omits those whose file name begins with `<`."""
    function.__code__ = function.__code__.replace(co_filename="<pingward>")


def missing_modules() -> list[str]:
    needed = [name for module, names in LATE_IMPORTS.items() if module in sys.modules for name in names]
    return [name for name in needed if name not in sys.modules]


def complete() -> None:
    # A new module can have late imports of its own.
    while missing := missing_modules():
        for module in missing:
            importlib.import_module(module)

    sys.meta_path.append(LastFinder)
    codecs.register(find_last_codec)
    if "zoneinfo._common" in sys.modules:
        vars(sys.modules["zoneinfo._common"])["load_tzdata"] = refuse_time_zone

    hide_frame(LastFinder.find_spec)
    hide_frame(find_last_codec)
    hide_frame(refuse_time_zone)
