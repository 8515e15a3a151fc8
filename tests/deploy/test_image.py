"""The image, alone and as the Compose file runs it."""

import json
import re
import tarfile
import unittest
from pathlib import Path

from containers import Container, find_leader, image
from support import DEPLOY, SCRATCH, artefact, eventually, http, new_directory, refusal, run, version

COMPOSE = ["docker-compose", "--file", DEPLOY / "compose.yaml", "--env-file", "/dev/null", "config", "--format=json"]
PASSWORD = "a long admin password"


class Image(unittest.TestCase):
    def test_it_has_one_program_and_only_the_volume_belongs_to_its_user(self):
        config, layer, _ = image()
        self.assertEqual((config["User"], list(config["Volumes"])), ("65532:65532", ["/var/lib/muster"]))
        with tarfile.open(layer) as archive:
            entries = archive.getmembers()
        programs = [entry.name for entry in entries if entry.isfile() and entry.mode & 0o111 and ".so" not in entry.name]
        self.assertEqual(programs, ["usr/bin/muster"])
        self.assertEqual([(entry.name, entry.uid) for entry in entries if entry.uid], [("var/lib/muster", 65532)])

    def test_it_is_also_an_archive_in_dockers_format(self):
        source = f"docker-archive:{artefact('.oci.tar')}:localhost/muster:{version()}"
        config = json.loads(run("skopeo", "--tmpdir", SCRATCH, "inspect", "--config", "--raw", source))
        self.assertEqual(config["config"], image()[0])

    def test_a_node_runs_as_process_1_on_a_read_only_root(self):
        volume = new_directory("volume")
        environment = {"MODE": "standalone", "NACOS_AUTH_ENABLE": "false", "JVM_XMX": "2g", "TZ": "Asia/Shanghai"}
        plugins = new_directory("plugins")
        node = Container("alone", environment, {"/var/lib/muster": (volume, False), "/etc/muster/plugins": (plugins, True)})
        self.addCleanup(node.stop)
        node.wait_healthy()
        (plugins / "own.wasm").touch()
        process = Path(f"/proc/{node.pid}")
        self.assertRegex((process / "status").read_text(), rf"NSpid:\t{node.pid}\t1\n")
        self.assertEqual((process / "cmdline").read_text(), "/usr/bin/muster\0serve\0")
        self.assertEqual((process / "uid_map").read_text().split()[0], "65532")
        self.assertRegex((process / "mounts").read_text(), r"(?m)^\S+ / \S+ ro\b")

        status, page = http(f"{node.url}/")
        self.assertEqual(status, 200)
        script = re.search(r'<script[^>]* src="(?:\./|/nacos/)?([^"]+)"', page)[1]
        self.assertEqual(http(f"{node.url}/{script}")[0], 200)

        # The bundled TCP check finds the node's own port open.
        instance = "serviceName=own&ip=127.0.0.1&port=8848&ephemeral=false"
        self.assertEqual(http(f"{node.url}/v1/ns/instance", f"{instance}&healthy=false"), (200, "ok"))
        explain = ["muster", "explain", "instance", "own", "127.0.0.1:8848", "-o", "json"]
        eventually(lambda: re.search(r'"outcome": ?"passed"', node.run(*explain)), lambda: node.run(*explain))

        eventually(lambda: "skips /etc/muster/plugins/own.wasm" in node.run("muster", "status"), node.log)

        # An import needs a temporary directory and time zones.
        row = "INSERT INTO config_info (data_id, content, gmt_modified) VALUES ('a', 'b', '2024-03-01 10:00:00');"
        (volume / "dump.sql").write_text(row)
        for zone, time in {(): "02:00", ("--time-zone", "Europe/Berlin"): "09:00"}.items():
            self.assertIn(f"is read as 2024-03-01T{time}:00Z", node.run("muster", "import", "dump.sql", "--apply", *zone))
        self.assertEqual(node.run("muster", "config", "get", "a", "--server", "http://[::1]:8848").strip(), "b")

        node.stop()
        self.assertEqual(node.attempt(*node.health_command).returncode, 1)

    def test_mode_cluster_without_members_is_refused(self):
        node = Container("refused", {"MODE": "cluster"}, {"/var/lib/muster": (new_directory("volume"), False)})
        self.assertEqual(node.process.wait(180), 2)
        self.assertIn("NACOS_SERVERS", node.log())

    def test_a_node_that_chooses_no_access_is_refused(self):
        node = Container("unchosen", {}, {"/var/lib/muster": (new_directory("volume"), False)})
        self.assertEqual(node.process.wait(180), 2)
        self.assertIn("MUSTER_ACCESS__CLIENTS=login", node.log())


class Compose(unittest.TestCase):
    def test_it_has_no_default_secrets(self):
        self.assertIn("CLUSTER_SECRET", refusal(*COMPOSE, env={"ADMIN_PASSWORD": PASSWORD}))
        self.assertIn("ADMIN_PASSWORD", refusal(*COMPOSE, env={"CLUSTER_SECRET": "the secret of the members"}))

    def test_its_services_form_a_cluster(self):
        project = json.loads(run(*COMPOSE, env={"CLUSTER_SECRET": "the secret of the members", "ADMIN_PASSWORD": PASSWORD}))
        members = []
        for name, service in project["services"].items():
            self.assertEqual(service["image"], f"localhost/muster:{version()}")
            ports = {port["target"]: int(port["published"]) for port in service["ports"] if port["host_ip"] == "127.0.0.1"}
            self.assertEqual(ports, {8848: ports[8848], 9848: ports[8848] + 1000})
            mounts = {volume["target"]: (new_directory(volume["source"]), False) for volume in service["volumes"]}
            members.append(Container(name, service["environment"], mounts))
            self.addCleanup(members[-1].stop)
        for member in members:
            member.wait_healthy()
        members[0].wait_for("muster", "status")
        self.assertEqual(http(f"{members[0].url}/v1/cs/configs", "dataId=a&group=g&content=c"), (200, "true"))
        eventually(lambda: http(f"{members[2].url}/v1/cs/configs?dataId=a&group=g") == (200, "c"), members[2].log)

        # A login on one member also covers a command that it redirects to the leader.
        leader = find_leader(members)
        staying, leaving = (member for member in members if member is not leader)
        eventually(lambda: http(f"{staying.url}/v1/auth/login", f"username=nacos&password={PASSWORD}")[0] == 200, staying.log)
        staying.run("muster", "login", stdin=PASSWORD)
        self.assertIn("2 voters remain", staying.run("muster", "raft", "remove", str(leaving.raft()["id"])))
