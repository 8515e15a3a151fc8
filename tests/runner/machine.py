"""Shares the machine's cores between the suites that run at the same time."""

import math
import os
import threading
from dataclasses import dataclass, field
from pathlib import Path

# The suites' thread counts and reservations are stated for a machine with this many cores.
BASE_CORES = 2
# Each end-to-end program needs one of the port blocks in tests/src/ports.rs.
MAX_SUITES = 4


def available_cores() -> int:
    """Returns the cores that this process may use. A container sees all of its host's, whatever its quota."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    limit = Path("/sys/fs/cgroup/cpu.max")
    quota, _, period = limit.read_text().partition(" ") if limit.exists() else ("max", "", "")
    return cores if quota == "max" else min(cores, math.ceil(int(quota) / int(period)))


@dataclass(eq=False)
class Reservation:
    """Cores that a suite holds, or waits for."""

    cores: float
    granted: threading.Event = field(default_factory=threading.Event)


class Machine:
    """Grants reservations in the order of their requests. One that fits may overtake one that does not."""

    def __init__(self, cores: int) -> None:
        self.cores = cores
        self._lock = threading.Lock()
        self._reservations: list[Reservation] = []

    @property
    def scale(self) -> int:
        """The factor for the threads of suites that scale."""
        return max(1, self.cores // BASE_CORES)

    def request(self, cores: float) -> Reservation:
        """Queues a reservation without waiting for it. One that exceeds the machine gets all cores."""
        reservation = Reservation(min(cores, self.cores))
        with self._lock:
            self._reservations.append(reservation)
            self._grant()
        return reservation

    def enlarge(self, reservation: Reservation, cores: float) -> None:
        """Raises a reservation to `cores`. It waits without its cores, or two suites could wait for each other."""
        cores = min(cores, self.cores)
        with self._lock:
            if cores > reservation.cores:
                reservation.cores = cores
                reservation.granted.clear()
                self._grant()

    def release(self, reservation: Reservation) -> None:
        with self._lock:
            self._reservations.remove(reservation)
            self._grant()

    def _grant(self) -> None:
        for candidate in self._reservations:
            held = [reservation.cores for reservation in self._reservations if reservation.granted.is_set()]
            if len(held) < MAX_SUITES and round(sum(held) + candidate.cores, 2) <= self.cores:
                candidate.granted.set()
