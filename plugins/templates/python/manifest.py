"""Reads pyproject.toml. A running policy cannot open files, so call this module at the top of rule.py."""

import os
import tomllib


def read_name_and_version(rule_file: str) -> tuple[str, str]:
    """Returns the name and the version from the pyproject.toml beside `rule_file`."""
    with open(os.path.join(os.path.dirname(rule_file), "pyproject.toml"), encoding="utf-8-sig") as file:
        project = tomllib.loads(file.read())["project"]
    return project["name"], project["version"]
