"""The marks of cases, and `Run`, through which a case acts on its namespace and reports its observations."""

import dataclasses
import secrets
import subprocess
import time
from collections.abc import Callable
from typing import Any

from api import PATIENCE, Api, Json, Stuck, now, wait
from journal import Journal, Note
from manifests import PORT, STABLE_NODE, claim_spec, mount, shell
from outage import Outage
from recordings import Duration

Body = Callable[["Run"], None]


@dataclasses.dataclass
class Case:
    body: Body
    slow: bool = False
    lost_node: str | None = None


CASES: list[Case] = []


def case(body: Body) -> None:
    CASES.append(Case(body))


def slow(body: Body) -> None:
    """A case that takes more than about 25 s."""
    CASES.append(Case(body, slow=True))


def loses(node: str) -> Callable[[Body], None]:
    """A slow case that cuts the power of a node. The cases of one node share one outage."""
    return lambda body: CASES.append(Case(body, slow=True, lost_node=node))


def condition(thing: Json, kind: str) -> str | None:
    conditions = thing.get("status", {}).get("conditions", [])
    return next((each["status"] for each in conditions if each["type"] == kind), None)


def state(container_state: Json) -> str:
    """The `state` or `lastState` of a container in a few words, such as `terminated Error 1`."""
    words = []
    for kind, details in container_state.items():
        words += [kind, *(str(details[key]) for key in ("reason", "exitCode") if key in details)]
    return " ".join(words)


