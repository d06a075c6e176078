"""Renders the chart without a cluster."""

import json
import re
import shutil
import tempfile
from pathlib import Path

import yaml
from generate import CHART, run

LOOKUP = re.compile(r'\(lookup "[^"]+" "(\w+)" \S+ (\$\w+)\)')


def parse(text):
    """Returns the objects of a YAML text by kind and name."""
    return {(it["kind"], it["metadata"]["name"]): it for it in yaml.safe_load_all(text) if it}


def render(values, release="ward", installed=None, kubernetes="1.33.0"):
    """Offline, `lookup` finds nothing. So a copy of the chart looks among the `installed` objects."""
    with tempfile.TemporaryDirectory() as folder:
        chart = shutil.copytree(CHART, Path(folder, "chart"))

        def lookup(match):
            objects = {name: it for (kind, name), it in (installed or {}).items() if kind == match[1]}
            return f"(get (fromJson {json.dumps(json.dumps(objects))}) {match[2]} | default dict)"

        for template in chart.glob("templates/*"):
            template.write_text(LOOKUP.sub(lookup, template.read_text()))
        return parse(run("helm", "template", release, chart, "--namespace=test", f"--kube-version={kubernetes}",
                         "--values=-", input=json.dumps(values)))
