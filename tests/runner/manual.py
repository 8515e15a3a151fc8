"""Checks of the manual, and of what refers to it. Each check raises `CheckError` when it finds a problem."""

import difflib
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from urllib.parse import urldefrag

from .commands import ROOT, TARGET, CheckError, run, source_files

BOOK = TARGET / "manual"
ALERTS = "examples/prometheus/alerts.yml"
TRANSLATIONS = ROOT / "host/docs/zh-CN"
# Also in lists and quotes.
CODE_BLOCK = re.compile(r"^[ >]*(`{3,}|~{3,}).*?^[ >]*\1$", re.MULTILINE | re.DOTALL)


def report(problems: Iterable[str]) -> None:
    if text := "\n".join(problems):
        raise CheckError(text)


def english_pages() -> list[Path]:
    pages = [*ROOT.glob("host/docs/**/*.md"), *ROOT.glob("sdk/docs/**/*.md")]
    return [page for page in pages if "zh-CN" not in str(page.relative_to(ROOT))]


def book() -> None:
    """Builds the book, and checks its links and the addresses that alerts name."""
    run("host/docs/book/build", "--out", BOOK)
    run("lychee", "--offline", "--include-fragments", "--no-progress", "**/*.html", cwd=BOOK)
    report(runbook_problems((ROOT / ALERTS).read_text()))


def is_heading(address: str) -> bool:
    """Returns whether `address` is a page of the book with a title, or a section of one."""
    page, anchor = urldefrag(address)
    heading = rf'<h\d id="{re.escape(anchor)}"' if anchor else '<h1 id="'
    return (BOOK / page).is_file() and re.search(heading, (BOOK / page).read_text()) is not None


def runbook_problems(rules: str) -> Iterator[str]:
    for rule in rules.split("- alert: ")[1:]:
        alert = rule.split()[0]
        runbook = re.search(r"^ +runbook: (\S+)$", rule, re.MULTILINE)
        if not runbook:
            yield f"{ALERTS}: {alert} needs the annotation `runbook`"
        elif not is_heading(runbook[1]):
            yield f"{ALERTS}: {alert} names {runbook[1]}, which is not a page or section of the book"


def citations(source: str) -> list[str]:
    """Returns each `"Title"` or `"Section" in "Page"` that precedes `in the manual` in Rust literals and comments."""
    joined_literals = re.sub(r"\\\n\s*", "", source)
    joined_comments = re.sub(r"\n *//[/!]? *", " ", joined_literals)
    return re.findall(r'((?:"[^"\n]+" in )?"[^"\n]+") in the manual', joined_comments.replace('\\"', '"'))


def cited_headings() -> None:
    """Checks that messages and help texts cite headings that exist."""
    valid = set()
    for page in english_pages():
        headings = re.findall(r"^#+ (.+)", CODE_BLOCK.sub("", page.read_text()), re.MULTILINE)
        valid |= {f'"{heading}"' for heading in headings}
        valid |= {f'"{section}" in "{headings[0]}"' for section in headings[1:]}
    sources = (name for name in source_files() if name.endswith(".rs"))
    cited = [(name, citation) for name in sources for citation in citations((ROOT / name).read_text())]
    if not cited:
        raise CheckError("no message cites the manual; adapt `citations` to the new wording")
    report(f"{name}: the manual has no heading {citation}" for name, citation in cited if citation not in valid)


def code_lines(page: Path) -> list[str]:
    return [line for block in CODE_BLOCK.finditer(page.read_text()) for line in block[0].splitlines()]


def translation_problems(chinese: Path) -> Iterator[str]:
    originals = [page for page in english_pages() if page.name == chinese.name]
    if len(originals) != 1:
        yield f"{chinese} needs one English page of the same name, but there are {len(originals)}"
        return
    (english,) = originals
    if difference := list(difflib.unified_diff(code_lines(english), code_lines(chinese), "English", "Chinese", lineterm="")):
        yield f"the code blocks of {chinese} differ from those of {english}:"
        yield from difference


def translations() -> None:
    """Checks that each Chinese page has the code blocks of its English page, because only those are run."""
    pages = sorted(TRANSLATIONS.glob("*.md"))
    if not pages:
        raise CheckError(f"{TRANSLATIONS} has no pages")
    report(problem for page in pages for problem in translation_problems(page))
