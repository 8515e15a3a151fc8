"""Measures the wall and CPU time of test programs and steps."""

import os
import signal
import subprocess
import threading
import time
from dataclasses import dataclass
from typing import Any


class _ThreadUsage(threading.local):
    """CPU time of the processes that a thread has waited for. The system's own total would mix the runner's threads."""

    cpu_seconds = 0.0


_USAGE = _ThreadUsage()


@dataclass(frozen=True)
class Times:
    """Wall and CPU time in seconds. CPU time includes the descendants of a process, except those that outlived their parent."""

    wall: float
    cpu: float

    def __str__(self) -> str:
        return f"{self.wall:.0f} s, {self.cpu:.0f} s CPU"


class Stopwatch:
    """Measures the processes that the current thread runs from now on."""

    def __init__(self) -> None:
        self._began = time.monotonic()
        self._cpu_before = _USAGE.cpu_seconds

    def read(self) -> Times:
        return Times(time.monotonic() - self._began, _USAGE.cpu_seconds - self._cpu_before)


def wait(process: subprocess.Popen[Any], timeout_seconds: float | None = None) -> int:
    """Returns the exit status of `process`, and adds its CPU time to this thread's stopwatches. Kills it at the timeout."""
    watchdog = threading.Timer(timeout_seconds or 0, os.kill, (process.pid, signal.SIGKILL))
    if timeout_seconds is not None:
        watchdog.start()
    _, status, usage = os.wait4(process.pid, 0)
    watchdog.cancel()
    _USAGE.cpu_seconds += usage.ru_utime + usage.ru_stime
    process.returncode = os.waitstatus_to_exitcode(status)
    return process.returncode


def clock_time(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"
