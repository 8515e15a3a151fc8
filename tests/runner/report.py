"""Reports the result and the times of each test program and step."""

import time

from .commands import TARGET
from .timing import Times

LOGS = TARGET / "test-logs"


def report(label: str, times: Times, has_failed: bool = False, summary: str = "", details: str = "") -> None:
    """Prints one line below `details`, and appends a row to times.tsv."""
    result = "FAILED" if has_failed else "ok"
    print(f"{details}{result:6} {label}{summary and ': '}{summary} ({times})\n", end="", flush=True)
    LOGS.mkdir(parents=True, exist_ok=True)
    with (LOGS / "times.tsv").open("a") as file:
        if file.tell() == 0:
            file.write("ended\tprogram\tresult\twall seconds\tCPU seconds\n")
        file.write(f"{time.strftime('%F %T')}\t{label}\t{result}\t{times.wall:.1f}\t{times.cpu:.1f}\n")
