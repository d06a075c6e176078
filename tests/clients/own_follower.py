"""Tests the follower of host/docs/own-follower.md: runs the page's code and commands against a super on free ports.

Usage: own_follower.py FOLDER PINGWARD..., with an empty folder and the command that runs pingward. .ci/clients runs it
in the root of the repository, with the packages of follower-requirements.txt.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any
from urllib.request import urlopen

FOLDER, PINGWARD = Path(sys.argv[1]), sys.argv[2:]
CONFIG = FOLDER / "super-1/node.toml"
PAGE = Path("host/docs/own-follower.md").read_text()
SETUP, CODE, COMMAND, OUTPUT = re.findall(r"^```\w+\n(.*?)\n```$", PAGE, re.DOTALL | re.MULTILINE)
# Only ends a test that hangs. It starts when the super runs, because cargo may have to build the program first.
TIMEOUT_SECONDS = 180


def pingward(*arguments: str | Path) -> str:
    return subprocess.run([*PINGWARD, *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def ask_super(*arguments: str) -> dict[str, Any]:
    answer: dict[str, Any] = json.loads(pingward(*arguments, "--json", "--config", CONFIG))
    return answer


@contextmanager
def start(command: list[str | Path], folder: Path | None = None) -> Iterator[IO[str]]:
    """Runs a command until the block ends, and gives its output and its errors."""
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout
        try:
            yield process.stdout
        finally:
            process.kill()


def read_until(output: IO[str], pattern: str) -> re.Match[str]:
    for line in output:
        print(line, end="", flush=True)
        if match := re.search(pattern, line):
            return match
    sys.exit(f"the program ended without printing: {pattern}")


def prepare_follower() -> None:
    """Follows the page, except that the packages are already installed, in pinned versions."""
    install, *commands = SETUP.splitlines()
    requirements = Path("tests/clients/follower-requirements.txt").read_text()
    for package in install.removeprefix("pip install ").split():
        assert f"\n{package}==" in requirements, f"add {package} to follower-requirements.txt"

    shutil.copy("host/wire/proto/pingward/v1/node.proto", FOLDER)
    subprocess.run(["sh", "-ec", "\n".join(commands)], cwd=FOLDER, check=True)
    (FOLDER / "follower.py").write_text(CODE + "\n")


def check_style_and_types() -> None:
    files: list[str | Path] = [FOLDER / "follower.py", __file__]
    for action in (["format", "--diff"], ["check"]):
        subprocess.run(["ruff", *action, "--no-cache", "--config", ".ruff.toml", *files], check=True)
    # The stubs that protoc writes do not pass the strict mode themselves.
    config = FOLDER / "mypy.ini"
    config.write_text("[mypy]\n[mypy-node_pb2]\nignore_errors = true\n")
    subprocess.run(["mypy", "--strict", "--config-file", config, "--cache-dir", FOLDER / "mypy", *files], check=True)


def follower_command(key: str, address: str, cluster: str = "lab") -> list[str | Path]:
    line = COMMAND.replace("127.0.0.1:7001", address).replace(" lab ", f" {cluster} ")
    assert address in line, f"the page's command has another address: {COMMAND}"
    return ["env", f"SUPER_KEY={key}", "sh", "-c", f"exec {line}"]


def expect_error(command: list[str | Path], beginning: str) -> None:
    result = subprocess.run(command, check=False, cwd=FOLDER, capture_output=True, text=True)
    assert result.returncode == 1 and result.stderr.startswith(beginning), result


def test_follower(address: str) -> None:
    status = ask_super("status")
    key = status["node"]

    other_key = pingward("key", "new", FOLDER / "other.key").strip()
    expect_error(follower_command(other_key, address), f"the super does not have the key {other_key}")
    assert ask_super("status")["members"] == 0, "the follower joined a super with another key"

    expect_error(follower_command(key, address, "other"), "the super refused this follower: wrong_cluster")

    with start(follower_command(key, address), FOLDER) as output:
        read_until(output, re.escape(OUTPUT).replace("…", ".*"))
        read_until(output, r": ([5-9]\d|\d{3,}) points")
        node = ask_super("nodes", "python")
        assert node["earned"] >= 50, node
        pingward("cluster", "set", "readings.names", "load", "--config", CONFIG)
        while "load" not in ask_super("nodes", "python")["readings"]:
            read_until(output, "points")
        metrics = urlopen(f"{status['public_url']}/metrics").read().decode()
        assert '"kept"}' in metrics, "the metric of pongs has other labels"
        assert not re.search(r'"(out_of_turn|malformed)"} [1-9]', metrics), "the follower sent out of turn"

        pingward("bans", "add", "python", "--for", "1h", "--reason", "a test", "--config", CONFIG)
        read_until(output, "^the super (refused this follower: banned|closed the connection)")
    expect_error(follower_command(key, address), "the super refused this follower: banned")


def test_follower_out_of_turn(address: str) -> None:
    """Under a new key, the same follower sends an empty pong in place of its keep-alive, after every message."""
    prepare_follower()
    code = CODE.replace('name="python"', 'name="chatty"').replace("sent_at > 5", "sent_at >= 0")
    code = code.replace("send(None)", "send(pb.FromFollower(pong=pb.Pong()))")
    (FOLDER / "follower.py").write_text(code + "\n")

    with start(follower_command(ask_super("status")["node"], address), FOLDER) as output:
        read_until(output, "^the super (refused this follower: banned|closed the connection)")

    explanation = pingward("explain", "chatty", "--config", CONFIG)
    words = " ".join(explanation.split())
    assert "the last for an answer out of turn" in words, explanation
    assert "answers each ping once" in words, explanation


def main() -> None:
    os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    prepare_follower()
    check_style_and_types()

    free_ports = ["--grpc", "127.0.0.1:0", "--rest", "127.0.0.1:0"]
    pingward("init", "--role", "super", "--dir", CONFIG.parent, "--set", "round.interval_ms=1000", *free_ports)
    # An exception, unlike the default action of these signals, also ends the processes.
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"the test took more than {TIMEOUT_SECONDS} s"))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the test was stopped"))
    signal.alarm(TIMEOUT_SECONDS)
    with start([*PINGWARD, "run", "--config", CONFIG]) as log:
        address = read_until(log, r"grpc=(\S+)")[1]
        # The super logs its address before it opens its admin socket.
        while subprocess.run([*PINGWARD, "health", "--config", CONFIG], check=False).returncode:
            time.sleep(0.2)
        test_follower(address)
        test_follower_out_of_turn(address)
    print("the guide's follower earns points, and refuses a super with another key")


if __name__ == "__main__":
    main()
