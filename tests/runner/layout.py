"""Checks the two rules for the layout of production Rust that rustfmt and clippy do not enforce."""

import re
from collections.abc import Iterator

from .commands import ROOT, CheckError, source_files

# `max_width` in rustfmt.toml. rustfmt leaves comments, strings and macro calls as they are.
MAX_WIDTH = 110
TEST_OR_GENERATED_FILE = re.compile(r"(^|/)tests/|tests\.rs$|/cases\.rs$|^sdk/src/bindings/")
TEST_MODULE = re.compile(r"^#\[cfg\(test\)\]\n(?:pub\S* )?mod \w+ \{", re.MULTILINE)
# Only plain names: a pattern such as `(Some(a), Some(b))` is one condition.
TUPLE_LET = re.compile(r"^ *let \([a-z0-9_,\s]+\)(?:: [^=]+)? =\s+\(", re.MULTILINE)


def is_tuple_literal(code: str, start: int) -> bool:
    """Returns whether the parenthesis before `start` encloses the rest of its statement, unlike in `(0..n).unzip()`."""
    depth = 1
    for position in range(start, len(code)):
        depth += {"(": 1, ")": -1}.get(code[position], 0)
        if depth == 0:
            return code.startswith(";", position + 1)
    return False


def faults_in(code: str) -> Iterator[tuple[int, str]]:
    """Yields the line number and the fix of each fault."""
    for number, line in enumerate(code.splitlines(), 1):
        if len(line) > MAX_WIDTH:
            yield number, f"wrap the line at {MAX_WIDTH} columns"
    for found in TUPLE_LET.finditer(code):
        if is_tuple_literal(code, found.end()):
            yield code.count("\n", 0, found.start()) + 1, "write one `let` for each binding"


def rust_layout() -> None:
    faults: list[str] = []
    for name in source_files():
        if name.endswith(".rs") and not TEST_OR_GENERATED_FILE.search(name):
            code = TEST_MODULE.split((ROOT / name).read_text())[0]
            faults += [f"{name}:{number}: {fix}" for number, fix in faults_in(code)]
    if faults:
        raise CheckError("\n".join(faults))
