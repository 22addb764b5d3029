"""Connections through Services, and to the addresses of pods."""

import itertools
import statistics

from api import now, wait
from kit import Run, case, slow
from manifests import LISTENS, PORT, container, pod, probe

SERVER = "serve; stay"
# A call may fail by chance even if the Service follows at once.
MANY_FAILURES = 15
# Of 39 pairs of calls. A failed call or an update of the rules breaks a turn, and a random choice has about 20.
TURNS = 34


def start_client(t: Run, address: str, pause: float = 0.3) -> None:
    t.start(pod(container(f"PAUSE={pause}; track reply call {address}; stay")))


def roll(t: Run, rollouts: int, **fields: object) -> int:
    """Restarts a Deployment while a client calls its Service. Returns the number of failed calls."""
    address = t.service("web")
    # On SIGTERM, the server stops listening at once, and finishes its open connections.
    script = "serve; server=$!; trap 'kill $server; sleep 1; exit 0' TERM; idle"
    server = container(script, "main", readinessProbe=LISTENS, **fields)
    t.workload("deployments", "web", pod(server), replicas=2)

    def is_complete() -> bool:
        deployment = t.get("deployments", "web")
        status = deployment["status"]
        counts = [status.get(key) for key in ("replicas", "updatedReplicas", "readyReplicas")]
        return status.get("observedGeneration") == deployment["metadata"]["generation"] and counts == [2, 2, 2]

    wait("the pods", is_complete, limit=120)
    calls = f"while :; do case $(call {address}) in web-*) ;; *) note failed ;; esac; sleep 0.05; done"
    t.launch(pod(container(f"(until call {address} | grep web-; do sleep 0.3; done; note start; {calls}) & stay")))
    t.noted("start")
    for number in range(rollouts):
        t.patch("deployments", "web", spec={"template": {"metadata": {"annotations": {"rollout": str(number)}}}})
        wait("the rollout", is_complete, limit=120)
        if len(t.times("failed")) >= MANY_FAILURES:
            break
    wait("the end of the old pods", lambda: len(t.pods("web")) == 2)
    return len(t.times("failed"))


@case
def without_endpoints(t: Run) -> None:
    start_client(t, t.service("web"), pause=1)
    # Until the node knows the Service, its address is silent.
    t.noted("reply refused")
    t.see("last reply", t.texts()[-1].removeprefix("reply "))


@case
def port_that_the_service_lacks(t: Run) -> None:
    address = t.service("web")
    t.launch(pod(container(SERVER)), "web")
    start_client(t, address)
    t.noted("reply web")
    t.see_outputs({"refused": f"call {address} 81 | can grep refused"})


@case
def delay_of_changes(t: Run) -> None:
    """kube-proxy applies at most one change in a second, so a change that follows another waits."""
    address = t.service("web", "a")
    for name in ("a", "b"):
        t.launch(pod(container(SERVER, readinessProbe=LISTENS)), name)
    t.ready("a")
    t.ready("b")
    start_client(t, address, pause=0.05)
    t.noted("reply a")
    delays = []
    for name in "bababab":
        changed = t.patch("services", "web", spec={"selector": {"app": name}})
        delays.append(t.noted(f"reply {name}", after=changed - 0.01) - changed)
    t.took("median delay", statistics.median(delays), 0.3, 5)


@case
def unready_pod_keeps_its_connections(t: Run) -> None:
    address = t.service("web")
    t.launch(pod(container(SERVER, readinessProbe=probe("test ! -e /tmp/sick", failureThreshold=1))), "web")
    connection = f"while sleep 0.5; do echo echo; done | nc {address} {PORT} | while read -r line; do note $line; done"
    script = f"(until call {address} | grep web; do sleep 0.5; done; {connection}; note closed) & "
    t.start(pod(container(f"{script} PAUSE=1; track reply call {address}; stay")))
    t.noted("echo")
    t.noted("reply web")
    sick = now()
    t.exec("touch /tmp/sick", "web")
    left = t.noted("reply refused", after=sick)
    t.took("failing probe until new connections are refused", left - sick, 0, 20)
    t.sleep_until(left + 4)
    t.see("the open connection works", t.times("echo")[-1] > left + 1)


@case
def last_pod_serves_while_it_terminates(t: Run) -> None:
    address = t.service("web")
    t.launch(pod(container("serve; trap 'note term' TERM; idle"), terminationGracePeriodSeconds=20), "web")
    start_client(t, address)
    t.noted("reply web")
    t.delete("web")
    t.sleep_until(t.noted("term") + 4)
    t.see_outputs({"reply": f"call {address}"})


@case
def pod_calls_itself(t: Run) -> None:
    address = t.service("main")
    t.launch(pod(container(f"serve; PAUSE=1; track reply call {address}; stay")))
    t.noted("reply main")
    t.see_outputs({"by name": "call main.$NS"})


@case
def address_of_a_deleted_pod(t: Run) -> None:
    """The network plugin decides between silence and "no route to host", but no host is there to refuse."""
    t.launch(pod())
    address = t.start(pod(container(SERVER, readinessProbe=LISTENS)), "web")["status"]["podIP"]
    t.ready()
    t.see_outputs({"before": f"call {address}"})
    t.delete("web")
    t.gone("web")
    t.see_outputs({"refused afterwards": f"call {address} | can grep refused"})


@case
def choice_of_the_pod(t: Run) -> None:
    address = t.service("web")
    for name in ("a", "b"):
        t.launch(pod(container(SERVER, readinessProbe=LISTENS)), name, "web")
    t.start(pod())
    t.exec(f"for name in a b; do until call {address} | grep -x $name; do sleep 0.2; done; done")
    replies = t.exec(f"for _ in $(seq 40); do call {address}; done").split()
    t.see("pods that reply", sorted(set(replies)))
    t.see("they take turns", sum(a != b for a, b in itertools.pairwise(replies)) >= TURNS)


@slow
def rollout_without_pre_stop(t: Run) -> None:
    t.see("many calls fail", roll(t, rollouts=10) >= MANY_FAILURES)


@slow
def rollout_with_pre_stop(t: Run) -> None:
    failures = roll(t, rollouts=3, lifecycle={"preStop": {"sleep": {"seconds": 10}}})
    t.see("many calls fail", failures >= MANY_FAILURES)
