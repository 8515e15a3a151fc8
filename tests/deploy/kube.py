"""A real Kubernetes API server, and the part of a kubelet and a StatefulSet controller that the chart relies on."""

import base64
import json
import os
import re
import shutil
import ssl
import subprocess
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from containers import Container
from support import DEPLOY, ENVIRONMENT, TIMEOUT, Command, eventually, new_directory, run, set_up_network

URL = "https://127.0.0.1:6443"
TOKEN = "token-of-the-test"
NAMESPACE = "infra"
CORE = f"/api/v1/namespaces/{NAMESPACE}"


class ApiServer:
    """kube-apiserver and its etcd, with a namespace that enforces the `restricted` pod security level."""

    def __init__(self) -> None:
        set_up_network()
        self.directory = directory = new_directory("kubernetes")
        (directory / "tokens.csv").write_text(f"{TOKEN},admin,admin,system:masters\n")
        key, self.certificate = directory / "key.pem", directory / "certificate.pem"
        request = ["req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-subj", "/CN=api"]
        run("openssl", *request, "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", self.certificate)
        options = {
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",
            "endpoint-reconciler-type": "none",
            "etcd-servers": "http://127.0.0.1:2379",
            "service-cluster-ip-range": "198.51.100.0/24",
            "service-account-issuer": "https://localhost",
            "service-account-key-file": self.certificate,
            "service-account-signing-key-file": key,
            "tls-cert-file": self.certificate,
            "tls-private-key-file": key,
            "token-auth-file": directory / "tokens.csv",
        }
        commands = [["etcd"], ["kube-apiserver", *(f"--{name}={value}" for name, value in options.items())]]
        with (directory / "log").open("w") as log:
            self.processes = [subprocess.Popen(item, cwd=directory, env=ENVIRONMENT, stdout=log, stderr=log) for item in commands]
        self.kubeconfig = directory / "kubeconfig"
        self.kubeconfig.touch(0o600)
        config = {
            "clusters": [{"name": "test", "cluster": {"server": URL, "certificate-authority": str(self.certificate)}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
            "current-context": "test",
        }
        self.kubeconfig.write_text(json.dumps(config))
        eventually(lambda: self.request("GET", "/readyz")[0] == 200, (directory / "log").read_text)
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": labels}})

    def stop(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def request(self, method: str, path: str, body: object = None) -> tuple[int, str]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        if isinstance(body, str):
            kind, content = "application/yaml", body.encode()
        else:
            content = json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
        request = urllib.request.Request(URL + path, content if body else None, headers, method=method)
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.certificate))
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(request, timeout=60) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError as error:
            return 0, str(error)

    def call(self, method: str, path: str, body: object = None) -> Any:
        status, text = self.request(method, path, body)
        assert 200 <= status < 300, f"{method} {path}: {status} {text}"
        return json.loads(text)


def project(directory: Path, files: Mapping[str, bytes]) -> None:
    """Writes a ConfigMap or Secret as the kubelet does: as links through `..data`, which it swaps."""
    version = directory / f"..{len(list(directory.iterdir()))}"
    version.mkdir()
    for name, content in files.items():
        (version / name).write_bytes(content)
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")
    (directory / "..next").symlink_to(version.name)
    (directory / "..next").replace(directory / "..data")


class Release:
    """A release of the chart, whose pods run as containers of the image."""

    def __init__(self, api: ApiServer, name: str) -> None:
        self.api, self.name = api, name
        self.directory = new_directory(name)
        self.pods: dict[int, Container] = {}

    def helm_upgrade(self, *values: str) -> list[Command]:
        """Returns the command that installs or upgrades the release."""
        settings = [f"--set={value}" for value in ("image.repository=registry.invalid/muster", *values)]
        return ["helm", "--kubeconfig", self.api.kubeconfig, "upgrade", "--install", self.name, DEPLOY / "chart", *settings]

    def run_offline(self, ordinal: int, arguments: str, stdin: Path = Path(os.devnull)) -> str:
        """Runs the chart's maintenance pod as the manual does, and returns its log."""
        helm: list[Command] = ["helm", "--kubeconfig", self.api.kubeconfig]
        values = run(*helm, "get", "values", self.name, "-o", "yaml")
        options = ["--values=-", "--show-only=templates/maintenance.yaml"]
        options.append(f"--set=maintenance.member={ordinal},maintenance.args={{{arguments}}}")
        manifests = run(*helm, "template", self.name, DEPLOY / "chart", *options, stdin=values)
        for manifest in filter(str.strip, manifests.split("---\n")):
            resource = "pods" if "\nkind: Pod\n" in manifest else "persistentvolumeclaims"
            pod = self.api.call("POST", f"{CORE}/{resource}?fieldValidation=Strict", manifest)
        (container,) = pod["spec"]["containers"]
        source = stdin if container.get("stdin") else Path(os.devnull)
        env = {variable["name"]: variable["value"] for variable in container.get("env", [])}
        command = Container(pod["metadata"]["name"], env, self.mounts(pod), container["args"], source)
        assert command.process.wait(TIMEOUT) == 0, command.log()
        self.api.call("DELETE", f"{CORE}/pods/{pod['metadata']['name']}")
        return command.log()

    def stateful_set(self) -> Any:
        selector = f"labelSelector=app.kubernetes.io/instance%3D{self.name}"
        (found,) = self.api.call("GET", f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets?{selector}")["items"]
        return found

    def secret(self, name: str) -> dict[str, bytes]:
        return {key: base64.b64decode(value) for key, value in self.api.call("GET", f"{CORE}/secrets/{name}")["data"].items()}

    def pod(self, ordinal: int) -> Any:
        """Returns the Pod that the StatefulSet controller would create."""
        owner = self.stateful_set()
        name, pod = f"{owner['metadata']['name']}-{ordinal}", owner["spec"]["template"]
        pod["metadata"]["name"] = name
        pod["spec"] |= {"hostname": name, "subdomain": owner["spec"]["serviceName"]}
        for claim in (template["metadata"]["name"] for template in owner["spec"].get("volumeClaimTemplates", [])):
            pod["spec"]["volumes"].append({"name": claim, "persistentVolumeClaim": {"claimName": f"{claim}-{name}"}})
        return pod

    def config_map(self, source: Any) -> dict[str, bytes]:
        """Returns the files of a reference to a ConfigMap."""
        found = self.api.call("GET", f"{CORE}/configmaps/{source['name']}")
        data = {key: text.encode() for key, text in found.get("data", {}).items()}
        data |= {key: base64.b64decode(text) for key, text in found.get("binaryData", {}).items()}
        items = source.get("items", [{"key": key, "path": key} for key in data])
        return {item["path"]: data[item["key"]] for item in items}

    def volume(self, pod: Any, volume: Any) -> Path:
        """Creates or updates a pod's volume."""
        claim = volume.get("persistentVolumeClaim")
        directory: Path = self.directory / (claim["claimName"] if claim else f"{pod['metadata']['uid']}-{volume['name']}")
        directory.mkdir(exist_ok=True)
        if "secret" in volume:
            project(directory, self.secret(volume["secret"]["secretName"]))
        elif "projected" in volume or "configMap" in volume:
            parts = [self.config_map(source["configMap"]) for source in volume.get("projected", {}).get("sources", [volume])]
            project(directory, {name: content for part in parts for name, content in part.items()})
        return directory

    def mounts(self, pod: Any) -> dict[str, tuple[Path, bool]]:
        """Creates or updates a pod's volumes, and returns its container's mounts."""
        volumes = {volume["name"]: self.volume(pod, volume) for volume in pod["spec"]["volumes"]}
        (container,) = pod["spec"]["containers"]
        return {item["mountPath"]: (volumes[item["name"]], item.get("readOnly", False)) for item in container["volumeMounts"]}

    def start(self, ordinal: int) -> None:
        self.start_container(ordinal, self.api.call("POST", f"{CORE}/pods?fieldValidation=Strict", self.pod(ordinal)))

    def existing_pod(self, ordinal: int) -> Any:
        return self.api.call("GET", f"{CORE}/pods/{self.pod(ordinal)['metadata']['name']}")

    def restart_container(self, ordinal: int) -> None:
        self.pods[ordinal].stop()
        self.start_container(ordinal, self.existing_pod(ordinal))

    def start_container(self, ordinal: int, pod: Any) -> None:
        spec = pod["spec"]
        (container,) = spec["containers"]
        env: dict[str, str] = {}
        for variable in container["env"]:
            if "valueFrom" in variable:
                env[variable["name"]] = pod["metadata"][variable["valueFrom"]["fieldRef"]["fieldPath"].removeprefix("metadata.")]
            else:
                env[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], variable["value"])
        # Only such a Service gives a pod a name before it is ready.
        service = self.api.call("GET", f"{CORE}/services/{spec['subdomain']}")["spec"]
        assert service["clusterIP"] == "None" and service["publishNotReadyAddresses"]
        assert service["selector"].items() <= pod["metadata"]["labels"].items()
        host = f"{spec['hostname']}.{spec['subdomain']}.{NAMESPACE}.svc.cluster.local"
        self.pods[ordinal] = Container(host, env, self.mounts(pod), container["args"])

    def delete(self, ordinal: int) -> None:
        self.pods.pop(ordinal).stop()
        self.api.call("DELETE", f"{CORE}/pods/{self.pod(ordinal)['metadata']['name']}")

    def delete_volume(self, ordinal: int) -> None:
        shutil.rmtree(self.directory / f"data-{self.pod(ordinal)['metadata']['name']}")

    def probe(self, kind: str) -> list[str]:
        return list(self.pod(0)["spec"]["containers"][0][kind]["exec"]["command"])

    def wait_ready(self, ordinal: int, *, is_ready: bool = True) -> None:
        """Waits for the readiness probe's result, and reports it as the kubelet does."""
        pod, probe = self.pods[ordinal], self.probe("readinessProbe")
        pod.wait_for(*self.probe("startupProbe"))
        eventually(lambda: (pod.attempt(*probe).returncode == 0) == is_ready, pod.log)
        pod.run(*self.probe("livenessProbe"))
        self.report_ready(ordinal, is_ready=is_ready)

    def report_ready(self, ordinal: int, *, is_ready: bool) -> None:
        status = {"status": {"conditions": [{"type": "Ready", "status": str(is_ready)}]}}
        self.api.call("PATCH", f"{CORE}/pods/{self.pod(ordinal)['metadata']['name']}/status", status)

    def reconcile(self) -> None:
        """Runs as many pods as the StatefulSet asks for, and waits until the cluster reports no problem."""
        count = self.stateful_set()["spec"]["replicas"]
        for ordinal in [ordinal for ordinal in self.pods if ordinal >= count]:
            self.delete(ordinal)
        for ordinal in self.pods:
            self.mounts(self.existing_pod(ordinal))
        for ordinal in sorted(set(range(count)) - set(self.pods)):
            self.start(ordinal)
        for ordinal in range(count):
            self.wait_ready(ordinal)
        first = self.pods[0]
        eventually(lambda: sum(member["voter"] for member in first.raft()["members"]) == count, first.log)
        first.wait_for("muster", "status")