class Run:
    def __init__(self, name: str, api: Api, journal: Journal, outage: Outage | None) -> None:
        self.name = name
        self.api = api
        self.journal = journal
        self.outage = outage
        self.ns = f"case-{secrets.token_hex(4)}"
        self.observations: Json = {}

    # ---- observations

    def see(self, name: str, value: Any) -> None:
        self.observations[name] = value.replace(self.ns, "$NS") if isinstance(value, str) else value

    def took(self, name: str, seconds: float, low: float, high: float) -> None:
        """Observes a time. `low` and `high` must exclude a shortcut, but allow for a busy machine."""
        self.observations[name] = Duration(round(seconds, 2), low, high)

    def see_outputs(self, scripts: dict[str, str], pod: str = "main") -> None:
        """Runs the scripts in one exec, and observes the output of each."""
        output = self.exec("".join(f"({script}) 2>&1; echo @@\n" for script in scripts.values()), pod)
        for name, part in zip(scripts, output.split("@@")[:-1], strict=True):
            self.see(name, "; ".join(" ".join(line.split()) for line in part.strip().splitlines()))

    # ---- objects

    def path(self, kind: str, name: str = "") -> str:
        group = {"statefulsets": "apis/apps", "deployments": "apis/apps"}.get(kind, "api")
        return f"/{group}/v1/namespaces/{self.ns}/{kind}/{name}".rstrip("/")

    def create(self, kind: str, name: str, metadata: Json | None = None, **fields: Any) -> Json:
        body = {"metadata": {"name": name, **(metadata or {})}, **fields}
        return self.api.expect_success("POST", self.path(kind), body)

    def get(self, kind: str = "pods", name: str = "main") -> Json:
        """Returns an object, or an empty dict if it does not exist."""
        code, body = self.api.request("GET", self.path(kind, name))
        return {} if code == 404 else body

    def pods(self, app: str) -> list[Json]:
        return list(self.api.expect_success("GET", f"{self.path('pods')}?labelSelector=app%3D{app}")["items"])

    def patch(self, kind: str, name: str, **fields: Any) -> float:
        """Returns the time just before the request."""
        began = now()
        self.api.expect_success("PATCH", self.path(kind, name), fields)
        return began

    def delete(self, name: str = "main", **options: Any) -> float:
        """Deletes a pod without waiting. Returns the time just before the request."""
        began = now()
        self.api.expect_success("DELETE", self.path("pods", name), options)
        return began

    def with_journal(self, spec: Json) -> Json:
        """Gives each container $NS and, on the stable node, the journal."""
        has_journal = STABLE_NODE in spec["nodeSelector"].values()

        def extend(container: Json) -> Json:
            return container | {
                "env": [*container.get("env", []), {"name": "NS", "value": self.ns}],
                "volumeMounts": container["volumeMounts"] + ([mount("journal")] if has_journal else []),
            }

        containers = {key: [extend(each) for each in spec[key]] for key in ("containers", "initContainers")}
        journal = [{"name": "journal", **self.journal.source}] if has_journal else []
        return spec | containers | {"volumes": spec["volumes"] + journal}

    def launch(self, spec: Json, name: str = "main", app: str = "", **metadata: Any) -> None:
        """Creates a pod without waiting. Its label `app` is its name by default."""
        self.create("pods", name, {"labels": {"app": app or name}, **metadata}, spec=self.with_journal(spec))

    def attempt(self, spec: Json, name: str = "main", query: str = "") -> int:
        """Returns the status code for the creation of a pod without the journal."""
        return self.api.request("POST", self.path("pods") + query, {"metadata": {"name": name}, "spec": spec})[0]

    def start(self, spec: Json, name: str = "main", app: str = "", **metadata: Any) -> Json:
        """Creates a pod, and returns it when it is ready."""
        self.launch(spec, name, app, **metadata)
        return self.ready(name)

    def workload(self, kind: str, name: str, spec: Json, **fields: Any) -> None:
        labels = {"app": name}
        template = {"metadata": {"labels": labels}, "spec": self.with_journal(spec)}
        service = {"serviceName": name} if kind == "statefulsets" else {}
        self.create(kind, name, spec={"selector": {"matchLabels": labels}, "template": template, **service, **fields})

    def service(self, name: str, app: str = "", **fields: Any) -> str:
        """Creates a Service, and returns its address."""
        spec = {"selector": {"app": app or name}, "ports": [{"name": "echo", "port": PORT}], **fields}
        return str(self.create("services", name, spec=spec)["spec"]["clusterIP"])

    def claim(self, **fields: Any) -> None:
        self.create("persistentvolumeclaims", "data", spec=claim_spec() | fields)

    def config(self) -> None:
        """Creates a ConfigMap and a Secret, both named `config`, with `word: old`."""
        self.create("configmaps", "config", data={"word": "old"})
        self.create("secrets", "config", stringData={"word": "old"})

    # ---- pods

    def exec(self, script: str, pod: str = "main") -> str:
        command = [*self.api.kubectl, "exec", f"--namespace={self.ns}", pod, "--container=main", "--", *shell(script)]
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)
        if result.returncode:
            raise Stuck(f"exec in {pod}: {result.stderr}")
        return result.stdout.strip()

    def until(self, subject: str, test: Callable[[Json], Any], name: str = "main", limit: float = PATIENCE) -> Json:
        """Returns a pod as soon as it passes the test."""
        return wait(
            f"{subject} of {name}", lambda: pod if (pod := self.get("pods", name)) and test(pod) else None, limit
        )

    def ready(self, name: str = "main") -> Json:
        return self.until("readiness", lambda pod: condition(pod, "Ready") == "True", name)

    def finished(self, name: str = "main") -> Json:
        return self.until("the end", lambda pod: pod["status"].get("phase") in ("Succeeded", "Failed"), name)

    def gone(self, name: str = "main") -> float:
        wait(f"the removal of {name}", lambda: not self.get("pods", name))
        return now()

    def status(self, test: Callable[[Json], Any], container: str = "main", name: str = "main") -> Json:
        """Returns the status of a container as soon as it passes the test."""

        def find() -> Json | None:
            status = self.get("pods", name).get("status", {})
            statuses = status.get("containerStatuses", []) + status.get("initContainerStatuses", [])
            return next((each for each in statuses if each["name"] == container and test(each)), None)

        return wait(f"a status of the container {container}", find)

    def starts(self, name: str = "main") -> bool:
        """Waits until the container `main` is ready, or has failed to start."""

        def is_decided(status: Json) -> bool:
            reason = status["state"].get("waiting", {}).get("reason", "")
            return bool(status["ready"] or "terminated" in status["state"] or reason.endswith(("Error", "BackOff")))

        return bool(self.status(is_decided, name=name)["ready"])

    def last_state(self, name: str = "main") -> str:
        """Waits for it, because the first status after a restart may lack it."""
        return state(self.status(lambda status: status.get("lastState"), name=name)["lastState"])

    # ---- the journal

    def notes(self) -> list[Note]:
        return list(self.journal.by_namespace[self.ns])

    def texts(self) -> list[str]:
        return [note.text for note in self.notes()]

    def times(self, text: str) -> list[float]:
        return [note.time for note in self.notes() if note.text == text]

    def noted(self, text: str, number: int = 1, after: float = 0, limit: float = PATIENCE) -> float:
        """Waits for the nth note with this text, and returns its time."""

        def find() -> list[float]:
            return [each for each in self.times(text) if each >= after][number - 1 :]

        return wait(f"note {number} of {text!r}", find, limit)[0]

    def value(self, label: str, number: int = 1) -> str:
        """Waits for the nth note that begins with this word, and returns the rest of it."""

        def find() -> list[str]:
            return [text for text in self.texts() if text.split()[0] == label][number - 1 :]

        return wait(f"note {number} of {label!r}", find)[0].removeprefix(label).strip()

    def sleep_until(self, moment: float) -> None:
        """Only for a span of time that is itself the subject of a case."""
        time.sleep(max(0, moment - now()))

    # ---- the outage

    def power_off(self) -> float:
        assert self.outage, "the case lacks the mark `loses`"
        return self.outage.off.wait(self.name)

    def power_on(self) -> float:
        assert self.outage, "the case lacks the mark `loses`"
        return self.outage.on.wait(self.name)
