"""Checks of the manual, and of what refers to it. Each check raises `CheckError` when it finds a problem."""

import difflib
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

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
    """Builds the book, and checks its links and the alerts' links into it, with their anchors."""
    run("host/docs/book/build", "--out", BOOK)
    run("lychee", "--offline", "--include-fragments", "--no-progress", "**/*.html", cwd=BOOK)
    report(runbook_problems((ROOT / ALERTS).read_text()))


def runbook_problems(rules: str) -> Iterator[str]:
    for rule in rules.split("- alert: ")[1:]:
        alert = rule.split()[0]
        runbook = re.search(r"^ +runbook: (\S+)$", rule, re.MULTILINE)
        if not runbook:
            yield f"{ALERTS}: {alert} needs the annotation `runbook`"
            continue
        page, _, anchor = runbook[1].partition("#")
        if not (BOOK / page).is_file():
            yield f"{ALERTS}: {alert} names {page}, which is not a page of the book"
        elif anchor and f' id="{anchor}"' not in (BOOK / page).read_text():
            yield f"{ALERTS}: {alert} names #{anchor}, which is not a section of {page}"


def cited_titles(source: str) -> list[str]:
    """Returns each title that Rust source cites as `"Title" in the manual`, in literals and comments."""
    joined_literals = re.sub(r"\\\n\s*", "", source)
    joined_comments = re.sub(r"\n *//[/!]? *", " ", joined_literals)
    return re.findall(r'"([^"\n]+)" in the manual', joined_comments.replace('\\"', '"'))


def cited_headings() -> None:
    """Checks that messages and help texts cite headings that exist."""
    prose = "\n".join(CODE_BLOCK.sub("", page.read_text()) for page in english_pages())
    headings = set(re.findall(r"^#+ (.+)", prose, re.MULTILINE))
    sources = (name for name in source_files() if name.endswith(".rs"))
    cited = [(name, title) for name in sources for title in cited_titles((ROOT / name).read_text())]
    if not cited:
        raise CheckError("no message cites the manual; adapt `cited_titles` to the new wording")
    report(f'{name}: the manual has no heading "{title}"' for name, title in cited if title not in headings)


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
