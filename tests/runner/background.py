"""Runs work that has no deadline on the CPU time that waiting tests leave unused."""

import os
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait

from .programs import Totals


def lower_priority() -> None:
    # On Linux a priority belongs to one thread, and the processes that it starts inherit it.
    if sys.platform == "linux":
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), 19)


class Background:
    """Runs steps one after another, at the lowest priority."""

    def __init__(self) -> None:
        self._worker = ThreadPoolExecutor(max_workers=1, initializer=lower_priority)
        self._steps: list[tuple[str, Future[Totals]]] = []

    def submit(self, suite: str, step: Callable[[], Totals]) -> None:
        self._steps.append((suite, self._worker.submit(step)))

    def wait(self) -> None:
        wait([future for _, future in self._steps])

    def results(self) -> list[tuple[str, Totals]]:
        """Waits for all steps, and returns the suite and the result of each."""
        return [(suite, future.result()) for suite, future in self._steps]

    def cancel(self) -> None:
        self._worker.shutdown(cancel_futures=True)
