"""Converts scenarios.toml to unit tests for promtool, and runs them."""

import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from generate import FOLDER, ROLES, Alert, alerts_of, annotations, read_rows, read_scopes, read_source

HEALTHY = tomllib.loads((FOLDER / "tests/healthy.toml").read_text())
SCOPES = read_scopes([*alerts_of(read_rows()).values(), *read_source()["without_rule"]])
NODES = ["super-1", "super-2", "super-3", "follower-1", "validator-1", "bootstrap-1"]
OTHER_PROGRAM = {"up": "0", "process_start_time_seconds": "0+1x200", "process_open_fds": "9", "process_max_fds": "9"}
# Labels that operators add. In Kubernetes, a rule's `namespace` can replace that of the target.
RULE_LABELS = {"team": "ops", "namespace": "monitoring"}
TARGET_LABELS = {"namespace": "pingward"}


def samples(text, minutes):
    """One value for each minute from 0 to `minutes`."""
    values = []
    for word in text.split():
        if run := re.fullmatch(r"(-?[\d.e]+)([+-][\d.e]+)?x(\d+)", word):
            values += [f"{float(run[1]) + float(run[2] or 0) * step:.15g}" for step in range(int(run[3]) + 1)]
        else:
            values.append(word)
    return (values + values[-1:] * minutes)[: minutes + 1]


def input_series(series, labels, values):
    """An entry of `input_series`, with the labels of its target."""
    name, _, own_labels = series.rstrip("}").partition("{")
    target_labels = "".join(f'{label}="{value}",' for label, value in labels.items())
    return {"series": f"{name}{{{target_labels}{own_labels}}}", "values": " ".join(values)}


def alert_series(texts: dict[str, str], changes: dict[str, str], minutes: int) -> dict[str, str]:
    """The series of `pingward_alerts` as a super exports them. `changes` has the values by code and labels."""
    leading, has_leader = (samples(texts[f"pingward_{name}"], minutes) for name in ["leading", "has_leader"])
    series = {}
    for key, text in (dict.fromkeys(SCOPES, "0") | changes).items():
        code, _, labels = key.partition(",")
        values = []
        for minute, value in enumerate(samples(text, minutes)):
            rivals = [other for other in changes if other.startswith(f"{code},") and not re.search("name=|about=", other)]
            is_sender = SCOPES[code] == "EachSuper" or leading[minute] == "1"
            is_absent = not labels and all(samples(changes[other], minutes)[minute] != "1" for other in rivals)
            is_known_zero = value == "0" and has_leader[minute] == "1" and (is_absent or labels.startswith("name="))
            values.append(value if is_sender and (value == "1" or is_known_zero) else "stale")
        series[f'pingward_alerts{{code="{code}",{labels}}}'] = " ".join(values)
    return series


def node_series(node, labels, changes, minutes, version="1"):
    """Yields the series of a node, with the changes of a scenario."""
    role = node.split("-")[0]
    texts = HEALTHY["all"] | HEALTHY[role] | (HEALTHY["leader"] if node == "super-1" else {})
    known = {series.split("{")[0] for series in texts} | {"pingward_alerts", "pingward_alerts_unknown"}
    of_role, of_node = changes.get(role, {}), changes.get(node, {})
    texts |= of_role | of_node
    if texts.pop("alerts", None) is not False and role == "super":
        texts |= alert_series(texts, of_role.get("alerts", {}) | of_node.get("alerts", {}), minutes)
    scrapes = samples(texts["up"], minutes)
    for series, text in texts.items():
        if series.split("{")[0] not in known:
            sys.exit(f"scenarios.toml: {node} has no series {series} in healthy.toml")
        values = samples(text, minutes)
        if series != "up":
            values = [value if up == "1" else "stale" for value, up in zip(values, scrapes)]
        series = series.replace("ROLE", role).replace('version="1"', f'version="{version}"')
        yield input_series(series, {"job": "pingward", "instance": node, **labels}, values)


