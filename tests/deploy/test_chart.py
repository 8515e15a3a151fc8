"""The Helm chart, installed by Helm into a real API server."""

import base64
import hashlib
import re
import unittest

from containers import find_leader
from kube import CORE, NAMESPACE, ApiServer, Release
from support import DEPLOY, TIMEOUT, eventually, http, refusal, run, version

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
MONITORS = f"/apis/monitoring.coreos.com/v1/namespaces/{NAMESPACE}/servicemonitors"
BUDGETS = f"/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets"


def site(index: int, url: str) -> str:
    """Returns the required values of a site."""
    values = ["name=east-1", f"urls={{{url}}}", "namespace=public", "service=pay*"]
    return ",".join(f"sites[{index}].{value}" for value in values)


def settings_maps(api: ApiServer, release: str) -> list[str]:
    items = api.call("GET", f"{CORE}/configmaps?labelSelector=app.kubernetes.io/instance%3D{release}")["items"]
    return [item["metadata"]["name"] for item in items if item.get("immutable")]


class Values(unittest.TestCase):
    def test_the_chart_has_the_version_of_the_binary(self):
        self.assertIn(f"appVersion: {version()}\n", run("helm", "show", "chart", DEPLOY / "chart"))

    def test_wrong_values_are_refused_by_name(self):
        for values, message in {
            "replicaCuont=3": "replicaCuont",
            "persistence.sise=1Gi": "sise",
            "access.clients=opne": "clients",
            "image.repository=": "set image.repository",
            "service.type=NodePort": "set service.nodePort",
            "metrics.serviceMonitor.enabled=true": "tokenSecret",
            "dns.enabled=true": "set dns.namespaces",
            "sites[0].name=east,sites[0].urls={https://east},sites[0].namespace=prod": "service",
            f"{site(0, 'http://east')},sites[0].tokenSecret=key": "unencrypted",
            f"{site(0, 'https://east')},{site(1, 'https://west')}": "its own name",
            "plugins.configMap=a,plugins.image=b": "not both",
            "maintenance.args={restore}": "member",
            "replicaCount=2,persistence.enabled=false": "lose their quorum",
        }.items():
            with self.subTest(values):
                command = ["helm", "template", DEPLOY / "chart", "--set=image.repository=registry.invalid/muster"]
                self.assertIn(message, refusal(*command, f"--set={values}"))


