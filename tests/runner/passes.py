"""Records a hash of the files with which each suite has passed, so that `tests/run release` can continue."""

import hashlib
import os
from pathlib import Path

from .commands import ROOT, TARGET, output
from .suites import Suite

# With one of these, a suite runs another binary or other cases.
OVERRIDES = ("MUSTER_BIN", "SEEDS", "PROPTEST_CASES", "ROWS", "ROLLOUTS", "MUSTER_CHAOS_SECONDS")


class Passes:
    """A directory with one file for each suite whose last run has passed. The file holds the hash."""

    def __init__(self, checkout: Path = ROOT, directory: Path = TARGET / "test-passes") -> None:
        self._checkout = checkout
        self._directory = directory
        self._tested = self._tree()

    def obstacle(self) -> str | None:
        """Returns why a run would say nothing about the committed files."""
        if overrides := [name for name in OVERRIDES if name in os.environ]:
            return f"unset {' and '.join(overrides)}"
        if not (self._checkout / ".git").exists():
            return "run it in a Git clone"
        if changes := self._git("status", "--porcelain"):
            return f"commit or remove these changes:\n{changes}"
        return None

    def record(self, suite: Suite, has_passed: bool) -> None:
        """Records a pass unless the suite's files differ from those that were built. A failure ends an earlier pass."""
        path = self._directory / suite.name
        if not has_passed:
            path.unlink(missing_ok=True)
        elif (tested := input_hash(suite, self._tested)) and tested == input_hash(suite, self._tree()):
            self._directory.mkdir(parents=True, exist_ok=True)
            path.write_text(tested)

    def has_passed(self, suite: Suite) -> bool:
        """Returns whether the suite has passed with the files that the checkout has now."""
        path = self._directory / suite.name
        return path.exists() and path.read_text() == input_hash(suite, self._tree())

    def _tree(self) -> dict[str, str] | None:
        """Returns the mode and the blob id of each committed file, or `None` if there is an obstacle."""
        if self.obstacle():
            return None
        entries = (entry.partition("\t") for entry in self._git("ls-tree", "-r", "-z", "HEAD").split("\0") if entry)
        return {name: blob for blob, _, name in entries}

    def _git(self, *arguments: str) -> str:
        # Otherwise `git status` locks the index, and a commit at that moment fails.
        return output("git", "--no-optional-locks", *arguments, cwd=self._checkout).rstrip()


def input_hash(suite: Suite, tree: dict[str, str] | None) -> str | None:
    """Hashes the contents that `suite` depends on, and the names of all files, because some tests list directories."""
    if tree is None:
        return None
    entries = (f"{name}\0{blob if suite.depends_on(name) else ''}\0" for name, blob in tree.items())
    return hashlib.sha256("".join(entries).encode()).hexdigest()
