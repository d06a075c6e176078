"""Renders the chart without a cluster."""

import json
import shutil
import tempfile
from pathlib import Path

import yaml
from generate import CHART, run

LOOKUP = 'lookup "v1" "Secret" .Release.Namespace $name'


def parse(text):
    """Returns the objects of a YAML text by kind and name."""
    return {(it["kind"], it["metadata"]["name"]): it for it in yaml.safe_load_all(text) if it}


def render(values, release="ward", installed=None):
    """Offline, `lookup` finds nothing. So a copy of the chart looks for its Secret among the `installed` objects."""
    with tempfile.TemporaryDirectory() as folder:
        chart = shutil.copytree(CHART, Path(folder, "chart"))
        if secrets := {name: it for (kind, name), it in (installed or {}).items() if kind == "Secret"}:
            template = chart / "templates/secret.yaml"
            assert LOOKUP in template.read_text()
            found = f"get (fromJson `{json.dumps(secrets)}`) $name | default dict"
            template.write_text(template.read_text().replace(LOOKUP, found))
        return parse(run("helm", "template", release, chart, "--namespace=test", "--kube-version=1.33.0", "--values=-",
                         input=json.dumps(values)))
