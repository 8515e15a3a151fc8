"""The build command, the tarball, the Debian package and the systemd unit."""

import functools
import json
import os
import platform
import socket
import struct
import subprocess
import sys
import unittest

from support import (
    DEPLOY,
    ENVIRONMENT,
    PACKAGES,
    PLUGIN_CACHE,
    SCRATCH,
    TIMEOUT,
    artefact,
    http,
    new_directory,
    refusal,
    run,
    set_up_network,
    version,
)

# The architecture that is not this machine's: its name in Debian, in QEMU and in an ELF header.
FOREIGN = {"x86_64": ("arm64", "aarch64", 183), "aarch64": ("amd64", "x86_64", 62)}
PT_LOAD, PT_INTERP = 1, 3
# The build asks cargo for the licences of the crates.
RUST_VARIABLES = [f"{name}={os.environ[name]}" for name in ("HOME", "CARGO_HOME", "RUSTUP_HOME") if name in os.environ]

# Installs the package into a copy-on-write view of this machine, in a mount namespace.
IN_OVERLAY = """
mount -t tmpfs tmpfs "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount --rbind /dev "$1/root/dev"
mount -t proc proc "$1/root/proc"
mount -t tmpfs tmpfs "$1/root/run"
cp "$2" "$1/root/run/muster.deb"
mkdir -m 700 "$1/root/run/plugin-cache"
# Other tests may replace files in the cache meanwhile; what is missing is compiled.
cp "$3"/*.cwasm "$1/root/run/plugin-cache" || true
exec env -u TMPDIR chroot "$1/root" sh -eux
"""
LIFE_CYCLE = """
dpkg --no-triggers --install /run/muster.deb
test "$(stat -c '%U %G %a' /etc/muster /var/lib/muster | xargs)" = 'root muster 750 muster muster 700'
chown -R muster /run/plugin-cache
start=$(sed -n 's/^ExecStart=//p' /usr/lib/systemd/system/muster.service)
MUSTER_PLUGINS__CACHE_DIR=/run/plugin-cache setpriv --reuid muster --regid muster --clear-groups $start &
until /usr/bin/muster health; do kill -0 $!; sleep 0.2; done
rm -f /bin/kill /usr/bin/kill
MAINPID=$! sh -ec "$(sed -n 's/^ExecReload=//p' /usr/lib/systemd/system/muster.service)"
echo 'a long admin password' | /usr/bin/muster access bootstrap
/usr/bin/muster access user list
if setpriv --reuid nobody /usr/bin/muster access user list; then exit 1; fi
install -m 600 /dev/null /etc/muster/plugins/own.wasm
until /usr/bin/muster status | grep 'own.wasm: Permission denied'; do kill -0 $!; sleep 0.2; done
rm /etc/muster/plugins/own.wasm
kill $!
wait $!
echo '# edited' >> /etc/muster/muster.toml
dpkg --no-triggers --install /run/muster.deb
grep '# edited' /etc/muster/muster.toml
dpkg --no-triggers --purge muster
test ! -e /usr/bin/muster -a ! -e /etc/muster -a -s /var/lib/muster/muster.redb
"""


@functools.cache
def unpacked_deb():
    root = new_directory("deb")
    run("dpkg-deb", "--extract", artefact(".deb"), root)
    return root


class Build(unittest.TestCase):
    def test_checksums_cover_every_artefact(self):
        checked = run("env", "-C", PACKAGES, "sha256sum", "--check", "--strict", "SHA256SUMS")
        self.assertEqual(checked.splitlines(), [f"{artefact(suffix).name}: OK" for suffix in (".tar.gz", ".deb", ".oci.tar")])

    def test_missing_tools_are_named_before_compiling(self):
        both = ["--arch=amd64", "--arch=arm64"]
        message = refusal(sys.executable, DEPLOY / "build", *both, env={"PATH": str(new_directory("empty"))})
        for fix in ("rustup", "musl-tools", "dpkg", "qemu-user", "pip install cargo-zigbuild"):
            self.assertIn(fix, message)

    def test_another_program_is_not_packaged(self):
        for program, reason in (("/bin/true", "not a Muster binary"), (DEPLOY / "build", "not a Linux program")):
            self.assertIn(reason, refusal(DEPLOY / "build", "--binary", program, "--out", new_directory("out")))


