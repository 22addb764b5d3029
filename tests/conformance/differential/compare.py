"""Runs one sequence of writes on two servers, and finds the differences."""

import re
import time

from steps import at, places, without
from subject import Subject
from templates import DEFINITION, GROUP


def differences(a, b, path=""):
    if isinstance(a, dict) and isinstance(b, dict):
        names = sorted(
            {*a, *b}, key=lambda name: (name == "managedFields", name == "metadata", name == "generation", name)
        )
        for name in names:
            yield from differences(a.get(name, "(absent)"), b.get(name, "(absent)"), f"{path}.{name}")
    elif isinstance(a, list) and isinstance(b, list) and len(a) == len(b):
        for pair in zip(a, b, strict=True):
            yield from differences(*pair, path + "[]")
    elif a != b:
        yield path, a, b


def first_difference(a, b):
    return next(differences(a, b), None)


def with_cause(difference, before, after):
    """A difference in the generation gets the changes of the spec that the write has made on the reference."""
    if difference[0] != ".metadata.generation":
        return difference
    return *difference, list(differences((before or {}).get("spec"), after.get("spec")))


def class_of(what, path):
    """Differences of one class have the same place, apart from managers and keys."""
    path = re.sub(r"\.(ann|bob|cy) ", ".", re.sub(r"k:\{.*?\}|v:\S+", "[]", path))
    return what + " " + re.sub(r"\.(f:)?(one|two|example.com/three|[a-e]|c.txt)$", ".KEY", path)


class Pair:
    def __init__(self, servers):
        self.servers, self.count, self.writes, self.refused = servers, 0, 0, 0
        for letter, server in zip(
            "ab", servers, strict=False
        ):  # With a namespace for each side, a server can be compared with itself.
            server.namespace = f"differential-{time.time_ns()}-{letter}"
            server.owner = server.call("GET", "/api/v1/namespaces/default")[1]["metadata"]["uid"]
            server.call("POST", "/api/v1/namespaces", {"metadata": {"name": server.namespace}})
            for account in ("default", "other"):
                server.call(
                    "POST", f"/api/v1/namespaces/{server.namespace}/serviceaccounts", {"metadata": {"name": account}}
                )
            server.call(
                "PATCH",
                f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{GROUP}?fieldManager=setup",
                DEFINITION,
                "apply",
            )
            for _ in range(100):
                if server.call("GET", f"/apis/{GROUP}/v1/widgets")[0] == 200:
                    break
                time.sleep(0.2)
            else:
                raise SystemExit(f"server {letter} does not serve the definition")

    def run(self, kind, steps):
        """Carries out `steps(live)`, a generator. Returns the steps that were made, and the differences as (class, details)."""
        self.count += 1
        a, b = subjects = [Subject(server, kind, server.namespace, f"o{self.count}") for server in self.servers]
        made, found = [], []
        before = last_change = None
        for step in steps(lambda: a.live):
            made.append(step)
            (code_a, answer_a), (code_b, answer_b) = [subject.write(step) for subject in subjects]
            (object_a, is_new_a), (object_b, is_new_b) = [subject.read() for subject in subjects]
            self.writes, self.refused = self.writes + 1, self.refused + (code_a >= 400)
            verb = " ".join(filter(None, (step["verb"], step.get("subresource"))))
            stored = first_difference(object_a or "(no object)", object_b or "(no object)")
            if code_a != code_b:
                messages = [str(answer.get("message", "")) for answer in (answer_a, answer_b)]
                causes = [
                    cause.get("field", "")
                    for one in (answer_a, answer_b)
                    for cause in (one.get("details") or {}).get("causes", [])
                ]
                found.append(
                    (
                        f"code {code_a}/{code_b} {verb} " + re.sub(r"\[.*?\]", "[]", causes[0] if causes else "")[:60],
                        messages + ([step["body"]] if verb in ("json", "strategic") else []),
                    )
                )
            elif stored:
                found.append((class_of("object", stored[0]), with_cause(stored, before, object_a)))
            elif answered := first_difference(a.comparable(answer_a), b.comparable(answer_b)):
                details = with_cause(answered, before, a.comparable(answer_a))
                found.append((class_of(f"answer of {verb}", answered[0]), details))
            elif is_new_a != is_new_b and not kind.is_run:
                found.append((f"new version {is_new_a}/{is_new_b} {verb}", {"after": last_change}))
            before, last_change = object_a, step["body"] if is_new_a else last_change
            if stored:
                break
        for subject in subjects:
            subject.remove()
        return made, found

    def shrink(self, kind, steps, wanted, seconds):
        """Leaves out steps and fields as long as the difference stays."""
        end, details = time.time() + seconds, None

        def holds(candidate):
            nonlocal details
            found = dict(self.run(kind, lambda _: candidate)[1]) if time.time() < end else {}
            details = found.get(wanted, details)
            return wanted in found

        for index in reversed(range(len(steps))):
            if holds(steps[:index] + steps[index + 1 :]):
                steps = steps[:index] + steps[index + 1 :]
        for index in reversed(range(len(steps))):
            waiting = (
                [(index, "body", name) for _, name in reversed(list(enumerate(steps[index]["body"])))]
                if isinstance(steps[index]["body"], dict)
                else []
            )
            while waiting:
                path = waiting.pop(0)
                if "nodeSelector" in path:
                    continue
                if holds(without(steps, path)):
                    steps = without(steps, path)
                else:
                    waiting[:0] = reversed([(*path, *place) for place in places(at(steps, path)) if len(place) == 1])
        return steps, details
