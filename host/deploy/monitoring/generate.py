#!/usr/bin/env python3
"""Generates alerts.yml, the dashboards and the page alerts.md from monitoring.toml. Needs Python 3.11.

The page also follows the table of alert codes in the crate `api`.
"""

import argparse
import json
import re
import sys
import textwrap
import tomllib
from pathlib import Path
from typing import Any

Alert = dict[str, Any]

FOLDER = Path(__file__).resolve().parent
MANUAL = FOLDER.parent.parent / "docs/reference/alerts.md"
CODE_TABLE = FOLDER.parent.parent / "api/src/status/alert_codes.rs"
INTRODUCTION = """\
<!-- Generated from monitoring.toml and alert_codes.rs by: .ci/generate monitoring -->

# Alerts

Each row is a rule for Prometheus; [Watch a network](../monitoring.md#prometheus-and-grafana) says how to install the rules.
A code in brackets means that the supers also raise the alert themselves, without Prometheus, after a few seconds or
rounds. You then see it in `pingward status` and in notifications.

A rule fires when its problem has lasted for the time in the column *after*. It resolves a minute after Prometheus sees
the problem end. So an unreachable node or a lost leader resolves nothing.
`critical` needs action at once, `warning` on the same day, and `info` can wait.

A failing follower gets one of the alerts `PingwardFollower…`, which lasts until the node works again.
A second one fires only if it is more severe, or if the node is banned.

Only the leader sends [notifications](../monitoring.md#get-notifications) about the supers' own alerts, with these exceptions.
Each super sends {of_each_super} itself.
"""
WITHOUT_RULE = """
## Without a rule

Only the supers themselves raise these alerts.

| alert | problem | what to do |
|---|---|---|
"""
TABLE_HEADER = "| alert | severity | after | problem | what to do |\n|---|---|---|---|---|\n"
ROLES = ["super", "follower", "validator", "bootstrap"]
SEVERITIES = ["info", "warning", "critical"]
ABBREVIATIONS = {
    r"\bWORKING\b": """(
  pingward_follower_attached == 1
  and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
  unless on (cluster, instance) pingward_follower_healthy == 0
  unless on (cluster, instance) (
    pingward_follower_check_result{result="failed"} == 1
    and on (cluster, instance) pingward_follower_checks_enforced == 1
  )
)""",
    r"\bleader\(([^()]+)\)": r"(\1 and on (cluster, instance) pingward_leading == 1)",
    r"\bJOB\b": 'job=~".*pingward.*"',
    r"\bCLUSTER\b": 'cluster="$cluster"',
    r"\bNODES\b": 'cluster="$cluster", instance=~"$instance"',
    r"\bRATE\b": "$__rate_interval",
}
LABEL = re.compile(r"\{(\w+)\}")
# The placeholders for the node's own name and key: the label of `pingward_identity`, and the text if a node lacks it.
IDENTITY = {"own_name": ("name", "NAME"), "own_key": ("node", "NODE")}
# Without this delay, a problem that pauses for a moment would resolve its alert, which then fires again.
KEEP_FIRING = "1m"
DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
GRID_WIDTH = 24
LINK_TO_OTHER_ROLES = {
    "type": "dashboards",
    "title": "Roles",
    "tags": ["pingward"],
    "icon": "dashboard",
    "tooltip": "",
    "keepTime": True,
    "includeVars": False,
    "asDropdown": False,
    "targetBlank": False,
}


def check_keys(table, required, optional):
    """Exits if a table lacks a key or has an unknown one, because a misspelt `for` would change an alert."""
    name = table.get("name") or table.get("title") or table.get("code")
    for problem, keys in [("lacks", required - table.keys()), ("has the unknown", table.keys() - required - optional)]:
        if keys:
            sys.exit(f"monitoring.toml: {name} {problem} key `{min(keys)}`; the keys are {sorted(required | optional)}")


def read_source():
    try:
        return tomllib.loads((FOLDER / "monitoring.toml").read_text())
    except tomllib.TOMLDecodeError as error:
        sys.exit(f"monitoring.toml: {error}")


def read_rows():
    """Reads and checks the rows of monitoring.toml."""
    rows = read_source()["row"]
    for row in rows:
        check_keys(row, {"title", "roles", "panels", "alert"}, set())
        if not set(row["roles"]) <= set(ROLES):
            sys.exit(f"monitoring.toml: {row['title']} has an unknown role; the roles are {ROLES}")
        for alert in row["alert"]:
            required, optional = {"name", "severity", "when", "action"}, {"for", "code", "until", "exclusive"}
            if "expr" in alert:
                check_keys(alert, required | {"expr"}, optional)
            else:
                check_keys(alert, required | {"code"}, optional | {"labels", "unless", "unanimous"})
                alert["reads_alerts"] = True
                if not subject_label(alert):
                    alert.setdefault("until", f'pingward_alerts{{code="{alert["code"]}"}}')
                alert["expr"] = open_alert_query(alert)
        for panel in row["panels"]:
            check_keys(panel, {"title", "queries"}, {"unit", "stat"})
    return rows