class TwoArchitectures(unittest.TestCase):
    """The other binary is only ELF headers, and its emulator runs the native one. `tests/run platforms` has real ones."""

    def setUp(self):
        self.directory = new_directory("foreign")
        self.native = unpacked_deb() / "usr/bin/muster"
        self.name, self.machine, self.elf_machine = FOREIGN[platform.machine()]

    def build(self, *, segment=PT_LOAD, emulator='shift; exec "$NATIVE" "$@"'):
        """Returns the command that packages both binaries."""
        foreign, qemu = self.directory / "muster", self.directory / f"qemu-{self.machine}"
        header = struct.pack("<18sH12xQ14xHH6x", b"\x7fELF\x02\x01", self.elf_machine, 64, 56, 1)
        foreign.write_bytes(header + struct.pack("<I52x", segment))
        qemu.write_text(f"#!/bin/sh\n{emulator}\n")
        qemu.chmod(0o755)
        variables = [f"PATH={self.directory}:{ENVIRONMENT['PATH']}", f"NATIVE={self.native}", *RUST_VARIABLES]
        options = ["--binary", foreign, "--binary", self.native, "--no-compression", "--out", self.directory / "out"]
        return ["env", *variables, DEPLOY / "build", *options]

    def test_each_gets_its_packages_and_one_image_has_both(self):
        run(*self.build())
        out, prefix = self.directory / "out", f"muster-{version()}-linux"
        checked = run("env", "-C", out, "sha256sum", "--check", "--strict", "SHA256SUMS")
        self.assertEqual(checked.count(": OK"), 7, checked)
        for name in ("amd64", "arm64"):
            binary = self.directory / "muster" if name == self.name else self.native
            tarball, deb, image, root = (new_directory(name) for _ in range(4))
            run("tar", "-xzf", out / f"{prefix}-{name}.tar.gz", "-C", tarball, "--strip-components=1")
            (package,) = out.glob(f"*_{name}.deb")
            self.assertEqual(run("dpkg-deb", "--field", package, "Architecture"), f"{name}\n")
            run("dpkg-deb", "--extract", package, deb)

            skopeo = ["skopeo", "--insecure-policy", "--tmpdir", SCRATCH, "--override-arch", name]
            run(*skopeo, "copy", f"oci-archive:{out / prefix}.oci.tar", f"dir:{image}")
            details = json.loads(run(*skopeo, "inspect", f"dir:{image}"))
            self.assertEqual(details["Architecture"], name)
            own = json.loads(run(*skopeo, "inspect", f"oci-archive:{out / prefix}-{name}.oci.tar"))
            self.assertEqual(details["Digest"], own["Digest"])
            run("tar", "--no-same-owner", "-xf", image / details["Layers"][0].removeprefix("sha256:"), "-C", root)
            for installed in (tarball, deb / "usr", root / "usr"):
                run("cmp", binary, installed / "bin/muster")

    def test_binaries_that_do_not_fit_together_are_refused(self):
        self.assertIn("needs shared libraries", refusal(*self.build(segment=PT_INTERP)))
        self.assertIn("different versions", refusal(*self.build(emulator="echo muster 0.0.1")))
        self.assertIn("one --binary for each", refusal(*self.build(), "--binary", self.native))


