"""Whether an ordinary client can use a mirror: curl fetches its files, and this module compares their content."""

import hashlib
import subprocess
import time
from dataclasses import dataclass

from mirrors import MAX_AGE_HOURS, SECRET, Curl, Mirror, MirrorList
from network import as_client, bracketed

# curl gives the first of two addresses half of this time.
LIMIT_SECONDS = 20


@dataclass(frozen=True)
class Download:
    result: Curl
    has_connected: bool


def judge(listed: MirrorList, mirror: Mirror) -> Curl:
    """A client may get any address of a name, but it skips one that accepts no connection."""
    for path in [listed.path, *listed.files]:
        downloads = [download(listed, mirror, path)]
        if len(mirror.addresses) > 1:
            at_each = (download(listed, mirror, path, address) for address in mirror.addresses)
            downloads += [one for one in at_each if one.has_connected]
        for one in downloads:
            if one.result != Curl.WORKS:
                return one.result
    return Curl.WORKS


def download(listed: MirrorList, mirror: Mirror, path: str, address: str | None = None) -> Download:
    command = ["curl", "--disable", "--silent", "--fail", "--globoff", "--noproxy", "*"]
    command += ["--max-time", str(LIMIT_SECONDS), "--header", f"Authorization: Bearer {SECRET}"]
    command += ["--write-out", "%{stderr}%{http_code} %{num_connects}"]
    # With these, every version of curl sends a short hello, and so reaches the most mirrors.
    command += ["--curves", "X25519:P-256:P-384:P-521"]
    if not listed.statuses:
        command.append("--location")
    if address:
        command += ["--connect-to", f"{mirror.name}::{bracketed(address)}:", "--connect-timeout", "10"]
    command.append(mirror.listed_url.rstrip("/") + path if path else mirror.listed_url)
    ended = subprocess.run(as_client(listed, command), capture_output=True, check=False)
    status, connections = map(int, ended.stderr.split())
    result = Curl(ended.returncode)
    if result == Curl.WORKS and not is_expected(listed, path, status, ended.stdout):
        result = Curl.WRONG_CONTENT
    return Download(result, has_connected=connections > 0)


def is_expected(listed: MirrorList, path: str, status: int, body: bytes) -> bool:
    if status not in (listed.statuses or range(200, 300)):
        return False
    if path in listed.files:
        return hashlib.sha256(body).hexdigest() == listed.files[path]
    if path:
        return body.strip().isdigit() and time.time() - int(body) <= MAX_AGE_HOURS * 3600
    return True