def is_about_node(alert: Alert) -> bool:
    return "{instance}" in alert["when"]


def labels_of(alert: Alert) -> list[str]:
    """The labels that the texts of an alert use."""
    return sorted(set(LABEL.findall(alert["when"] + alert["action"])) - IDENTITY.keys())


def subject_label(alert: Alert) -> str | None:
    """The label that tells the alerts of this rule apart as hooks do, if each of them ends by itself."""
    if not alert.get("reads_alerts") or "until" in alert:
        return None
    if "name" in labels_of(alert):
        return "name"
    return "about" if set(labels_of(alert)) <= {"instance"} else None


def identity_of(alert: Alert) -> str:
    """The labels that tell the alerts of a rule apart."""
    return ", ".join(["cluster", *labels_of(alert), *(["about"] if subject_label(alert) == "about" else [])])


def open_alert_query(alert: Alert) -> str:
    """The query for an alert that the supers decide."""
    matchers = ", ".join(filter(None, [f'code="{alert["code"]}"', alert.get("labels")]))
    if is_about_node(alert):
        aggregation = "max without (code)"
    elif alert.get("unanimous"):
        aggregation = "min by (cluster)"
    else:
        # Any further label could be one of the leader's target, which changes with the leader.
        aggregation = f"max by ({identity_of(alert)})"

    query = f"{aggregation} (pingward_alerts{{{matchers}}}) > 0"
    return f"{query}\nunless on (cluster) {alert['unless']}" if "unless" in alert else query


def ended_subjects(alert: Alert, scope: str) -> str:
    """The firing alerts of a rule whose subjects are known to be fine. `scope` has the labels of their source."""
    label, code = subject_label(alert), f'code="{alert["code"]}"'
    # A super of an older release exports only the 0 that stands for all subjects.
    return f"""\
ALERTS{{alertname="{alert["name"]}", alertstate="firing"}}
and on ({scope}) (pingward_alerts_unknown{{{code}}} or pingward_alerts{{{code}, {label}=""}} == 0)
unless on ({scope}, {label}) label_replace(pingward_alerts_unknown{{{code}}} > 0, "{label}", "$1", "subject", "(.*)")"""


def rule_query(alert: Alert, row: list[Alert]) -> str:
    """The query of a rule: its problem exists, or it fires and nobody can see whether the problem has ended."""
    scope = "cluster, instance" if is_about_node(alert) else "cluster"
    subject = f"on ({scope})"
    query: str = alert["expr"]

    # Nothing holds back the first exclusive alert of a row, which is the worst.
    if alert.get("exclusive") and alert is not next(other for other in row if other.get("exclusive")):
        severe = SEVERITIES[SEVERITIES.index(alert["severity"]) :]
        rivals = [other["name"] for other in row if other.get("exclusive") and other["severity"] in severe]
        rivals.remove(alert["name"])
        query += f'\nunless {subject} ALERTS{{alertname=~"{"|".join(rivals)}", alertstate="firing"}}'

    until = alert.get("until", "up{JOB} == 1" if is_about_node(alert) else "pingward_leading == 1")
    if not until:
        return expand(query)

    ends = f"unless {subject} ({until})"
    if subject_label(alert):
        ends = f"unless on ({identity_of(alert)}) (\n{textwrap.indent(ended_subjects(alert, scope), '  ')}\n)"

    # The last line ends the alerts of a node or cluster that was removed from Prometheus.
    continued = f"""\
max without (alertname, alertstate, severity) (ALERTS{{alertname="{alert["name"]}", alertstate="firing"}})
{ends}
and {subject} (up{{JOB}} or ALERTS{{alertname="PingwardNodeGone"}})"""

    # `ALERTS` also has the labels that an operator adds to the rule. Without `on`, both halves would give the same alert,
    # and Prometheus would refuse the result.
    return f"{expand(query)}\nor on ({identity_of(alert)}) (\n{textwrap.indent(expand(continued), '  ')}\n)"


def alerts_of(rows):
    """The alerts of these rows, by name."""
    return {alert["name"]: alert for row in rows for alert in row["alert"]}


def expand(query):
    """Replaces the abbreviations in a query."""
    for pattern, replacement in ABBREVIATIONS.items():
        query = re.sub(pattern, replacement, query)
    return query


