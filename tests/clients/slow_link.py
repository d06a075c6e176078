"""Uses a node with `requests` and with curl over HTTP/2, through slow links and with pauses.

Usage: slow_link.py FOLDER URL, with an empty folder and the URL of a demo. .ci/clients runs it with the packages of
slow-link-requirements.txt. Each case has a link of its own, and all run at the same time.
"""

import asyncio
import json
import os
import ssl
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import requests

FOLDER, DEMO = Path(sys.argv[1]), sys.argv[2]
CERTIFICATE, KEY = FOLDER / "link.crt", FOLDER / "link.key"
# A slow transfer lasts longer than the 30 s for which one may stall.
SLOW_SECONDS = 34
# Only ends a test that hangs.
TIMEOUT_SECONDS = 180
SUBMIT = "/v1/records?wait=sealed"
FAST = 10**9


@dataclass
class Link:
    """A relay to the node, whose connections share a rate in each direction."""

    bytes_per_second: int
    url: str = ""
    connections: int = 0

    async def carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, line: asyncio.Lock) -> None:
        with suppress(OSError):
            while packet := await reader.read(max(1, self.bytes_per_second // 20)):
                async with line:
                    await asyncio.sleep(len(packet) / self.bytes_per_second)
                writer.write(packet)
                await writer.drain()
        writer.close()


@asynccontextmanager
async def open_link(node: str, bytes_per_second: int, *, http2: bool = False) -> AsyncIterator[Link]:
    """For HTTP/2, the link ends TLS: the demo has none, and some versions of curl reuse no connection without it."""
    link, up, down = Link(bytes_per_second), asyncio.Lock(), asyncio.Lock()
    host, port = node.split(":")

    async def relay(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        link.connections += 1
        from_node, to_node = await asyncio.open_connection(host, port)
        with suppress(asyncio.CancelledError):
            await asyncio.gather(link.carry(from_client, to_node, up), link.carry(from_node, to_client, down))

    tls = None
    if http2:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(CERTIFICATE, KEY)
        tls.set_alpn_protocols(["h2"])
    server = await asyncio.start_server(relay, "127.0.0.1", 0, ssl=tls)
    link.url = f"{'https' if http2 else 'http'}://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    try:
        yield link
    finally:
        server.close()


async def run(*command: str | Path) -> str:
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    output, _ = await process.communicate()
    assert process.returncode == 0, f"{command[0]} ended with {process.returncode}: {output!r}"
    return output.decode()


def post(url: str, body: bytes) -> int:
    return requests.post(url + SUBMIT, body, timeout=TIMEOUT_SECONDS).status_code


async def curl(*transfers: list[str], options: tuple[str, ...] = ()) -> list[str]:
    """Makes the transfers with one process, and returns the status and the length of each answer."""
    common = ["--no-progress-meter", "--http2", "--cacert", str(CERTIFICATE), "--max-time", str(TIMEOUT_SECONDS)]
    common += ["--output", os.devnull, "--write-out", "%{http_version} %{http_code} %{size_download}\n"]
    arguments = [argument for transfer in transfers for argument in ["--next", *common, *transfer]]
    lines = (await run("curl", *options, *arguments[1:])).splitlines()
    assert all(line.startswith("2 ") for line in lines), f"curl did not use HTTP/2: {lines}"
    return [line.removeprefix("2 ") for line in lines]


def curl_post(url: str, body: bytes) -> list[str]:
    file = FOLDER / os.urandom(8).hex()
    file.write_bytes(body)
    return ["--data-binary", f"@{file}", url + SUBMIT]


async def submit(link: Link, http2: bool, count: int, size: int) -> Counter[int]:
    """Submits records at the same time, and counts the statuses."""
    bodies = [os.urandom(size) for _ in range(count)]
    if http2:
        answers = await curl(*(curl_post(link.url, body) for body in bodies), options=("--parallel",))
        return Counter(int(answer.split()[0]) for answer in answers)
    return Counter(await asyncio.gather(*(asyncio.to_thread(post, link.url, body) for body in bodies)))


async def a_record_at_8_kbit_is_sealed(node: str, http2: bool) -> None:
    async with open_link(node, 1_000, http2=http2) as link:
        statuses = await submit(link, http2, 1, 1_000 * SLOW_SECONDS)
    assert statuses == {201: 1}, statuses


async def thirty_records_share_1_mbit(node: str, http2: bool) -> None:
    async with open_link(node, 125_000, http2=http2) as link:
        statuses = await submit(link, http2, 30, 65_536)
    assert statuses == {201: 30}, statuses


async def a_slow_answer_is_complete(node: str, http2: bool) -> None:
    def length(url: str) -> int:
        return len(requests.get(url, headers={"accept-encoding": "identity"}, timeout=TIMEOUT_SECONDS).content)

    whole = await asyncio.to_thread(length, f"http://{node}/openapi.json")
    async with open_link(node, whole // SLOW_SECONDS, http2=http2) as link:
        url = link.url + "/openapi.json"
        answers = await curl([url]) if http2 else [f"200 {await asyncio.to_thread(length, url)}"]
    assert answers == [f"200 {whole}"], answers


async def a_connection_outlasts_pauses(node: str, http2: bool) -> None:
    def post_with_pauses(url: str) -> list[int]:
        with requests.Session() as session:
            statuses = []
            for pause in [0, 5, 20]:
                time.sleep(pause)
                statuses.append(session.post(url + SUBMIT, os.urandom(8), timeout=TIMEOUT_SECONDS).status_code)
            return statuses

    async with open_link(node, FAST, http2=http2) as link:
        if http2:
            answers = await curl(*(curl_post(link.url, os.urandom(8)) for _ in range(3)), options=("--rate", "4/m"))
            statuses = [int(answer.split()[0]) for answer in answers]
        else:
            statuses = await asyncio.to_thread(post_with_pauses, link.url)
    assert (statuses, link.connections) == ([201] * 3, 1), (statuses, link)


async def a_body_that_trickles_gets_408(node: str, http2: bool) -> None:
    host, port = node.split(":")
    reader, writer = await asyncio.open_connection(host, port)
    writer.write(f"POST {SUBMIT} HTTP/1.1\r\nhost: {node}\r\ncontent-length: 60000\r\n\r\n".encode())
    head = asyncio.create_task(reader.readuntil(b"\r\n\r\n"))
    while not head.done():
        writer.write(b"x")
        await asyncio.wait([head], timeout=1)

    # The node closes the connection after its answer.
    problem = json.loads(await reader.read())
    assert (problem["status"], problem["code"]) == (408, "body_timeout"), problem
    writer.close()


async def a_body_of_2_mb_gets_413(node: str, http2: bool) -> None:
    for bytes_per_second in [FAST, 1_000_000]:
        async with open_link(node, bytes_per_second, http2=http2) as link:
            statuses = await submit(link, http2, 1, 2_000_000)
        assert statuses == {413: 1}, statuses


def find_follower() -> str:
    """Returns the REST address of a follower, once it gets records sealed."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        nodes = requests.get(DEMO + "/v1/nodes?name=follower-5", timeout=TIMEOUT_SECONDS).json().get("nodes", [])
        if nodes and (address := nodes[0].get("rest")) and post(f"http://{address}", b"first") == 201:
            return str(address)
        time.sleep(0.2)
    sys.exit("the demo seals no record")


async def check(case: Callable[[str, bool], Awaitable[None]], node: str, http2: bool) -> bool:
    name = f"{case.__name__.replace('_', ' ')}, over {'HTTP/2' if http2 else 'HTTP/1.1'}"
    try:
        await asyncio.wait_for(case(node, http2), TIMEOUT_SECONDS)
    except (AssertionError, OSError) as error:
        print(f"FAILED: {name}: {error!r}", flush=True)
        return False
    print(f"ok: {name}", flush=True)
    return True


async def main(node: str) -> bool:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
    subject = ["-subj", "/CN=link", "-addext", "subjectAltName=IP:127.0.0.1"]
    await run("openssl", "genpkey", "-algorithm", "ed25519", "-out", KEY)
    await run("openssl", "req", "-x509", "-key", KEY, *subject, "-out", CERTIFICATE)

    cases = [
        a_record_at_8_kbit_is_sealed,
        thirty_records_share_1_mbit,
        a_slow_answer_is_complete,
        a_connection_outlasts_pauses,
        a_body_of_2_mb_gets_413,
    ]
    checks = [check(case, node, http2) for case in cases for http2 in [False, True]]
    return all(await asyncio.gather(*checks, check(a_body_that_trickles_gets_408, node, False)))


if __name__ == "__main__":
    sys.exit(0 if asyncio.run(main(find_follower())) else 1)
