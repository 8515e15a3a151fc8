"""Records the commit on which each suite has passed, so that `tests/run release` can continue."""

import os
from pathlib import Path

from .commands import ROOT, TARGET, CheckError, output

# With one of these, a suite tests something other than the commit.
OVERRIDES = ("MUSTER_BIN", "SEEDS", "PROPTEST_CASES")


class Passes:
    """A directory with one file for each suite whose last run has passed. The file holds the commit."""

    def __init__(self, checkout: Path = ROOT, directory: Path = TARGET / "test-passes") -> None:
        self._checkout = checkout
        self._directory = directory
        self._tested = self._current_commit()

    def obstacle(self) -> str | None:
        """Returns why a run would say nothing about a commit."""
        if overrides := [name for name in OVERRIDES if name in os.environ]:
            return f"unset {' and '.join(overrides)}"
        if not (self._checkout / ".git").exists():
            return "run it in a Git clone"
        if changes := self._git("status", "--porcelain"):
            return f"commit or remove these changes:\n{changes}"
        return None

    def record(self, suite: str, has_passed: bool) -> None:
        """Records a pass unless the checkout differs from the commit that was built. A failure ends an earlier pass."""
        if not has_passed:
            (self._directory / suite).unlink(missing_ok=True)
        elif self._tested and self._tested == self._current_commit():
            self._directory.mkdir(parents=True, exist_ok=True)
            (self._directory / suite).write_text(self._tested)

    def since(self, revision: str) -> dict[str, str]:
        """Returns the suites that have passed on `revision`, on HEAD or between them, with their commits."""
        try:
            first = self._git("rev-parse", "--verify", "--quiet", "--end-of-options", f"{revision}^{{commit}}")
            self._git("merge-base", "--is-ancestor", first, "HEAD")
        except CheckError as error:
            raise CheckError(f"--since {revision}: name HEAD or one of its ancestors") from error
        commits = {first, *self._git("rev-list", "--ancestry-path", f"{first}..HEAD").split()}
        recorded = {path.name: path.read_text() for path in self._directory.glob("*")}
        return {suite: commit for suite, commit in recorded.items() if commit in commits}

    def short_name(self, revision: str) -> str:
        return self._git("rev-parse", "--short=8", f"{revision}^{{commit}}")

    def _current_commit(self) -> str | None:
        return None if self.obstacle() else self._git("rev-parse", "HEAD")

    def _git(self, *arguments: str) -> str:
        return output("git", *arguments, cwd=self._checkout).rstrip()