def annotations(alert):
    """The texts of a notification. A relative link would not work there, so the text names the page."""

    def reference(link: re.Match[str]) -> str:
        text, page, heading = link[1], Path(link[2]).name, (link[3] or "").replace("-", " ")
        section = f', section "{heading}"' if heading and heading != text.lower() else ""
        return f'{text} (in the manual: page "{page}"{section})'

    action = re.sub(r"\[(.+?)\]\((.+?)\.md(?:#(?:\d+-)?(.+?))?\)", reference, alert["action"])
    return {"summary": alert["when"], "description": action}


def template(placeholder: re.Match[str]) -> str:
    """A placeholder in the template language of Prometheus."""
    if placeholder[1] not in IDENTITY:
        return f"{{{{ $labels.{placeholder[1]} }}}}"

    # As labels of the alert, these values would change its identity when the node stops or is upgraded.
    label, fallback = IDENTITY[placeholder[1]]
    series = "`last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance"
    value = f"{{{{ . | first | label `{label}` }}}}"
    return f"{{{{ with printf {series} | query }}}}{value}{{{{ else }}}}{fallback}{{{{ end }}}}"


def for_readers(text: str) -> str:
    """A text with its placeholders in capitals."""
    return LABEL.sub(lambda label: IDENTITY[label[1]][1] if label[1] in IDENTITY else label[1].upper(), text)


def rule_file(rows):
    """The text of alerts.yml."""
    lines = ["# Generated from monitoring.toml by `.ci/generate monitoring`. Needs Prometheus 2.42 or later.", "groups:"]
    for row in rows:
        lines += [f"  - name: pingward-{row['title'].lower().replace(' ', '-')}", "    rules:"]
        for alert in row["alert"]:
            query = rule_query(alert, row["alert"])
            rule = [f"- alert: {alert['name']}", "  expr: |-", textwrap.indent(query, "    ")]
            if "for" in alert:
                rule.append(f"  for: {alert['for']}")
            rule += [f"  keep_firing_for: {KEEP_FIRING}", "  labels:", f"    severity: {alert['severity']}"]
            rule.append("  annotations:")
            for name, text in annotations(alert).items():
                rule.append(f"    {name}: " + json.dumps(LABEL.sub(template, text)))
            lines.append(textwrap.indent("\n".join(rule), " " * 6))
    return "\n".join(lines) + "\n"


def read_scopes(described):
    """The scope of each alert code. Exits unless the codes are those of these entries of monitoring.toml."""
    scopes = dict(re.findall(r'^ +\w+ = "(\w+)", (\w+);$', CODE_TABLE.read_text(), re.MULTILINE))
    if odd := scopes.keys() ^ {alert["code"] for alert in described if "code" in alert}:
        sys.exit(f"the code `{min(odd)}` must be both in monitoring.toml and in {CODE_TABLE}")
    return scopes


def manual(rows: list[dict[str, Any]]) -> str:
    """The text of alerts.md: a table for each subject, and one for the alerts without a rule."""
    without_rule = read_source()["without_rule"]
    scopes = read_scopes([*alerts_of(rows).values(), *without_rule])
    *first, last = [f"`{code}`" for code, scope in scopes.items() if scope == "EachSuper"]
    page = INTRODUCTION.format(of_each_super=f"{', '.join(first)} and {last}")
    for row in rows:
        roles = "all" if row["roles"] == ROLES else ", ".join(row["roles"])
        page += f"\n## {row['title']}\n\nRoles: {roles}.\n\n{TABLE_HEADER}"
        for alert in row["alert"]:
            names = f"`{alert['name']}`" + (f" (`{alert['code']}`)" if "code" in alert else "")
            texts = [for_readers(alert[key]) for key in ("when", "action")]
            page += f"| {' | '.join([names, alert['severity'], alert.get('for', 'at once'), *texts])} |\n"
    page += WITHOUT_RULE
    for alert in without_rule:
        check_keys(alert, {"code", "when", "action"}, set())
        page += f"| `{alert['code']}` | {alert['when']} | {alert['action']} |\n"
    return page


def metric_names(query):
    """The metrics that a query reads."""
    return set(re.findall(r"\b(?:pingward_\w+|process_\w+|up\b)", query))