class Installed(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.api = ApiServer()
        cls.addClassCleanup(cls.api.stop)

    def test_every_option_is_accepted_beside_another_release(self):
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        definition = {
            "group": "monitoring.coreos.com",
            "scope": "Namespaced",
            "names": {"plural": "servicemonitors", "kind": "ServiceMonitor"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        }
        self.api.call("POST", DEFINITIONS, {"metadata": {"name": "servicemonitors.monitoring.coreos.com"}, "spec": definition})
        plain, full = Release(self.api, "plain"), Release(self.api, "full")
        run(*plain.helm_upgrade("replicaCount=1", "persistence.enabled=false", "existingSecret=own"))
        eventually(lambda: "servicemonitors" in self.api.request("GET", "/apis/monitoring.coreos.com/v1")[1], str)
        options = [
            "service.type=NodePort,service.nodePort=30848,service.externalTrafficPolicy=Local,nacosService.enabled=true",
            "dns.enabled=true,dns.namespaces={public,dev}",
            "plugins.image=registry.invalid/plugins:1",
            "ingress.enabled=true,ingress.className=web,ingress.hosts={muster.example},ingress.tls[0].secretName=tls",
            "metrics.serviceMonitor.enabled=true,metrics.serviceMonitor.tokenSecret=key,metrics.serviceMonitor.labels.team=a",
            "metrics.serviceMonitor.scheme=https,metrics.serviceMonitor.tlsConfig.serverName=muster",
            "imagePullSecrets[0].name=pull,nodeSelector.disk=ssd,tolerations[0].operator=Exists,podLabels.a=b,podAnnotations.c=d",
            "extraEnv[0].name=A,extraEnv[0].value=b,extraEnvFrom[0].secretRef.name=more,persistence.storageClass=fast",
            "extraVolumes[0].name=tls,extraVolumes[0].secret.secretName=tls",
            "extraVolumeMounts[0].name=tls,extraVolumeMounts[0].mountPath=/run/tls",
        ]
        run(*full.helm_upgrade(*options))
        for release in (plain, full):
            self.api.call("POST", f"{CORE}/pods?fieldValidation=Strict", release.pod(0))

        def ports(service, key):
            return [port[key] for port in self.api.call("GET", f"{CORE}/services/{service}")["spec"]["ports"]]

        self.assertEqual(ports("full-muster", "nodePort"), [30848, 31848])
        self.assertEqual(ports("full-muster-dns", "protocol"), ["UDP", "TCP"])
        self.assertEqual(ports("nacos-cs", "port"), [8848, 9848])
        self.assertEqual(self.api.call("GET", f"{BUDGETS}/full-muster")["spec"]["maxUnavailable"], 1)
        self.assertEqual(self.api.request("GET", f"{BUDGETS}/plain-muster")[0], 404)
        self.assertEqual(self.api.request("GET", f"{CORE}/secrets/plain-muster")[0], 404)
        monitor = self.api.call("GET", f"{MONITORS}/full-muster")["spec"]
        (endpoint,) = monitor["endpoints"]
        self.assertIs(endpoint["honorLabels"], True)
        self.assertEqual((endpoint["scheme"], endpoint["tlsConfig"]), ("https", {"serverName": "muster"}))
        selector = monitor["selector"]["matchLabels"]
        services = [item["metadata"] for item in self.api.call("GET", f"{CORE}/services")["items"]]
        scraped = [service["name"] for service in services if selector.items() <= service["labels"].items()]
        self.assertEqual(scraped, ["full-muster-headless"])

        # The server does refuse a misspelt field, and a pod that is not restricted.
        self.assertIn("runAsUsr", refusal(*plain.helm_upgrade("podSecurityContext.runAsUsr=1")))
        pod = full.pod(1)
        del pod["spec"]["containers"][0]["securityContext"]["capabilities"]
        self.assertIn("violates PodSecurity", self.api.request("POST", f"{CORE}/pods", pod)[1])

    def test_pods_form_a_cluster_and_keep_their_data_through_restarts_and_scaling(self):
        release = Release(self.api, "muster")
        pods = release.pods
        self.addCleanup(lambda: [pod.stop() for pod in pods.values()])
        notes = run(*release.helm_upgrade())
        release.reconcile()
        template, secret = release.stateful_set()["spec"]["template"], release.secret("muster")
        login = f"username=nacos&password={secret['admin-password'].decode()}"
        eventually(lambda: http(f"{pods[1].url}/v1/auth/login", login)[0] == 200, pods[1].log)
        self.assertEqual(http(f"{pods[1].url}/v1/cs/configs?dataId=a&group=g")[0], 403)
        first_steps = re.findall(r"kubectl exec .* muster-0 -- (.*)", notes)
        self.assertEqual(len(first_steps), 4, notes)
        for command in first_steps:
            pods[0].run(*command.replace("'", "").split(), stdin="a long user password")
        pods[2].run("muster", "config", "set", "before", stdin="three members")

        # A replaced pod has another address and is the same member. This also moves the leadership to a pod that will leave.
        members = pods[0].raft()["members"]
        release.delete(0)
        release.reconcile()
        self.assertEqual(pods[0].raft()["members"], members)

        instructions = refusal(*release.helm_upgrade("replicaCount=1"))
        self.assertEqual(release.stateful_set()["spec"]["replicas"], 3)
        removals = {int(ordinal): command for command, ordinal in re.findall(r"LEADER -- (.* muster-(\d)\S+)", instructions)}
        self.assertEqual(list(removals), [2, 1], instructions)
        leader = find_leader(list(pods.values()))
        for ordinal in sorted(removals, key=lambda ordinal: pods[ordinal] is leader):
            leader.run("muster", "config", "set", f"without-{ordinal}", stdin="during the scale-down")
            leader.run(*removals[ordinal].split())
            release.wait_ready(ordinal, is_ready=False)
        run(*release.helm_upgrade("replicaCount=1"))
        release.reconcile()
        self.assertEqual((release.stateful_set()["spec"]["template"], release.secret("muster")), (template, secret))
        release.delete(0)
        release.reconcile()
        pods[0].run("muster", "config", "set", "after", stdin="one member")

        for ordinal in removals:
            release.delete_volume(ordinal)
        run(*release.helm_upgrade())
        release.reconcile()
        during = dict.fromkeys(["without-1", "without-2"], "during the scale-down")
        for name, content in {"before": "three members", **during, "after": "one member"}.items():
            self.assertEqual(pods[2].run("muster", "config", "get", name).strip(), content)

    def test_a_release_reads_another_as_a_site(self):
        east, west = Release(self.api, "east"), Release(self.api, "west")
        self.addCleanup(lambda: [pod.stop() for release in (east, west) for pod in release.pods.values()])
        run(*east.helm_upgrade("replicaCount=1"))
        east.reconcile()
        key = east.pods[0].run("muster", "access", "key", "add", "west", "--allow", "public:*:naming/pay*=r")
        # The node also loads the CA for http://, and would fail without it.
        files = {"token": key, "ca.crt": self.api.certificate.read_text()}
        self.api.call("POST", f"{CORE}/secrets", {"metadata": {"name": "of-east"}, "stringData": files})
        options = "sites[0].tokenSecret=of-east,sites[0].caSecret=of-east,sites[0].insecure=true"
        run(*west.helm_upgrade("replicaCount=1", "settings=log.level = 'info'", site(0, east.pods[0].url), options))
        west.reconcile()
        east.pods[0].run("muster", "instance", "register", "payments", "127.0.0.5:8080", "--ephemeral")
        pod = west.pods[0]
        eventually(lambda: "payments runs only at other sites" in pod.run("muster", "site", "list"), pod.log)

    def test_the_plugins_follow_an_upgrade_and_a_rollback(self):
        release = Release(self.api, "own")
        self.addCleanup(lambda: [pod.stop() for pod in release.pods.values()])
        first = (DEPLOY / "../../tests/nodes/b7e20847/shop/plugins/one.wasm").read_bytes()
        # An empty custom section changes only the digest.
        versions = {"plugins-1": first, "plugins-2": first + b"\0\2\1x"}
        for name, content in versions.items():
            files = {"one.wasm": base64.b64encode(content).decode()}
            self.api.call("POST", f"{CORE}/configmaps", {"metadata": {"name": name}, "binaryData": files})

        def replace_pods_and_expect(name):
            for ordinal in sorted(release.pods, reverse=True):
                release.delete(ordinal)
                release.reconcile()
            release.reconcile()
            active = f"active       {hashlib.sha256(versions[name]).hexdigest()[:12]}"
            pod = release.pods[0]
            eventually(lambda: pod.run("muster", "plugin", "status", "--cluster").count(active) == 3, pod.log)
            pod.run("muster", "plugin", "install", "/run/plugins/one.wasm", "--wait")

        timers = "settings=plugins.rollout.probation = '1s'\nplugins.rollout.stall-timeout = '1s'"
        for name in versions:
            run(*release.helm_upgrade(f"plugins.configMap={name}", timers))
            replace_pods_and_expect(name)
        run("helm", "--kubeconfig", self.api.kubeconfig, "rollback", "own")
        replace_pods_and_expect("plugins-1")

    def test_a_pod_keeps_its_settings_until_it_is_replaced(self):
        release = Release(self.api, "typo")
        run(*release.helm_upgrade("replicaCount=1", "settings=log.level = 'info'"))
        release.reconcile()
        self.addCleanup(lambda: release.pods[0].stop())
        run(*release.helm_upgrade("replicaCount=1", "settings=log.levl = 'debug'"))
        release.restart_container(0)
        release.wait_ready(0)

        release.delete(0)
        release.start(0)
        self.assertEqual(release.pods[0].process.wait(TIMEOUT), 2)
        self.assertIn("log.levl", release.pods.pop(0).log())
        self.api.call("DELETE", f"{CORE}/pods/typo-muster-0")
        run("helm", "--kubeconfig", self.api.kubeconfig, "rollback", "typo")
        release.reconcile()
        self.assertEqual(len(settings_maps(self.api, "typo")), 1)

    def test_an_upgrade_restarts_no_member_while_another_is_not_ready(self):
        release = Release(self.api, "down")
        run(*release.helm_upgrade())
        for ordinal in range(3):
            self.api.call("POST", f"{CORE}/pods", release.pod(ordinal))

        def report(*ready):
            for ordinal in range(3):
                release.report_ready(ordinal, is_ready=ordinal in ready)

        report(1, 2)
        template = release.stateful_set()["spec"]["template"]
        self.assertIn("not ready (down-muster-0)", refusal(*release.helm_upgrade("settings=# first")))
        run(*release.helm_upgrade("nacosService.name=restarts-no-pod"))
        self.assertEqual(release.stateful_set()["spec"]["template"], template)
        run(*release.helm_upgrade("settings=# first", "forceUpdate=true"))
        # The pod that is replaced first may be down, and a cluster without a quorum can be repaired.
        for ready in [(0, 1), (1,)]:
            report(*ready)
            run(*release.helm_upgrade(f"settings=# with {len(ready)} members"))

    def test_the_maintenance_pod_recovers_a_quorum_and_restores_a_backup(self):
        release = Release(self.api, "lost")
        pods = release.pods
        self.addCleanup(lambda: [pod.stop() for pod in pods.values()])
        run(*release.helm_upgrade())
        release.reconcile()
        pods[2].run("muster", "config", "set", "orders", stdin="in the backup")
        pods[2].run("muster", "backup", "--out", "/var/lib/muster/backup.jsonl")
        backup = (release.directory / "data-lost-muster-2/backup.jsonl").rename(release.directory / "backup.jsonl")
        pods[2].run("muster", "config", "set", "orders", stdin="after the backup")

        for ordinal in range(3):
            release.delete(ordinal)
        self.assertIn("last entry", release.run_offline(2, "raft,doctor"))
        release.run_offline(2, "raft,recover,--yes")
        for ordinal in (0, 1):
            release.delete_volume(ordinal)
        release.reconcile()
        self.assertEqual(pods[0].run("muster", "config", "get", "orders").strip(), "after the backup")

        for ordinal in range(3):
            release.delete(ordinal)
            release.delete_volume(ordinal)
        self.assertIn("stay logged in", release.run_offline(0, "restore,-,--keep-logins", backup))
        self.api.call("GET", f"{CORE}/persistentvolumeclaims/data-lost-muster-0")
        release.reconcile()
        self.assertEqual(pods[2].run("muster", "config", "get", "orders").strip(), "in the backup")
