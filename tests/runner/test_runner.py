"""Tests of the runner itself, and of what it may install."""

import fnmatch
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from . import main, programs, report, schedule, suites, timing
from .commands import ROOT, CheckError, run, source_files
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
        self.commit("main.rs", "a.md", "other.md", "sdk/README.md")
        self.addCleanup(mock.patch.stopall)
        mock.patch.object(schedule, "prepare", return_value=[]).start()
        mock.patch.object(report, "LOGS", self.directory).start()
        mock.patch.object(schedule, "available_cores", return_value=2).start()
        mock.patch("runner.passes.OVERRIDES", ()).start()

    def git(self, *arguments):
        isolated = {"GIT_CONFIG_GLOBAL": os.devnull}
        run("git", "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments, cwd=self.checkout, env=isolated)

    def commit(self, *edited):
        for name in edited:
            path = self.checkout / name
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("a") as file:
                file.write("edit\n")
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message=change")

    def passes(self):
        return Passes(self.checkout, self.directory / "passes")

    def release(self, failing="", during=lambda: None):
        """Returns the exit code, and the names of the suites that ran."""
        ran = []

        def suite(name):
            def step():
                ran.append(name)
                during()
                if name in failing:
                    raise CheckError("broken")

            return Suite(name, "", cores=2, markdown=(f"{name}.md",), steps=(step,))

        return main.run_release([suite("a"), suite("b")], self.passes()), "".join(sorted(ran))

    def test_a_run_continues_on_the_same_commit(self):
        self.assertEqual(self.release(failing="b"), (1, "ab"))
        self.assertEqual(self.release(), (0, "b"))
        self.assertEqual(self.release(), (0, ""))

    def test_an_interrupted_run_keeps_the_passes_of_finished_suites(self):
        interrupt_second_suite = mock.Mock(side_effect=[None, KeyboardInterrupt])
        self.assertRaises(KeyboardInterrupt, self.release, during=interrupt_second_suite)
        self.assertEqual(self.release(), (0, "b"))

    def test_an_edit_repeats_the_suites_that_depend_on_the_file(self):
        self.release()
        for name, repeated in (("other.md", ""), ("a.md", "a"), ("sdk/README.md", "ab"), ("main.rs", "ab"), ("new.md", "ab")):
            with self.subTest(name):
                self.commit(name)
                self.assertEqual(self.release(), (0, repeated))

    def test_a_pass_outlasts_rewritten_history_but_not_a_changed_mode(self):
        self.release()
        self.git("commit", "--quiet", "--amend", "--message=reworded")
        self.assertEqual(self.release(), (0, ""))
        (self.checkout / "main.rs").chmod(0o755)
        self.commit()
        self.assertEqual(self.release(), (0, "ab"))

    def test_a_failure_ends_an_earlier_pass(self):
        self.release()
        self.passes().record(Suite("a", "", cores=1), has_passed=False)
        self.assertEqual(self.release(), (0, "a"))

    def test_a_commit_during_the_run_fails_only_the_suites_that_depend_on_it(self):
        self.assertEqual(self.release(during=lambda: self.commit("a.md")), (1, "ab"))
        self.assertEqual(self.release(), (0, "a"))

    def test_a_changed_checkout_passes_nothing(self):
        self.assertEqual(self.release(during=(self.checkout / "edit").touch), (1, "ab"))
        self.assertRaisesRegex(CheckError, "commit or remove", self.release)

    def test_crate_tests_that_do_not_compile_fail_their_suite(self):
        mock.patch.object(programs, "build_tests", side_effect=CheckError("broken")).start()
        self.assertEqual(main.run_release([Suite("unit", "", cores=1, runs_crate_tests=True)], self.passes()), 1)


class ProgramDependencyTest(unittest.TestCase):
    def test_an_edit_of_a_test_ends_only_the_passes_of_the_suites_that_use_it(self):
        def affected(path):
            return {suite.name for suite in suites.RELEASE if suite.depends_on(f"tests/tests/{path}")}

        readers = {"lint", "checks", "docs", "deploy", "upgrade"}
        self.assertEqual(affected("java_parsers/binder.rs"), readers | {"spring"})
        self.assertEqual(affected("dubbo.rs"), readers | {"dubbo"})
        self.assertEqual(affected("conformance/filters.rs"), readers | {"node", "realtime"})
        self.assertEqual(affected("pages/mod.rs"), {suite.name for suite in suites.RELEASE})

    def test_programs_share_only_the_listed_modules(self):
        included = {
            Path(os.path.normpath(Path(source).parent / module)).parts[2]
            for source in source_files()
            if source.startswith(suites.PROGRAMS_DIRECTORY) and source.endswith(".rs")
            for module in re.findall(r'#\[path = "(\.\./\w[^"]*)"', (ROOT / source).read_text())
        }
        self.assertLessEqual(included, set(suites.SHARED_TEST_MODULES))


class MarkdownTest(unittest.TestCase):
    def test_suites_depend_on_the_markdown_that_is_compiled_into_their_programs(self):
        def readers(source):
            if source.startswith("tests/tests/"):
                program = Path(source).parts[2].removesuffix(".rs")
                return [suite for suite in suites.ALL if suites.needs_program(suite, program)]
            is_crate_test = re.search(r"/tests(/|\.rs$)", source)
            return [suite for suite in suites.ALL if suite.runs_crate_tests or not is_crate_test]

        included = [
            (source, os.path.normpath(Path(source).parent / page))
            for source in source_files()
            if source.endswith(".rs")
            for page in re.findall(r'include_(?:str|bytes)!\(\s*"([^"]+\.md)"', (ROOT / source).read_text())
        ]
        self.assertTrue(included)
        missing = [(suite.name, page) for source, page in included for suite in readers(source) if not suite.depends_on(page)]
        self.assertEqual(missing, [], "add these to `markdown` or EMBEDDED_MARKDOWN in suites.py")

    def test_every_pattern_names_a_file(self):
        patterns = {*suites.EMBEDDED_MARKDOWN, *(pattern for suite in suites.ALL for pattern in suite.markdown)}
        pages = [name for name in source_files() if name.endswith(".md")]
        self.assertEqual([pattern for pattern in patterns if not fnmatch.filter(pages, pattern)], [])


class InstallTest(TemporaryDirectoryTest):
    def test_the_default_tier_installs_only_python_sdks(self):
        self.assertEqual({tool for suite in suites.DEFAULT for tool in suite.tools}, {"python-http", "python-3"})

    def test_ci_runs_the_accident_drill_with_its_default_seeds(self):
        drills = [suite for suite in suites.EXTENDED if "production::accidents::*" in suite.tests]
        self.assertEqual([dict(suite.environment).get("SEEDS") for suite in drills], [None])

    def test_release_has_every_suite_or_its_complete_form(self):
        names = {name for suite in suites.RELEASE for name in (suite.name, suite.covers) if name}
        self.assertEqual(names, {suite.name for suite in suites.DEFAULT + suites.EXTENDED + suites.OTHERS})

    def test_the_failovers_block_a_release_and_other_servers_do_not(self):
        sections = ("mariadb_failover", "group_replication_primary", "postgresql_failover", "redis_failover")
        gated = {"failover::redis", *(f"states::{name}" for name in sections)}
        reported = {"states::kafka", "states::nginx"}
        servers = programs.Program("servers", Path(), Path(), tuple(gated | reported))
        primary = programs.Program("primary", Path(), Path(), ("postgres::former_primary_gets_no_row",))

        def selected(tier, program):
            return sorted(test for suite in tier for load in suites.Load for test in suites.select(suite, program, load))

        self.assertEqual(selected(suites.RELEASE, servers), sorted(gated))
        self.assertEqual(selected(suites.RELEASE, primary), list(primary.tests))
        self.assertEqual(selected(suites.WEEKLY, servers), sorted(reported))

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