def grafana_panel(panel, alerts):
    """A panel without its position. Its description explains the alerts that read the same metrics."""
    is_stat = panel.get("stat", False)
    defaults = {"unit": panel.get("unit", "short")}
    if is_stat:
        options = {"reduceOptions": {"calcs": ["lastNotNull"]}, "graphMode": "none", "colorMode": "none"}
    else:
        options = {"legend": {"showLegend": True, "displayMode": "list", "placement": "bottom"}}
        options["tooltip"] = {"mode": "multi", "sort": "desc"}
        defaults |= {"color": {"mode": "palette-classic"}, "custom": {"fillOpacity": 10, "axisSoftMin": 0}}
    if defaults["unit"] == "bool_yes_no":
        defaults |= {"min": 0, "max": 1, "decimals": 0}
        if is_stat:
            options["colorMode"] = "value"
            steps = [{"color": "red", "value": None}, {"color": "green", "value": 1}]
            defaults["thresholds"] = {"mode": "absolute", "steps": steps}
        else:
            defaults["custom"]["lineInterpolation"] = "stepAfter"
    metrics = metric_names(" ".join(panel["queries"].values()))
    notes = [f"**{alert['name']}**: {alert['when']}" for alert in alerts if metrics & metric_names(alert["expr"])]
    return {
        "type": "stat" if is_stat else "timeseries",
        "title": panel["title"],
        "description": for_readers("\n\n".join(notes)),
        "datasource": DATASOURCE,
        "fieldConfig": {"defaults": defaults, "overrides": []},
        "options": options,
        "targets": [
            {
                "refId": chr(ord("A") + index),
                "expr": expand(query),
                "legendFormat": LABEL.sub(r"{{\1}}", legend),
                # A range query would show the last value of a node that is down as its current one.
                "instant": is_stat,
                "range": not is_stat,
            }
            for index, (legend, query) in enumerate(panel["queries"].items())
        ],
    }


def alert_table(rows):
    """A table of the pending and firing alerts of the cluster and the selected nodes."""
    query = f'ALERTS{{cluster="$cluster", instance=~"$instance|", alertname=~"{"|".join(alerts_of(rows))}"}}'
    hidden = dict.fromkeys(["Time", "Value", "__name__", "cluster", "job", "node"], True)
    return {
        "type": "table",
        "title": "Alerts",
        "datasource": DATASOURCE,
        "fieldConfig": {"defaults": {"noValue": "none"}, "overrides": []},
        "targets": [{"refId": "A", "expr": query, "instant": True, "range": False, "format": "table"}],
        "transformations": [{"id": "organize", "options": {"excludeByName": hidden}}],
    }


def variable(name, selector, **options):
    """A dashboard variable with the values that the label `name` has in the selected time range."""
    query = f"label_values(pingward_build_info{{{selector}}}, {name})"
    return {"name": name, "type": "query", "datasource": DATASOURCE, "query": query, "refresh": 2, "sort": 1, **options}


def dashboard(role, rows):
    """The dashboard of a role."""
    rows = [row for row in rows if role in row["roles"]]
    lines = [(5, [alert_table(rows)])]
    for row in rows:
        lines.append((1, [{"type": "row", "title": row["title"], "collapsed": False, "panels": []}]))
        panels = [grafana_panel(panel, row["alert"]) for panel in row["panels"]]
        for kind, height, per_line in [("stat", 4, 4), ("timeseries", 8, 3)]:
            same = [panel for panel in panels if panel["type"] == kind]
            lines += [(height, same[start : start + per_line]) for start in range(0, len(same), per_line)]
    placed, top = [], 0
    for height, panels in lines:
        width = GRID_WIDTH // len(panels)
        for column, panel in enumerate(panels):
            position = {"x": column * width, "y": top, "w": width, "h": height}
            placed.append({"id": len(placed) + 1, **panel, "gridPos": position})
        top += height
    all_selected = {"multi": True, "includeAll": True, "current": {"text": "All", "value": "$__all"}}
    variables = [
        {"name": "datasource", "type": "datasource", "query": "prometheus"},
        variable("cluster", f'role="{role}"'),
        variable("instance", f'role="{role}", cluster="$cluster"', **all_selected),
    ]
    return {
        "uid": f"pingward-{role}",
        "title": f"pingward {role}",
        "tags": ["pingward"],
        "schemaVersion": 39,
        "time": {"from": "now-3h", "to": "now"},
        "refresh": "30s",
        "graphTooltip": 1,
        "links": [LINK_TO_OTHER_ROLES],
        "templating": {"list": variables},
        "panels": placed,
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a file is out of date")
    check_only = parser.parse_args().check
    rows = read_rows()
    files = {FOLDER / "alerts.yml": rule_file(rows), MANUAL: manual(rows)}
    for role in ROLES:
        files[FOLDER / f"dashboards/{role}.json"] = json.dumps(dashboard(role, rows), indent=2) + "\n"
    for path, text in files.items():
        if path.exists() and path.read_text() == text:
            continue
        if check_only:
            sys.exit(f"{path} differs from monitoring.toml; edit that file, then run: .ci/generate monitoring")
        path.write_text(text)
        print(f"wrote {path}")


if __name__ == "__main__":
    main()
