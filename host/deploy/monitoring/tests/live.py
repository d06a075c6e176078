"""Checks the alert rules and dashboards against real nodes of all roles and a real Prometheus, on free loopback ports.

The arguments are the command that runs pingward.
"""

import json
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from generate import FOLDER, ROLES, alerts_of, expand, read_rows
from rules import HEALTHY

ANY_PORT = "127.0.0.1:0"
TIMEOUT_SECONDS = 60
# The alerts that a busy machine or its disk can cause.
DEPENDS_ON_MACHINE = re.compile("Disk|SlowCommits|SuspectRounds|PolicyFaults|LeaderFlapping|MissesRounds|ChecksVoid")
ALLOW_LOOPBACK = '--set=checks.allow_networks=["127.0.0.1/32"]'
CHECKS = ["--set=checks.mode=observe", "--set=policy.check.component=builtin:check-tcp", ALLOW_LOOPBACK]
BAN_POLICY = FOLDER.parent.parent / "config/assets/policies/ban-strikes.wasm"


class Lab:
    """The processes of the test, with their files in `folder`."""

    def __init__(self, program, folder):
        self.program, self.folder = program, folder
        self.processes, self.keys = {}, {}
        # The check only connects, and the system accepts that many connections without this program.
        self.services = [socket.create_server(("127.0.0.1", 0), backlog=4096) for _ in range(2)]

    def run(self, *arguments):
        """Runs a command of pingward, and returns its output."""
        done = subprocess.run([*self.program, *arguments], capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        assert done.returncode == 0, f"pingward {' '.join(map(str, arguments))}: {done.stderr}"
        return done.stdout

    def operate(self, *arguments, node="super-1"):
        """Runs a command as the operator of a node. It is retried, because the cluster may not be ready for it."""
        return self.until(lambda: self.run(*arguments, "--config", self.folder / node / "node.toml"))

    def until(self, check):
        """Repeats a check until its assertions hold, and returns its result."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                return check()
            except AssertionError as error:
                for name, process in self.processes.items():
                    if process.poll() is not None:
                        sys.exit(f"{name} has stopped:\n{self.log(name)}")
                if time.monotonic() > deadline:
                    sys.exit(f"after {TIMEOUT_SECONDS} s: {error}")
                time.sleep(0.2)

    def spawn(self, name, command):
        with open(self.folder / f"{name}.log", "w") as log:
            self.processes[name] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def address(self, name, prefix='"rest":"'):
        """Waits until a process has logged an address after the pattern `prefix`."""

        def find():
            found = re.search(rf"(?:{prefix})(127\.0\.0\.1:[1-9]\d*)", self.log(name))
            assert found, f"{name} has logged no address after `{prefix}`:\n{self.log(name)}"
            return found[1]

        return self.until(find)

    def peer(self, name):
        """KEY@HOST:PORT of a node. A super that waits to be added logs its address only in this form."""
        key = f"{self.keys[name]}@"
        return key + self.address(name, f'"grpc":"|{key}')

    def start_node(self, name, *options):
        role, folder = name.split("-")[0], self.folder / name
        port = ["--connect-port", "0"] if role == "follower" else ["--grpc", ANY_PORT]
        created = self.run("init", "--role", role, "--dir", folder, "--rest", ANY_PORT, *port, *options, "-o", "json")
        self.keys[name] = json.loads(created)["node"]
        self.run_node(name)

    def run_node(self, name: str) -> None:
        config = self.folder / name / "node.toml"
        self.spawn(name, [*self.program, "run", "--config", config, "--log=info", "--log-format=json"])

    def start_prometheus(self):
        """Starts Prometheus with the example config. Only the targets, the intervals and some delays differ."""
        config = (FOLDER / "prometheus.yml").read_text().replace("15s", "1s")
        config = re.sub(r"targets: \[.*\]", f"targets: {[self.address(name) for name in self.keys]}", config)
        (self.folder / "prometheus.yml").write_text(config)
        # Without these delays, the alerts of `check_ends` fire and resolve at once.
        rules = re.sub(r" +keep_firing_for: .*\n", "", (FOLDER / "alerts.yml").read_text())
        rules = re.sub(r"(?s)(alert: Pingward(?:NoLeader|SuperSilent|QuorumLost)\n.*?) +for: \w+\n", r"\1", rules)
        (self.folder / "alerts.yml").write_text(rules)
        files = [f"--config.file={self.folder}/prometheus.yml", f"--storage.tsdb.path={self.folder}/series"]
        self.spawn("prometheus", ["prometheus", *files, f"--web.listen-address={ANY_PORT}", "--log.format=json"])

    def ask(self, route, **parameters):
        """Calls the API of Prometheus."""
        address = self.address("prometheus", '"address":"')
        url = f"http://{address}/api/v1/{route}?{urllib.parse.urlencode(parameters)}"
        try:
            with urllib.request.urlopen(url, timeout=TIMEOUT_SECONDS) as response:
                return json.load(response)["data"]
        except urllib.error.HTTPError as error:
            assert error.code != 503, "Prometheus is not ready"
            sys.exit(f"{parameters}: {error.read().decode()}")

    def expect(self, query):
        """Waits until a query yields numbers, and returns the labels of its series."""

        def series():
            found = [each["metric"] for each in self.ask("query", query=query)["result"] if each["value"][1] != "NaN"]
            assert found, f"no data: {query}"
            return found

        return self.until(series)

    def expect_alert(self, name, /, **labels):
        """Waits until exactly one such alert is pending or firing."""
        matchers = "".join(f', {label}="{value}"' for label, value in labels.items())
        self.expect(f'count(ALERTS{{alertname="Pingward{name}", cluster="lab"{matchers}}}) == 1')
        print(f"Prometheus has Pingward{name}")

    def active_since(self, name: str) -> list[str]:
        """When each such alert began. An alert that resolves and fires again has another time."""
        alerts = self.ask("alerts")["alerts"]
        return [alert["activeAt"] for alert in alerts if alert["labels"]["alertname"] == f"Pingward{name}"]

    def expect_end(self, name: str) -> None:
        self.expect(f'absent(ALERTS{{alertname="Pingward{name}"}})')
        print(f"Prometheus resolved Pingward{name}")


def start_cluster(lab):
    """Starts the nodes, and uses the features that have panels."""
    # Nobody is suspended or banned for a missed ping, because the machine may be busy.
    lenient = "policy.ban.config={warn = 200, suspend = 201, ban = 202}"
    lab.start_node("super-1", "--set=round.interval_ms=500", "--set=statements.rounds=4", f"--set={lenient}", *CHECKS)
    ports = [f"--set=service.port={service.getsockname()[1]}" for service in lab.services]
    options = {
        "super-2": [ALLOW_LOOPBACK],
        "super-3": [ALLOW_LOOPBACK],
        "follower-1": [ports[0], '--set=follower.health_command=["true"]'],
        "follower-2": [ports[1]],
    }
    for name in ["super-2", "super-3", "validator-1", "follower-1", "follower-2", "bootstrap-1"]:
        lab.start_node(name, f'--set=cluster.supers=["{lab.peer("super-1")}"]', *options.get(name, []))
    for name in ["super-2", "super-3"]:
        lab.operate("cluster", "add", lab.peer(name))
    lab.start_prometheus()
    for name in ["super-2", "super-3"]:
        lab.operate("cluster", "promote", lab.keys[name])
    # A change of the set makes the validator read the directory again, so it connects to the new supers at once.
    lab.operate("validators", "add", lab.peer("validator-1"), "--name", "validator-1")
    lab.operate("record", "submit", FOLDER / "prometheus.yml", node="follower-1")
    lab.operate("cluster", "backup", lab.folder / "lab.backup")
    claim = ["claim", "--yes", "--key", lab.folder / "follower-1/node.key", "--amount", "all"]
    lab.until(lambda: lab.run(*claim, "--api", f"http://{lab.address('super-1')}"))
    stage = ["policy", "stage", "ban", BAN_POLICY, "--policy-config", "{}", "--wait"]
    stage += ["--config", lab.folder / "super-1/node.toml"]
    lab.operate("policy", "shadow", re.search(r"sha256:\w+", lab.until(lambda: lab.run(*stage)))[0])


def check_series(lab):
    """The unit tests use real series, and each selector of a rule matches a real series."""
    for table, all_series in HEALTHY.items():
        for role in {"all": ROLES, "leader": ["super"]}.get(table, [table]):
            for series in all_series:
                # The unit tests invent the values of these labels.
                query = re.sub(r'(node|name|version|protocol)="\w+"', r'\1!=""', series.replace("ROLE", role))
                for labels in lab.expect(f'{query} and on (instance) pingward_build_info{{role="{role}"}}'):
                    own = labels.keys() - {"__name__", "job", "instance", "cluster", "commit"}
                    assert own == set(re.findall(r"(\w+)=", series)), f"healthy.toml has {series}, a node {labels}"
    rules = " ".join(expand(alert["expr"]) for alert in alerts_of(read_rows()).values())
    selectors = set(re.findall(r"\b(?:pingward_\w+|process_\w+|up\b)(?:\{.*?\})?", rules))
    for selector in selectors:
        # The series of an alert has labels beside its code only while the alert is open.
        lab.expect(re.sub(r'^(pingward_alerts\{code="\w+").*', r"\1}", selector))
    print(f"{len(selectors)} selectors of the rules have data")


def panel_queries(lab, role, kinds):
    """Yields the queries and legends of a dashboard, with the variables replaced as Grafana does for "All"."""
    dashboard = json.loads((FOLDER / f"dashboards/{role}.json").read_text())
    values = {"__rate_interval": "1m"}

    def substitute(query):
        return re.sub(r"\$(\w+)", lambda name: values[name[1]], query)

    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            options = lab.ask(f"label/{label}/values", **{"match[]": substitute(selector)})
            assert options, f"{role}.json: the variable {variable['name']} has no values"
            values[variable["name"]] = f"({'|'.join(options)})" if variable.get("multi") else options[0]
    for panel in dashboard["panels"]:
        if panel["type"] in kinds:
            yield from ((substitute(target["expr"]), target.get("legendFormat", "")) for target in panel["targets"])


def check_panels(lab):
    """Each query has data, and its legend gives each series another name."""
    for role in ROLES:
        queries = list(panel_queries(lab, role, ["stat", "timeseries"]))
        for query, legend in queries:
            labels = re.findall(r"\{\{(\w+)\}\}", legend)
            names = [tuple(series.get(label) for label in labels) for series in lab.expect(query)]
            assert all(map(all, names)) and len(set(names)) == len(names), f"the legend {legend} does not fit {query}"
        print(f"{len(queries)} queries of {role}.json have data")


def check_ends(lab: Lab) -> None:
    """While super-1 pauses and the validator is down, losing the leader resolves nothing, and a repair does."""
    [began] = lab.active_since("QuorumLost")
    lab.processes["super-2"].send_signal(signal.SIGSTOP)
    lab.expect_alert("NoLeader")
    lab.expect_alert("SuperSilent", name="super-1")
    lab.expect_alert("QuorumLost")

    # For a moment, super-1 exports what it knew before its pause, so the new leader must have the alert by then.
    lab.processes["super-2"].send_signal(signal.SIGCONT)
    lab.expect_end("NoLeader")
    lab.expect('pingward_alerts{code="validators_missing", quorum="lost"}')
    lab.processes["super-1"].send_signal(signal.SIGCONT)
    lab.expect_end("SuperSilent")
    assert lab.active_since("QuorumLost") == [began], "PingwardQuorumLost has resolved without a repair"

    lab.run_node("validator-1")
    lab.expect_end("QuorumLost")


def check_cluster(lab):
    start_cluster(lab)
    lab.expect(f"sum(up) == {len(lab.keys)}")
    check_series(lab)
    # `ALERTS` is also empty while the rules have not seen the latest scrape, so each rule is evaluated here.
    for name, alert in alerts_of(read_rows()).items():
        if not DEPENDS_ON_MACHINE.search(name):
            lab.expect(f"absent({expand(alert['expr'])})")
    print("the healthy cluster has no alert")

    lab.operate("bans", "add", "follower-2", "--rounds", "1000", "--reason", "test")
    lab.operate("cluster", "set", "guardrails.points_member", "1", "--reason", "test", "--yes")
    lab.expect_alert("FollowerBanned", alertstate="firing", instance=lab.address("follower-2"))
    texts = [alert["annotations"]["description"] for alert in lab.ask("alerts")["alerts"]]
    assert any(f"`pingward explain {lab.keys['follower-2']}`" in text for text in texts), texts
    lab.expect_alert("PolicyFaults", alertstate="firing", slot="reward")
    check_panels(lab)
    lab.services[0].close()
    lab.expect_alert("FollowerServiceFails", instance=lab.address("follower-1"))
    lab.expect_alert("PoolOld")

    # The supers only pause, because a restart would change their ports.
    lab.processes["super-1"].send_signal(signal.SIGSTOP)
    for name in ["validator-1", "bootstrap-1"]:
        lab.kill(name)
    lab.expect_alert("SuperSilent", name="super-1")
    lab.expect_alert("QuorumLost")
    lab.expect_alert("NodeDown", instance=lab.address("super-1"))
    for role in ROLES:
        [(query, _)] = panel_queries(lab, role, ["table"])
        lab.expect(query)
    check_ends(lab)
    for group in lab.ask("rules")["groups"]:
        for rule in group["rules"]:
            assert rule["health"] == "ok", f"{rule['name']}: {rule.get('lastError')}"


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory() as folder:
        lab = Lab(sys.argv[1:], Path(folder))
        try:
            check_cluster(lab)
        finally:
            for name in list(lab.processes):
                lab.kill(name)


if __name__ == "__main__":
    main()
