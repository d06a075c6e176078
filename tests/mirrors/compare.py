"""Compares the verdicts of real supers with those of curl. `.ci/mirrors` runs this file in namespaces of its own."""

import os
import re
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import network
import oracle
from mirrors import CDN, LISTS, PRIVATE, SECRET, Curl, Mirror
from supers import Result, Super

MANUAL = Path(__file__).parents[2] / "host/docs/reference/checks.md"
HEADING = "Differences from curl"
TABLE = f'the table "{HEADING}" in {MANUAL.name}'
MIRRORS = {mirror.id: mirror for listed in LISTS for mirror in listed.mirrors}


def read_differences() -> set[str]:
    """The mirrors that curl can use and that do not pass. A row without a reason does not count."""
    section = MANUAL.read_text().partition(f"# {HEADING}\n")[2].partition("\n#")[0]
    cells = re.findall(r"^\| (`[^|]+)\| *[^|\s]", section, re.MULTILINE)
    return set(re.findall(r"`([^`]+)`", " ".join(cells)))


def find_fault(mirror: Mirror, curl: Curl, verdict: Result, differences: set[str]) -> str | None:
    if curl != mirror.curl:
        return f"the mirror is set up wrongly, because curl should find {mirror.curl.name}"
    if verdict.outcome in ("changing", "missing"):
        return "the super reached no steady verdict"
    agrees = verdict.outcome == ("passed" if curl == Curl.WORKS else "failed")
    if mirror.id in differences and agrees:
        return f"the super agrees with curl; remove the mirror from {TABLE}"
    if not agrees and curl != Curl.WORKS:
        return "curl cannot use the mirror, so it must fail"
    if not agrees and mirror.id not in differences:
        return f"curl can use the mirror; let it pass, or give the reason in {TABLE}"
    return None


def find_forbidden_requests(requests: list[network.Request]) -> Iterator[str]:
    """A verdict does not show what a super sent before it, but the log of nginx does."""
    requests = [request for request in requests if not request.agent.startswith("curl/")]
    listed_hosts = {str(urlsplit(mirror.listed_url).hostname).rstrip(".") for mirror in MIRRORS.values()}
    for request in requests:
        if SECRET in request.uri + request.headers and request.host.strip("[]") not in listed_hosts:
            yield f"the credential reached another host: {request}"
        if request.address == PRIVATE or request.port == "81":
            yield f"a request evaded the filter of addresses and ports: {request}"
        if request.host.startswith("leaves-tls") and request.uri.startswith("/moved"):
            yield f"a redirect left TLS: {request}"
    if not any(request.host == CDN for request in requests):
        yield "no super followed a redirect to another host, so the test of credentials shows nothing"
    if not any(SECRET in request.headers for request in requests):
        yield "no mirror received the credential, so the test of credentials shows nothing"


def compare(folder: Path) -> Iterator[str]:
    """Prints all verdicts, and yields the faults."""
    differences = read_differences()
    for name in sorted(differences - MIRRORS.keys()):
        yield f"{TABLE} names `{name}`, which mirrors.py lacks"
    network.start(folder)
    os.environ["SSL_CERT_FILE"] = os.environ["CURL_CA_BUNDLE"] = str(folder / "authority.pem")
    supers = [Super(listed, folder / listed.name, f"127.0.1.{number}") for number, listed in enumerate(LISTS, 1)]
    with ThreadPoolExecutor(len(supers)) as watchers, ThreadPoolExecutor(8) as clients:
        by_supers = [watchers.submit(one.judge) for one in supers]
        by_curl = [{one: clients.submit(oracle.judge, listed, one) for one in listed.mirrors} for listed in LISTS]
    print(f"{'list':<15}{'mirror':<27}{'curl':<15}super")
    for listed, verdicts, downloads in zip(LISTS, by_supers, by_curl, strict=True):
        if error := verdicts.exception():
            yield f"list {listed.name}: {error}"
            continue
        for mirror, verdict in verdicts.result().items():
            curl = downloads[mirror].result()
            print(f"{listed.name:<15}{mirror.id:<27}{curl.name.lower():<15}{verdict.outcome:<9}{verdict.text}")
            if fault := find_fault(mirror, curl, verdict, differences):
                yield f"`{mirror.id}` in list {listed.name}: {fault}"
    yield from sorted(set(find_forbidden_requests(network.read_requests(folder))))


def main() -> int:
    faults = list(compare(Path(sys.argv[1])))
    for fault in faults:
        print(f"error: {fault}")
    print(f"{len(MIRRORS)} mirrors, {len(read_differences())} documented differences, {len(faults)} errors")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
