"""Reads a policy's config. The operator sees the text of each `Err`."""

import json

from componentize_py_types import Err


class ConfigReader:
    """Read each key once, and then call `reject_unknown_keys`."""

    def __init__(self, config: str) -> None:
        self.values = json.loads(config)
        self.known_keys: list[str] = []
        if not isinstance(self.values, dict):
            raise Err("the config must be a JSON object")

    def value(self, key: str, default: object) -> object:
        """Returns a value of any type, which the caller must check."""
        self.known_keys.append(key)
        return self.values.get(key, default)

    def integer(self, key: str, default: int, lowest: int, highest: int) -> int:
        value = self.value(key, default)
        # `isinstance` would also accept true and false.
        if type(value) is not int or not lowest <= value <= highest:
            raise Err(f"`{key}` must be a whole number from {lowest} to {highest}")
        return value

    def text(self, key: str, default: str) -> str:
        value = self.value(key, default)
        if not isinstance(value, str):
            raise Err(f"`{key}` must be a text")
        return value

    def reject_unknown_keys(self) -> None:
        for key in self.values:
            if key not in self.known_keys:
                known = ", ".join(f"`{name}`" for name in self.known_keys)
                raise Err(f"unknown key `{key}`; the policy knows {known or 'no keys'}")
