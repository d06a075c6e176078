"""Runs the pods of StatefulSets as processes, with their arguments, variables, mounts, user and probes.

The caller must be root in network, mount and PID namespaces of its own. A hosts file takes the place of DNS, and the
name of a load balancer leads directly to its pod. Seccomp, resources and the periods of probes are ignored.
"""

import base64
import http.client
import itertools
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

from generate import PROGRAM, run

TIMEOUT_SECONDS = 400
ENTRYPOINT = "/usr/bin/pingward"
# The image has only the program. A debug build also needs its libraries.
LIBRARIES = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", PROGRAM], capture_output=True, text=True).stdout)
SERIAL = itertools.count()


def project(folder, files, mode, group):
    """Replaces the files of a ConfigMap or Secret as the kubelet does, by changing the link `..data`."""
    folder.mkdir(exist_ok=True)
    if files == {file.name: file.read_bytes() for file in folder.glob("..data/*")}:
        return
    version = folder / f"..{next(SERIAL)}"
    version.mkdir()
    for name, content in files.items():
        (version / name).write_bytes(content)
        (version / name).chmod(mode | 0o440)
        os.chown(version / name, 0, group)
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    (folder / "..data_tmp").symlink_to(version.name)
    (folder / "..data_tmp").replace(folder / "..data")


def apply_fs_group(volume, context):
    group = context["fsGroup"]
    root_matches = volume.stat().st_gid == group and volume.stat().st_mode & 0o2770 == 0o2770
    if root_matches and context.get("fsGroupChangePolicy") == "OnRootMismatch":
        return
    for path in [volume, *volume.rglob("*")]:
        os.chown(path, -1, group)
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))


