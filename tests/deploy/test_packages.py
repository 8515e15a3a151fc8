"""The build command, the tarball, the Debian package and the systemd unit."""

import functools
import os
import socket
import subprocess
import sys
import unittest

from support import (
    DEPLOY,
    ENVIRONMENT,
    PACKAGES,
    PLUGIN_CACHE,
    TIMEOUT,
    artefact,
    http,
    new_directory,
    refusal,
    run,
    set_up_network,
)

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
MAINPID=$! sh -c "$(sed -n 's/[$][$]/$/; s/^ExecReload=//p' /usr/lib/systemd/system/muster.service)"
echo 'a long admin password' | /usr/bin/muster access bootstrap
/usr/bin/muster access user list
if setpriv --reuid nobody /usr/bin/muster access user list; then exit 1; fi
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
        message = refusal(sys.executable, DEPLOY / "build", env={"PATH": str(new_directory("empty"))})
        for fix in ("rustup", "musl-tools", "dpkg"):
            self.assertIn(fix, message)

    def test_another_program_is_not_packaged(self):
        message = refusal(DEPLOY / "build", "--binary", "/bin/true", "--out", new_directory("out"))
        self.assertIn("not a Muster binary", message)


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
        self.assertIn("serve", run("zcat", prefix / "share/man/man1/muster.1.gz"))
        run("bash", "-c", '. "$0" && complete -p muster', prefix / "share/bash-completion/completions/muster")

    def test_the_tarball_runs_a_node(self):
        prefix = new_directory("tarball")
        run("tar", "-xzf", artefact(".tar.gz"), "-C", prefix, "--strip-components=1")
        self.assert_runs_a_node(prefix, prefix / "share/doc/muster/muster.toml")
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
