"""Checks what the chart renders, and which values it refuses."""

import base64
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

    def test_only_a_secret_has_the_join_token(self):
        token = "pingward-follower.x"
        objects = render(followers(joinToken=token + "\n"))
        self.assertNotIn(token, str(objects))
        self.assertEqual(base64.b64decode(objects["Secret", "ward-follower-token"]["data"]["token"]).decode(), token)

    def test_config_and_rules_arrive_unchanged(self):
        objects, file = render(ALL_OPTIONS), self.folder / "node.toml"
        self.assertEqual(objects["PrometheusRule", "ward"]["spec"], yaml.safe_load(ALL_OPTIONS["monitoring"]["rules"]))
        file.write_text(objects["ConfigMap", "ward-super"]["data"]["node.toml"])
        # The certificate exists only in the pod.
        no_tls = {"PINGWARD_REST__TLS_CERT": "", "PINGWARD_REST__TLS_KEY": ""}
        run(PROGRAM, "config", "check", file, env={"PINGWARD_LISTEN__ADVERTISE": "ward.test:7001", **no_tls})
        for section in "history", "notify", "policy":
            self.assertEqual(tomllib.loads(file.read_text())[section], ALL_OPTIONS["supers"]["config"][section])

    def test_tls_reaches_the_config_the_probes_and_prometheus(self) -> None:
        objects = render(ALL_OPTIONS)
        for role in "super", "validator":
            pod = objects["StatefulSet", f"ward-{role}"]["spec"]["template"]["spec"]
            container = pod["containers"][0]
            rest = tomllib.loads(objects["ConfigMap", f"ward-{role}"]["data"]["node.toml"])["rest"]
            self.assertEqual((rest["tls_cert"], rest["tls_key"]), ("/tls/tls.crt", "/tls/tls.key"))
            self.assertEqual(rest.get("public", True), role != "super")
            self.assertIn({"name": "tls", "mountPath": "/tls", "readOnly": True}, container["volumeMounts"])
            self.assertIn({"name": "tls", "secret": {"secretName": "ward-tls", "defaultMode": 0o440}}, pod["volumes"])
            self.assertIn("--watch-config", container["args"])
            for kind in "startup", "liveness", "readiness":
                self.assertEqual(container[f"{kind}Probe"]["httpGet"]["scheme"], "HTTPS")
        endpoint = objects["PodMonitor", "ward"]["spec"]["podMetricsEndpoints"][0]
        self.assertEqual((endpoint["scheme"], endpoint["authorization"]["credentials"]["name"]), ("https", "auditor"))

    def test_the_manuals_dns_option_reaches_the_supers(self) -> None:
        section = (FOLDER / "../../docs/reference/helm-chart.md").read_text().split("## DNS queries")[1]
        values = yaml.safe_load(section.split("```")[1].removeprefix("yaml"))
        options = super_pod(**values["supers"])["spec"]["dnsConfig"]["options"]
        self.assertEqual(options, [{"name": "ndots", "value": "2"}])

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

    def test_a_rollback_loses_no_key(self):
        first = render({})
        failed = render({"supers": {"replicas": 5}}, installed=first)
        again = render({"supers": {"replicas": 5}}, installed=failed | first)
        self.assertEqual(again["Secret", "ward-keys"]["data"], failed["Secret", "ward-keys"]["data"])
        self.assertEqual(failed["Secret", "ward-super-4-key"]["metadata"]["annotations"], {"helm.sh/resource-policy": "keep"})

    def test_no_ready_pod_restarts_while_another_is_down(self):
        release, image = render({"validators": {"replicas": 4}}), {"image": {"tag": "next"}}

        def upgrade(down, supers=None, **values):
            pods = [f"ward-super-{n}" for n in range(3)] + [f"ward-validator-{n}" for n in range(4)]
            status = {("Pod", pod): {"status": {"conditions": [{"type": "Ready", "status": str(pod not in down)}]}} for pod in pods}
            return render({"supers": supers or {}, "validators": {"replicas": 4}, **values}, installed=release | status)

        for down, next_pod in ("ward-super-0", "ward-super-1"), ("ward-validator-2", "ward-validator-3"):
            with self.assertRaisesRegex(RuntimeError, f"restart {next_pod} while {down} is not ready"):
                upgrade([down], **image)
        upgrade([], **image)
        upgrade(["ward-super-2"], **image)
        upgrade(["ward-super-0", "ward-super-1", "ward-super-2"], **image)
        upgrade(["ward-super-0"], {"config": {"round": {"interval_ms": 5000}}})
        by_hand = upgrade(["ward-super-0"], {"updateStrategy": "OnDelete"}, **image)
        self.assertEqual(by_hand["StatefulSet", "ward-super"]["spec"]["updateStrategy"]["type"], "OnDelete")
        # Helm 4 removes `rollingUpdate` at that change only if an earlier release has set it.
        self.assertIn("rollingUpdate", by_hand["StatefulSet", "ward-validator"]["spec"]["updateStrategy"])

    def test_old_and_new_kubernetes_pause_between_restarts(self):
        for version, delay in ("1.33.4", 45), ("1.34.0-eks", None):
            spec = render({}, kubernetes=version)["StatefulSet", "ward-super"]["spec"]
            probe = spec["template"]["spec"]["containers"][0]["readinessProbe"]
            self.assertEqual((spec["minReadySeconds"], probe.get("initialDelaySeconds")), (45, delay))

    def test_bad_values_are_refused(self):
        for values, message in [
            ({"supers": {"replica": 5}}, "replica"),
            ({"supers": {"replicas": 9}}, "replicas"),
            ({"supers": {"config": {"round": {"interval": 1}}}}, "the keys are interval_ms"),
            ({"supers": {"config": {"listen": {"rest": "0.0.0.0:80"}}}}, "the chart sets it"),
            ({"supers": {"replicas": 0}, "validators": {"replicas": 1}}, "need the supers"),
            ({"fullnameOverride": "a" * 20}, "set fullnameOverride"),
            ({"monitoring": {"rules": "alerts.yml"}}, "--set-file"),
            ({"monitoring": {"podMonitor": True}, "tls": {"secretName": "a"}}, "tlsConfig.serverName"),
            ({"monitoring": {"podMonitor": True}, "supers": {"config": {"rest": {"public": False}}}}, "tokenSecret"),
            ({"followers": {"replicas": 1}}, "release of their own"),
            (followers(), "set either"),
            (followers(joinToken="pingward-super.x"), "not a token for followers"),
        ]:
            with self.subTest(values), self.assertRaisesRegex(RuntimeError, message):
                render(values)


unittest.main()
