"""Checks what the chart renders, and which values it refuses."""

import tempfile
import tomllib
import unittest
from pathlib import Path

import yaml
from generate import FOLDER, PROGRAM, config_keys, run
from helm import parse, render

ALL_OPTIONS = yaml.safe_load((FOLDER / "tests/all-options.yaml").read_text())
ALL_OPTIONS["monitoring"]["rules"] = (FOLDER.parent / "monitoring/alerts.yml").read_text()


def followers(**values):
    return {"supers": {"replicas": 0}, "followers": {"replicas": 2, **values}}


def super_pod(**values):
    return render({"supers": values})["StatefulSet", "ward-super"]["spec"]["template"]


class Chart(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_objects_are_valid_in_old_and_new_kubernetes(self):
        plain = parse(run("kubectl", "kustomize", FOLDER / "manifests"))
        self.assertNotIn("Secret", [kind for kind, _ in plain])
        releases = [plain, render(ALL_OPTIONS), render(followers(joinToken="pingward-follower.x"))]
        file = self.folder / "all.yaml"
        # The validator has no schemas of the Prometheus Operator.
        objects = [it for release in releases for it in release.values() if "coreos" not in it["apiVersion"]]
        file.write_text(yaml.safe_dump_all(objects))
        for version in "1.27", "1.37":
            run("kubernetes-validate", "--strict", "--kubernetes-version", version, file)

    def test_config_and_rules_arrive_unchanged(self):
        objects, file = render(ALL_OPTIONS), self.folder / "node.toml"
        self.assertEqual(objects["PrometheusRule", "ward"]["spec"], yaml.safe_load(ALL_OPTIONS["monitoring"]["rules"]))
        file.write_text(objects["ConfigMap", "ward-super"]["data"]["node.toml"])
        run(PROGRAM, "config", "check", file, env={"PINGWARD_LISTEN__ADVERTISE": "ward.test:7001"})
        for section in "history", "notify", "policy":
            self.assertEqual(tomllib.loads(file.read_text())[section], ALL_OPTIONS["supers"]["config"][section])

    def test_only_node_settings_restart_supers(self):
        before, reloaded = super_pod(), {}
        for section, key, needs_restart in config_keys("super"):
            if needs_restart:
                self.assertNotEqual(super_pod(config={section: {key: 1}}), before, key)
            else:
                reloaded.setdefault(section, {})[key] = 1
        self.assertEqual(super_pod(config=reloaded, replicas=5), before)

    def test_keys_outlive_upgrades_and_their_pods(self):
        first = render({})
        second = render({"supers": {"replicas": 1}, "validators": {"replicas": 1}}, installed=first)
        old, new = (it["Secret", "ward-keys"]["data"] for it in (first, second))
        self.assertLess(old.items(), new.items())
        self.assertEqual(len(set(new.values())), 4)

    def test_bad_values_are_refused(self):
        for values, message in [
            ({"supers": {"replica": 5}}, "replica"),
            ({"supers": {"replicas": 9}}, "replicas"),
            ({"supers": {"config": {"round": {"interval": 1}}}}, "the keys are interval_ms"),
            ({"supers": {"config": {"listen": {"rest": "0.0.0.0:80"}}}}, "the chart sets it"),
            ({"supers": {"replicas": 0}, "validators": {"replicas": 1}}, "need the supers"),
            ({"fullnameOverride": "a" * 20}, "set fullnameOverride"),
            ({"monitoring": {"rules": "alerts.yml"}}, "--set-file"),
            ({"followers": {"replicas": 1}}, "release of their own"),
            (followers(), "set either"),
            (followers(joinToken="pingward-super.x"), "not a token for followers"),
        ]:
            with self.subTest(values), self.assertRaisesRegex(RuntimeError, message):
                render(values)


unittest.main()
