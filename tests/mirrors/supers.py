"""A real super that checks a synced list, and the verdicts that its API shows."""

import contextlib
import http.client
import json
import os
import subprocess
import threading
import time
from dataclasses import dataclass
from pathlib import Path

from mirrors import ALLOWED_NETWORKS, MAX_AGE_HOURS, SECRET, Curl, Mirror, MirrorList
from network import START_SECONDS, as_client, start_server

PROGRAM = os.environ["PINGWARD"]
# A verdict rests on this many rounds in a row, so that one which changes between rounds is noticed.
ROUNDS = 3
# Only a run that fails waits this long.
VERDICT_SECONDS = 180
# Supers start in turn, so that only the first one compiles the policies.
STARTING = threading.Lock()


@dataclass(frozen=True)
class Result:
    """`outcome` is that of the API, or else `changing` or `missing`."""

    outcome: str
    text: str
    reason: str | None = None

    def may_be_from_load(self, mirror: Mirror) -> bool:
        expects_timeout = mirror.curl == Curl.TIMEOUT or mirror.only_check_times_out
        if self.reason == "timeout" and not expects_timeout:
            return True
        return self.outcome == "unknown" and self.reason != "address_not_allowed"


def check_config(listed: MirrorList) -> dict[str, object]:
    config = {
        "path": listed.path,
        "max_age": f"{MAX_AGE_HOURS}h" if listed.path else None,
        "files": listed.files,
        "statuses": listed.statuses,
        "redirects": listed.redirects,
        "headers": {"authorization": "Bearer {secret}", "x-api-key": "{secret}", "cookie": "session={secret}"},
    }
    return {key: value for key, value in config.items() if value}


def to_toml(value: object) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f'"{key}" = {to_toml(item)}' for key, item in value.items()) + "}"
    return json.dumps(value)


def pingward(*arguments: str | Path) -> None:
    ended = subprocess.run([PROGRAM, *arguments], capture_output=True, text=True, timeout=START_SECONDS, check=False)
    if ended.returncode:
        raise RuntimeError(f"`pingward {arguments[0]}` failed:\n{ended.stdout}{ended.stderr}")


class Super:
    def __init__(self, listed: MirrorList, folder: Path, address: str) -> None:
        self.listed = listed
        self.folder = folder
        self.rest = (address, 7080)
        self.config = folder / "super/node.toml"
        self.results: dict[str, list[Result]] = {mirror.id: [] for mirror in listed.mirrors}
        self.ever_in_pool: set[str] = set()
        self.round = 0

    def start(self) -> None:
        self.folder.mkdir()
        secret = self.folder / "check.secret"
        secret.touch(0o600)
        secret.write_text(SECRET)
        settings = {
            "round.interval_ms": 3_600_000 if self.listed.is_hourly else 6000,
            "checks.timeout_ms": 0 if self.listed.is_hourly else 2000,
            "checks.mode": "enforce",
            "checks.allow_networks": ALLOWED_NETWORKS,
            "checks.secret_file": str(secret),
            "policy.check.component": "builtin:check-http",
            "policy.check.config": check_config(self.listed),
        }
        address, port = self.rest
        options = [f"--grpc={address}:7000", f"--rest={address}:{port}"]
        options += [f"--set={key}={to_toml(value)}" for key, value in settings.items()]
        pingward("init", "--role", "super", "--dir", self.config.parent, *options)
        command = as_client(self.listed, [PROGRAM, "run", f"--config={self.config}"])
        start_server(command, self.rest, self.folder / "super.log", lambda: self.get("/readyz") is not None)

    def sync(self) -> None:
        file = self.folder / "list.csv"
        file.write_text("id,url\n" + "".join(f"{mirror.id},{mirror.listed_url}\n" for mirror in self.listed.mirrors))
        pingward("nodes", "sync", file, "--yes", "--config", self.config)

    def get(self, route: str) -> bytes | None:
        """`None` while the super is unavailable."""
        with contextlib.closing(http.client.HTTPConnection(*self.rest, timeout=START_SECONDS)) as connection:
            connection.request("GET", route)
            response = connection.getresponse()
            if response.status not in (200, 503):
                raise RuntimeError(f"{route} answered {response.status}: {response.read().decode()}")
            return response.read() if response.status == 200 else None

    def read_results(self) -> None:
        if (body := self.get("/v1/pool")) is None:
            return
        pool = json.loads(body)
        self.ever_in_pool |= {entry["name"] for entry in pool["entries"]}
        if pool["round"] == self.round or (body := self.get("/v1/nodes?list=default&limit=1000")) is None:
            return
        self.round = pool["round"]
        for node in json.loads(body)["nodes"]:
            if check := node["check"]:
                self.results[node["name"]].append(Result(check["outcome"], check["text"] or "", check["reason"]))

    def verdict(self, mirror: Mirror) -> Result | None:
        """`None` until there are enough results that a busy machine cannot have caused, and the pool agrees."""
        is_offered = mirror.id in self.ever_in_pool
        if self.listed.is_hourly:
            return Result("passed", "is in the pool") if is_offered else None
        latest = self.results[mirror.id][-ROUNDS:]
        if len(latest) < ROUNDS or any(result.may_be_from_load(mirror) for result in latest):
            return None
        if len({result.outcome for result in latest}) > 1:
            return Result("changing", self.describe(mirror))
        return latest[-1] if is_offered == (latest[-1].outcome == "passed") else None

    def describe(self, mirror: Mirror) -> str:
        latest = [f"{result.outcome}: {result.text}" for result in self.results[mirror.id][-ROUNDS:]]
        return "; ".join([*latest, "was in the pool" if mirror.id in self.ever_in_pool else "was never in the pool"])

    def judge(self) -> dict[Mirror, Result]:
        """The first verdict on each mirror stands, whether curl agrees or not."""
        with STARTING:
            self.start()
        self.sync()
        verdicts: dict[Mirror, Result] = {}
        deadline = time.monotonic() + VERDICT_SECONDS
        while len(verdicts) < len(self.listed.mirrors) and time.monotonic() < deadline:
            time.sleep(1)
            self.read_results()
            for mirror in self.listed.mirrors:
                if verdict := self.verdict(mirror):
                    verdicts.setdefault(mirror, verdict)
        return {mirror: Result("missing", self.describe(mirror)) for mirror in self.listed.mirrors} | verdicts
