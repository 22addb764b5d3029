"""One power loss of a node, shared by all cases that have pods there."""

import subprocess
import threading

from api import Stuck, now


class Switch:
    """Runs a command once, as soon as every case has asked for it or has ended."""

    def __init__(self, command: list[str], cases: list[str]) -> None:
        self.command = command
        self.missing = set(cases)
        self.lock = threading.Lock()
        self.done = threading.Event()
        self.time = 0.0
        self.error = ""

    def arrive(self, case: str) -> None:
        with self.lock:
            self.missing.discard(case)
            if self.missing or self.done.is_set():
                return
            try:
                self.time = now()
                result = subprocess.run(self.command, capture_output=True, text=True)
                if result.returncode:
                    self.error = f"exit code {result.returncode}: {result.stderr}"
            except OSError as error:
                self.error = str(error)
            finally:
                self.done.set()

    def wait(self, case: str) -> float:
        """Returns after the command has run, with the time at which it started."""
        self.arrive(case)
        self.done.wait()
        if self.error:
            raise Stuck(f"{' '.join(self.command)}: {self.error}")
        return self.time


class Outage:
    def __init__(self, node: str, cases: list[str], power_off: list[str], power_on: list[str]) -> None:
        self.off = Switch([*power_off, node], cases)
        self.on = Switch([*power_on, node], cases)

    def leave(self, case: str) -> None:
        """Keeps a case that has ended, perhaps early, from blocking the others."""
        self.off.arrive(case)
        self.on.arrive(case)
