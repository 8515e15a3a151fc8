"""Runs the image as a container engine would, with bubblewrap and a network namespace for each container."""

import functools
import itertools
import json
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from support import (
    ENVIRONMENT,
    PLUGIN_CACHE,
    SCRATCH,
    TIMEOUT,
    Command,
    artefact,
    attempt,
    eventually,
    new_directory,
    run,
    set_up_network,
)

HOSTS = SCRATCH / "hosts"
NUMBERS = itertools.count(10)
ADDRESSES: dict[str, str] = {}


@functools.cache
def image() -> tuple[Any, Path, Path]:
    """Returns the image's configuration, its layer and its unpacked root. Skopeo verifies the digests."""
    blobs, root = new_directory("blobs"), new_directory("root")
    run("skopeo", "--insecure-policy", "--tmpdir", SCRATCH, "copy", f"oci-archive:{artefact('.oci.tar')}", f"dir:{blobs}")
    manifest = json.loads((blobs / "manifest.json").read_text())
    config, layer = (blobs / item["digest"].removeprefix("sha256:") for item in [manifest["config"], *manifest["layers"]])
    run("tar", "--no-same-owner", "-xf", layer, "-C", root)
    return json.loads(config.read_text())["config"], layer, root


class Container:
    """A running container. It gets a new address, under which other containers find `name`."""

    def __init__(
        self,
        name: str,
        env: Mapping[str, str],
        mounts: Mapping[str, tuple[Path, bool]],
        args: Sequence[str] = (),
        stdin: Path = Path(os.devnull),
    ) -> None:
        """`mounts` maps each target to its source, and whether it is read-only."""
        config, _, root = image()
        namespace = self.attach(name)
        user, group = config["User"].split(":")
        self.sandbox: list[Command] = ["nsenter", f"--net=/run/netns/{namespace}", "bwrap", "--ro-bind", root, "/"]
        self.sandbox += ["--unshare-user", "--uid", user, "--gid", group, "--cap-drop", "ALL", "--unshare-pid"]
        self.sandbox += ["--unshare-uts", "--hostname", name.partition(".")[0], "--chdir", config["WorkingDir"]]
        self.sandbox += ["--proc", "/proc", "--dev", "/dev", "--tmpfs", "/run", "--ro-bind", HOSTS, "/etc/hosts"]
        for target, (source, is_read_only) in mounts.items():
            self.sandbox += ["--ro-bind" if is_read_only else "--bind", source, target]
        data = env.get("MUSTER_NODE__DATA_DIR", config["WorkingDir"])
        self.sandbox += ["--bind", PLUGIN_CACHE, f"{data}/plugin-cache", "--remount-ro", "/run", "--clearenv"]
        variables = dict(item.split("=", 1) for item in config["Env"])
        for key, value in {**variables, "HOME": config["WorkingDir"], "MUSTER_HEALTH__TARGETS": "loopback", **env}.items():
            self.sandbox += ["--setenv", key, value]
        self.health_command = config["Healthcheck"]["Test"][1:]
        self.log_file = new_directory("log") / name
        reader, writer = os.pipe()
        with self.log_file.open("w") as log, stdin.open() as stream:
            command = [*self.sandbox, "--as-pid-1", "--info-fd", str(writer), *config["Entrypoint"], *(args or config["Cmd"])]
            self.process = subprocess.Popen(command, env=ENVIRONMENT, stdin=stream, stdout=log, stderr=log, pass_fds=[writer])
        os.close(writer)
        with os.fdopen(reader) as info:
            self.pid: int = json.load(info)["child-pid"]

    def attach(self, name: str) -> str:
        set_up_network()
        number = next(NUMBERS)
        namespace, self.address = f"c{number}", f"192.0.2.{number}"
        self.url = f"http://{self.address}:8848/nacos"
        run("ip", "netns", "add", namespace)
        run("ip", "link", "add", "name", namespace, "master", "br0", "up", "type", "veth", "peer", "eth0", "netns", namespace)
        commands = ["link set lo up", f"address add {self.address}/24 dev eth0", "link set eth0 up"]
        run("ip", "-netns", namespace, "-batch", "-", stdin="\n".join([*commands, "route add default via 192.0.2.1"]))
        ADDRESSES[name] = self.address
        HOSTS.write_text("127.0.0.1 localhost\n" + "".join(f"{address} {host}\n" for host, address in ADDRESSES.items()))
        return namespace

    def log(self) -> str:
        return self.log_file.read_text()

    def run(self, *command: str, stdin: str = "") -> str:
        """Like `docker exec`, for a command that must succeed."""
        return run(*self.sandbox, *command, stdin=stdin)

    def attempt(self, *command: str) -> subprocess.CompletedProcess[str]:
        return attempt(*self.sandbox, *command)

    def wait_for(self, *command: str) -> None:
        """Waits until the command succeeds."""

        def succeeds() -> bool:
            assert self.process.poll() is None, f"the node exited:\n{self.log()}"
            return self.attempt(*command).returncode == 0

        eventually(succeeds, lambda: f"{self.attempt(*command)}\n{self.log()}")

    def wait_healthy(self) -> None:
        self.wait_for(*self.health_command)

    def raft(self) -> Any:
        return json.loads(self.run("muster", "raft", "status", "-o", "json"))

    def stop(self) -> None:
        """Sends SIGTERM, and expects a clean exit."""
        if self.process.poll() is None:
            os.kill(self.pid, signal.SIGTERM)
        assert self.process.wait(TIMEOUT) == 0, self.log()


def find_leader(members: Sequence[Container]) -> Container:
    leaders: list[Container] = []

    def is_elected() -> bool:
        leaders[:] = [member for member in members if member.raft()["role"] == "leader"]
        return len(leaders) == 1

    eventually(is_elected, lambda: "\n".join(member.log() for member in members))
    return leaders[0]