def unit_test(title: str, scenario: dict[str, Any], alerts: dict[str, Alert], has_labels: bool) -> dict[str, Any]:
    """The promtool test of a scenario."""
    minutes = scenario.get("minutes", 16)
    cluster = {} if scenario.get("alone") else {"cluster": "lab"}
    rule_labels, target_labels = (RULE_LABELS, TARGET_LABELS) if has_labels else ({}, {})
    other_target = {"job": "database", "instance": "database-1", **cluster}
    inputs = [input_series(name, other_target, samples(text, minutes)) for name, text in OTHER_PROGRAM.items()]
    for node in scenario.get("nodes", NODES):
        inputs += node_series(node, cluster | target_labels, scenario, minutes)
    if cluster:
        # The names of the instances repeat, so that a rule that ignores the cluster fails.
        for node in ["super-1", "follower-1"]:
            inputs += node_series(node, {"cluster": "other"}, {}, minutes, version="9")

    expected = {name: [] for name in scenario.get("resolved", [])}
    for name, firing in scenario.get("fires", {}).items():
        alert = alerts[f"Pingward{name}"]
        expected[name] = []
        for labels in firing if isinstance(firing, list) else [firing]:
            values = {"own_name": "mirror", "own_key": "f1", **labels}
            texts = {key: text.format(**values) for key, text in annotations(alert).items()}
            all_labels = {"severity": alert["severity"], **cluster, **labels, **rule_labels}
            expected[name].append({"exp_labels": all_labels, "exp_annotations": texts})
    end = f"{minutes}m"
    ever_fired = {
        "expr": f'count by (alertname) (count_over_time(ALERTS{{alertstate="firing"}}[1d])) # {title}',
        "eval_time": end,
        "exp_samples": [
            {"labels": f'{{alertname="Pingward{name}"}}', "value": scenario.get("counts", {}).get(name, len(each) or 1)}
            for name, each in expected.items()
        ],
    }
    at_end = [{"eval_time": end, "alertname": f"Pingward{name}", "exp_alerts": each} for name, each in expected.items()]
    return {
        "name": title,
        "interval": "1m",
        "input_series": inputs,
        "alert_rule_test": at_end,
        "promql_expr_test": [ever_fired],
    }


def passes(scenarios: dict[str, Any], alerts: dict[str, Alert], has_labels: bool) -> bool:
    """Runs all scenarios, with the rules as shipped or with an operator's labels."""
    rules = (FOLDER / "alerts.yml").read_text()
    if has_labels:
        added = "".join(rf"\n\1{label}: {value}" for label, value in RULE_LABELS.items())
        rules = re.sub(r"(?m)^( +)severity: \w+$", rf"\g<0>{added}", rules)

    tests = [unit_test(title, scenario, alerts, has_labels) for title, scenario in scenarios.items()]
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "with-labels.yml" if has_labels else "as-shipped.yml")
        file.with_name("alerts.yml").write_text(rules)
        file.write_text(json.dumps({"rule_files": ["alerts.yml"], "evaluation_interval": "1m", "tests": tests}))
        # With Go's default, promtool spends almost a third of its time collecting garbage.
        return subprocess.run(["promtool", "test", "rules", file], env=os.environ | {"GOGC": "800"}).returncode == 0


def main():
    alerts = alerts_of(read_rows())
    scenarios = tomllib.loads((FOLDER / "tests/scenarios.toml").read_text())
    for title, scenario in scenarios.items():
        if unknown := scenario.keys() - {"fires", "resolved", "counts", "minutes", "nodes", "alone", *NODES, *ROLES}:
            sys.exit(f"scenarios.toml: `{title}` has unknown keys: {sorted(unknown)}")
    tested = {f"Pingward{name}" for scenario in scenarios.values() for name in scenario.get("fires", {})}
    if different := tested ^ alerts.keys():
        sys.exit(f"scenarios.toml: these alerts fire in no scenario, or do not exist: {sorted(different)}")

    with ThreadPoolExecutor() as pool:
        if not all(pool.map(lambda has_labels: passes(scenarios, alerts, has_labels), [False, True])):
            sys.exit(1)
    print(f"{len(alerts)} alerts pass {len(scenarios)} scenarios, also with further labels")


if __name__ == "__main__":
    main()
