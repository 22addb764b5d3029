"""Observations, their files in answers/, and their comparison."""

import json
import pathlib
from collections.abc import Iterator
from typing import Any, NamedTuple

from api import Json

DIRECTORY = pathlib.Path(__file__).parent / "answers"


class Duration(NamedTuple):
    """A measured time, and the range that its case accepts."""

    seconds: float
    low: float
    high: float

    def accepts(self, seconds: float) -> bool:
        return self.low <= seconds <= self.high

    def __str__(self) -> str:
        return f"{self.seconds:g} s (range {self.low:g} to {self.high:g} s)"


def encode(observations: Json) -> Json:
    return {
        name: {"seconds": value.seconds} if isinstance(value, Duration) else value
        for name, value in observations.items()
    }


def out_of_range(observations: Json) -> Iterator[str]:
    for name, value in observations.items():
        if isinstance(value, Duration) and not value.accepts(value.seconds):
            yield f"{name}: {value}"


def differences(recorded: Json, observations: Json) -> Iterator[str]:
    for name, expected in recorded.items():
        if name not in observations:
            yield f"{name}: not reached"
        elif not agrees(expected, observations[name]):
            got = observations[name]
            if isinstance(got, Duration):
                yield f"{name}: recorded {expected['seconds']:g} s, got {got}"
            else:
                yield f"{name}: expected {json.dumps(expected)}, got {json.dumps(got)}"
    yield from (f"{name}: not recorded" for name in observations if name not in recorded)


def agrees(expected: Any, got: Any) -> bool:
    if isinstance(got, Duration):
        # The recording counts too, so that nobody moves a range away from Kubernetes.
        return got.accepts(got.seconds) and got.accepts(expected["seconds"])
    return json.dumps(expected, sort_keys=True) == json.dumps(got, sort_keys=True)


def load() -> dict[str, Json]:
    return {
        f"{file.stem}.{name}": observations
        for file in DIRECTORY.glob("*.json")
        for name, observations in json.loads(file.read_text()).items()
    }


def save(group: str, answers: dict[str, Json]) -> None:
    """Writes one line for each observation, so that a change is easy to review."""
    blocks = []
    for case, observations in answers.items():
        lines = ",\n ".join(f"{json.dumps(name)}: {json.dumps(value)}" for name, value in observations.items())
        blocks.append(f'"{case.removeprefix(f"{group}.")}": {{\n {lines}}}')
    (DIRECTORY / f"{group}.json").write_text("{\n" + ",\n".join(blocks) + "\n}\n")