class Packages(unittest.TestCase):
    def assert_runs_a_node(self, prefix, settings):
        """Starts the installed binary as systemd would, away from the checkout."""
        set_up_network()
        directory = new_directory("node")
        notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(notifications.close)
        notifications.bind(str(directory / "notify"))
        notifications.settimeout(TIMEOUT)
        env = {
            "NOTIFY_SOCKET": str(directory / "notify"),
            "MUSTER_NODE__DATA_DIR": str(directory / "data"),
            "MUSTER_PLUGINS__CACHE_DIR": str(PLUGIN_CACHE),
            "MUSTER_HEALTH__TARGETS": "loopback",
        }
        with (directory / "log").open("w") as log:
            command = [prefix / "bin/muster", "serve", "--config", settings]
            node = subprocess.Popen(command, cwd=directory, env=ENVIRONMENT | env, stdout=log, stderr=log)
        try:
            while b"READY=1" not in notifications.recv(4096).split(b"\n"):
                pass
            self.assertIn("<script", http("http://127.0.0.1:8848/nacos/")[1])
            self.assertIn("MYSQL", run(prefix / "bin/muster", "plugin", "list"))
        finally:
            node.terminate()
            self.assertEqual(node.wait(TIMEOUT), 0, (directory / "log").read_text())
        licences = (prefix / "share/doc/muster/third-party.txt").read_text()
        for name in ("wasmtime", "postgres-protocol", "preact"):
            self.assertIn(name, licences)
        manual = prefix / "share/doc/muster/manual"
        self.assertIn('href="operations/install.html"', (manual / "index.html").read_text())
        run("diff", "--recursive", DEPLOY / "chart", manual / "examples/deploy/chart")
        self.assertTrue(os.access(manual / "examples/production/provision", os.X_OK))
        self.assertIn("serve", run("zcat", prefix / "share/man/man1/muster.1.gz"))
        run("bash", "-c", '. "$0" && complete -p muster', prefix / "share/bash-completion/completions/muster")

    def test_the_tarball_runs_a_node(self):
        prefix = new_directory("tarball")
        run("tar", "-xzf", artefact(".tar.gz"), "-C", prefix, "--strip-components=1")
        settings = new_directory("etc")
        (settings / "plugins").mkdir()
        run("cp", prefix / "share/doc/muster/muster.toml", settings)
        self.assert_runs_a_node(prefix, settings / "muster.toml")
        self.assertIn("Apache License", (prefix / "share/doc/muster/LICENSE").read_text())
        self.assertIn("ExecStart=/usr/local/bin/muster ", (prefix / "lib/systemd/system/muster.service").read_text())

    def test_the_deb_runs_a_node(self):
        self.assert_runs_a_node(unpacked_deb() / "usr", unpacked_deb() / "etc/muster/muster.toml")

    @unittest.skipUnless(os.environ.get("IS_REAL_ROOT"), "dpkg needs root to create a user")
    def test_the_deb_installs_upgrades_and_purges_without_losing_data(self):
        set_up_network()
        namespaces = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
        arguments = [new_directory("overlay"), artefact(".deb"), PLUGIN_CACHE]
        output = run(*namespaces, "sh", "-euc", IN_OVERLAY, "sh", *arguments, stdin=LIFE_CYCLE)
        self.assertIn("data remains in /var/lib/muster", output)

    def test_lintian_reports_no_error_or_warning(self):
        # The tests' package is not compressed, and spell-checking the binary and rendering every man page take long.
        skipped = ["--suppress-tags=uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball"]
        skipped += ["--dont-check-part=binaries/spelling,documentation/manual"]
        run("lintian", "--fail-on=error,warning", "--allow-root", *skipped, artefact(".deb"))

    def test_systemd_accepts_the_unit_and_rates_it_as_hardened(self):
        root = unpacked_deb()
        text = (root / "usr/lib/systemd/system/muster.service").read_text().replace("/usr/bin/", f"{root}/usr/bin/")
        unit = new_directory("unit") / "muster.service"
        verify = ["systemd-analyze", "verify", "--recursive-errors=no", "--man=no", unit]
        rate = ["systemd-analyze", "security", "--offline=true", "--threshold=20", unit]
        unit.write_text(text)
        run(*verify)
        run(*rate)
        self.assertIn("\nType=notify\n", text)
        self.assertNotIn("\nMemoryDenyWriteExecute", text)

        # Both commands do detect a mistake.
        unit.write_text(text.replace("CapabilityBoundingSet", "CapabilityBindingSet"))
        self.assertIn("CapabilityBindingSet", refusal(*verify))
        self.assertIn("exposure level", refusal(*rate))