class Pod:
    def __init__(self, cluster, name, owner, ip):
        self.cluster, self.name, self.ip, self.template = cluster, name, ip, owner["template"]
        self.subdomain, self.spec = owner["serviceName"], self.template["spec"]
        self.labels = self.template["metadata"]["labels"] | {"statefulset.kubernetes.io/pod-name": name}
        (self.container,) = self.spec["containers"]
        self.folder = Path(tempfile.mkdtemp(dir=cluster.folder))
        self.env = {}
        for entry in self.container["env"]:
            source = entry.get("valueFrom", {})
            if secret := source.get("secretKeyRef"):
                encoded = cluster.objects["Secret", secret["name"]]["data"][secret["key"]]
                self.env[entry["name"]] = base64.b64decode(encoded).decode()
                continue
            field = source.get("fieldRef", {}).get("fieldPath")
            self.env[entry["name"]] = name if field == "metadata.name" else self.expand(entry["value"])
        for claim in owner["volumeClaimTemplates"]:
            volume = cluster.folder / f"{claim['metadata']['name']}-{name}"
            (volume / "lost+found").mkdir(parents=True, exist_ok=True)
            apply_fs_group(volume, self.spec["securityContext"])
            (self.folder / claim["metadata"]["name"]).symlink_to(volume)
        self.update_volumes()
        self.network = f"pod{next(SERIAL)}"
        # The MAC address follows from the IP address, so that no neighbour has an outdated one.
        run("sh", "-ec", f"""
            ip netns add {self.network}
            ip link add name {self.network} type veth peer name eth0 netns {self.network}
            ip link set {self.network} master pods up
            ip -n {self.network} link set eth0 address 02:00:00:00:00:{int(ip.split('.')[3]):02x} up
            ip -n {self.network} link set lo up
            ip -n {self.network} address add {ip}/24 dev eth0""")
        with open(cluster.folder / f"{name}.log", "a") as log:
            command = self.command(map(self.expand, self.container["args"]))
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def expand(self, text):
        return re.sub(r"\$\$|\$\((\w+)\)", lambda match: self.env.get(match[1], match[0]) if match[1] else "$", text)

    def update_volumes(self):
        for volume in self.spec["volumes"]:
            if source := volume.get("secret"):
                plain, encoded = {}, self.cluster.objects["Secret", source["secretName"]]["data"]
            else:
                source = volume["configMap"]
                config_map = self.cluster.objects["ConfigMap", source["name"]]
                plain, encoded = config_map.get("data", {}), config_map.get("binaryData", {})
            files = {name: text.encode() for name, text in plain.items()}
            files |= {name: base64.b64decode(text) for name, text in encoded.items()}
            group = self.spec["securityContext"]["fsGroup"]
            project(self.folder / volume["name"], files, source.get("defaultMode", 0o644), group)

    def command(self, arguments):
        """Returns a command that runs the program as process 1, in a root folder that has only the pod's mounts."""
        root, context = self.folder / "root", self.spec["securityContext"]
        (root / "proc").mkdir(parents=True, exist_ok=True)
        mounts = [(root, "/", self.container["securityContext"]["readOnlyRootFilesystem"]),
                  (PROGRAM, ENTRYPOINT, True), (self.cluster.hosts, "/etc/hosts", True)]
        mounts += [(Path(file), file, True) for file in [*LIBRARIES, "/dev/null", "/dev/urandom"]]
        for mount in self.container["volumeMounts"]:
            source = self.folder / mount["name"] / self.expand(mount.get("subPathExpr", ""))
            mounts.append((source, mount["mountPath"], mount.get("readOnly")))
        steps = []
        for source, path, is_read_only in mounts:
            target = root / path.lstrip("/")
            (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            target.touch()
            steps.append(["mount", "-o", "bind,ro" if is_read_only else "bind", source, target])
        steps.append(["mount", "-t", "proc", "proc", root / "proc"])
        steps.append(["exec", "setpriv", "--no-new-privs", "env", "-i", *map("=".join, self.env.items()),
                      shutil.which("unshare"), "--root", root, "--wd", self.container["workingDir"],
                      "--setuid", context["runAsUser"], "--setgid", context["runAsGroup"], ENTRYPOINT, *arguments])
        script = "\n".join(shlex.join(map(str, step)) for step in steps)
        return ["nsenter", f"--net=/run/netns/{self.network}", "unshare", "--mount", "--pid", "--fork", "sh", "-ec", script]

    def exec(self, arguments):
        """Like `kubectl exec POD -- pingward ARGUMENTS`."""
        return run(*self.command(arguments.split()))

    def get(self, path, port="http"):
        """Returns the body of a successful answer, or else an empty text."""
        (number,) = (it["containerPort"] for it in self.container["ports"] if it["name"] == port)
        connection = http.client.HTTPConnection(self.ip, number, timeout=10)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.read().decode() if answer.status == 200 else ""
        except (OSError, http.client.HTTPException):
            return ""
        finally:
            connection.close()

    def is_ready(self):
        return all(self.get(**self.container[f"{kind}Probe"]["httpGet"]) for kind in ("startup", "liveness", "readiness"))

    def stop(self, how):
        os.kill(int(run("pgrep", "--parent", self.process.pid)), how)
        code = self.process.wait(self.spec["terminationGracePeriodSeconds"])
        assert code == 0 or how == signal.SIGKILL, f"{self.name} stopped with code {code}"
        run("ip", "link", "delete", self.network)


class Cluster:
    def __init__(self, folder):
        assert os.getpid() == 1, "this test needs namespaces of its own; run .ci/kubernetes"
        os.umask(0o022)
        self.folder, self.hosts, self.objects, self.pods = folder, folder / "hosts", {}, {}
        self.free_ips = [f"192.0.2.{number}" for number in range(254, 1, -1)]
        self.hosts.touch()
        run("sh", "-ec", """
            mount -t tmpfs tmpfs /run
            ip link add name pods address 02:00:00:00:00:01 type bridge
            ip address add 192.0.2.1/24 dev pods
            ip link set pods up""")

    def of_kind(self, wanted):
        return [(name, it) for (kind, name), it in self.objects.items() if kind == wanted]

    def update_dns(self):
        lines = []
        for (name, service), pod in itertools.product(self.of_kind("Service"), self.pods.values()):
            spec, metadata = service["spec"], service["metadata"]
            host = metadata.get("annotations", {}).get("external-dns.alpha.kubernetes.io/hostname")
            if spec.get("clusterIP") == "None" and name == pod.subdomain:
                host = f"{pod.name}.{name}.{metadata['namespace']}.svc.cluster.local"
            is_selected = host and spec["selector"].items() <= pod.labels.items()
            if is_selected and (spec.get("publishNotReadyAddresses") or pod.is_ready()):
                lines.append(f"{pod.ip} {host}\n")
        # The file is mounted, so it is overwritten in place. It must not be empty in between.
        with self.hosts.open("r+") as file:
            file.write("".join(lines).ljust(4096, "\n"))

    def until(self, what, condition):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            self.update_dns()
            if result := condition():
                return result
            for pod in self.pods.values():
                assert pod.process.poll() is None, f"{pod.name} has exited"
            assert time.monotonic() < deadline, f"timed out waiting for {what}"
            time.sleep(0.25)

    def wait_until_ready(self):
        self.until("all pods to be ready", lambda: all(pod.is_ready() for pod in self.pods.values()))

    def delete(self, name, how=signal.SIGTERM):
        self.pods.pop(name).stop(how)

    def reconcile(self):
        """Does the work of the StatefulSet controller. Returns the names of the pods that it has restarted."""
        sets = [(name, it["spec"]) for name, it in self.of_kind("StatefulSet")]
        wanted = {f"{name}-{ordinal}": spec for name, spec in sets for ordinal in range(spec["replicas"])}
        for name in self.pods.keys() - wanted.keys():
            self.delete(name)
        for name, spec in wanted.items():
            if name not in self.pods:
                self.pods[name] = Pod(self, name, spec, self.free_ips.pop())
                if spec.get("podManagementPolicy") != "Parallel":
                    self.wait_until_ready()
        # Running pods get a changed ConfigMap later than new ones.
        for pod in self.pods.values():
            pod.update_volumes()
        self.wait_until_ready()
        outdated = [name for name in reversed(wanted) if self.pods[name].template != wanted[name]["template"]]
        for name in outdated:
            self.delete(name)
            self.pods[name] = Pod(self, name, wanted[name], self.free_ips.pop())
            self.wait_until_ready()
        return outdated
