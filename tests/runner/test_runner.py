"""Tests of the runner itself, and of what it may install."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from . import main, programs, report, schedule, suites, timing
from .commands import ROOT, CheckError, run
from .machine import MAX_SUITES, Machine
from .passes import Passes
from .suites import Suite


class TemporaryDirectoryTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)


def granted(reservations):
    return [reservation.granted.is_set() for reservation in reservations]


class MachineTest(unittest.TestCase):
    def test_waiting_suites_overlap_but_none_shares_the_cores_of_an_election(self):
        machine = Machine(2)
        first, election, second, third = reservations = [machine.request(cores) for cores in (0.9, 2, 1.1, 0.5)]
        self.assertEqual(granted(reservations), [True, False, True, False])
        for reservation in (first, second, third):
            self.assertFalse(election.granted.is_set())
            machine.release(reservation)
        self.assertEqual(granted([election, machine.request(0.1)]), [True, False])

    def test_concurrency_follows_the_cores_up_to_the_port_blocks(self):
        for cores, running in ((1, 1), (2, 1), (6, 3), (64, MAX_SUITES)):
            machine = Machine(cores)
            self.assertEqual(sum(granted([machine.request(2) for _ in range(9)])), running)

    def test_suites_that_both_need_more_cores_take_turns(self):
        machine = Machine(2)
        reservations = [machine.request(1), machine.request(1)]
        for reservation in reservations:
            machine.enlarge(reservation, 2)
        self.assertEqual(granted(reservations), [True, False])
        machine.release(reservations[0])
        self.assertTrue(reservations[1].granted.is_set())


class TimingTest(unittest.TestCase):
    def test_cpu_time_includes_descendants(self):
        stopwatch = timing.Stopwatch()
        run("sh", "-c", '"$0" -c "$1"; true', sys.executable, "import time\nwhile time.process_time() < 0.2: pass")
        self.assertGreater(stopwatch.read().cpu, 0.15)

    def test_a_hanging_program_is_killed(self):
        self.assertEqual(timing.wait(subprocess.Popen(["sleep", "600"]), timeout_seconds=0.01), -9)


class ReleaseTest(TemporaryDirectoryTest):
    def setUp(self):
        super().setUp()
        self.checkout = self.directory / "checkout"
        self.checkout.mkdir()
        self.git("init", "--quiet")
        self.commit()
        self.addCleanup(mock.patch.stopall)
        mock.patch.object(schedule, "prepare", return_value=[]).start()
        mock.patch.object(report, "LOGS", self.directory).start()
        mock.patch("runner.passes.OVERRIDES", ()).start()

    def git(self, *arguments):
        isolated = {"GIT_CONFIG_GLOBAL": os.devnull}
        run("git", "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments, cwd=self.checkout, env=isolated)

    def commit(self):
        self.git("commit", "--quiet", "--allow-empty", "--message=change")

    def passes(self):
        return Passes(self.checkout, self.directory / "passes")

    def release(self, failing="", since="HEAD", during=lambda: None):
        """Returns the exit code, and the names of the suites that ran."""
        ran = []

        def suite(name):
            def step():
                ran.append(name)
                during()
                if name in failing:
                    raise CheckError("broken")

            return Suite(name, "", cores=1, steps=(step,))

        return main.run_release([suite("a"), suite("b")], self.passes(), since), "".join(sorted(ran))

    def test_a_run_continues_on_the_same_commit(self):
        self.assertEqual(self.release(failing="b"), (1, "ab"))
        self.assertEqual(self.release(), (0, "b"))
        self.assertEqual(self.release(), (0, ""))

    def test_passes_of_earlier_commits_count_only_on_request(self):
        self.release(failing="b")
        self.commit()
        self.assertEqual(self.release(since="HEAD~"), (0, "b"))
        self.assertEqual(self.release(), (0, "a"))

    def test_a_failure_ends_an_earlier_pass(self):
        self.release()
        self.commit()
        self.release(failing="a")
        self.assertEqual(self.release(since="HEAD~"), (0, "a"))

    def test_a_changed_checkout_passes_nothing(self):
        self.assertEqual(self.release(during=(self.checkout / "edit").touch), (1, "ab"))
        self.assertRaisesRegex(CheckError, "commit or remove", self.release)

    def test_crate_tests_that_do_not_compile_fail_their_suite(self):
        mock.patch.object(programs, "build_tests", side_effect=CheckError("broken")).start()
        self.assertEqual(main.run_release([Suite("unit", "", cores=1, runs_crate_tests=True)], self.passes(), "HEAD"), 1)


class InstallTest(TemporaryDirectoryTest):
    def test_the_default_tier_installs_only_python_sdks(self):
        self.assertEqual({tool for suite in suites.DEFAULT for tool in suite.tools}, {"python-http", "python-3"})

    def test_ci_runs_the_accident_drill_with_its_default_seeds(self):
        drills = [suite for suite in suites.EXTENDED if "production::accidents::*" in suite.tests]
        self.assertEqual([dict(suite.environment).get("SEEDS") for suite in drills], [None])

    def test_release_has_every_suite_or_its_complete_form(self):
        names = {name for suite in suites.RELEASE for name in (suite.name, suite.covers) if name}
        self.assertEqual(names, {suite.name for suite in suites.DEFAULT + suites.EXTENDED + suites.OTHERS})

    def test_a_package_is_announced_first_and_may_remove_no_other(self):
        for name in ("bash", "dirname", "env", "mkdir", "tail"):
            (self.directory / name).symlink_to(shutil.which(name))
        stand_ins = {"id": "echo 1000", "sudo": 'exec "$@"', "apt-get": 'echo "apt-get $*"; [ "$1" = update ]'}
        for name, script in stand_ins.items():
            (self.directory / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.directory / name).chmod(0o755)
        environment = {"PATH": str(self.directory), "CARGO_TARGET_DIR": str(self.directory)}
        done = subprocess.run([ROOT / "tests/install", "base"], env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"^installing with sudo apt-get: build-essential\n.*\napt-get install .*--no-remove")
