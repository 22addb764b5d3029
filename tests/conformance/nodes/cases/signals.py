"""Signals, exit codes and the end of a pod."""

import contextlib

from api import Stuck
from kit import Run, case, condition, state
from manifests import EMPTY_DIR, container, pod, probe

# Runs until SIGKILL. The last note `alive` tells the time of death.
STUBBORN = "trap 'note term' TERM; note start; while :; do note alive; sleep 0.2 & wait $!; done"


@case
def pid_1_without_a_handler(t: Run) -> None:
    t.start(pod(container("note start; exec sleep 1000"), terminationGracePeriodSeconds=6))
    t.noted("start")
    deleted = t.delete()
    t.took("deletion until the pod is gone", t.gone() - deleted, 5, 25)


@case
def trap_ends_the_pod_early(t: Run) -> None:
    t.start(pod(container("trap 'note term; exit 0' TERM; note start; idle")))
    t.noted("start")
    deleted = t.delete()
    t.took("deletion until SIGTERM", t.noted("term") - deleted, 0, 12)
    t.took("deletion until the pod is gone", t.gone() - deleted, 0, 25)


@case
def status_of_a_deleted_pod(t: Run) -> None:
    t.start(pod(container("trap 'exit 5' TERM; note start; idle")), finalizers=["example.com/keep"])
    t.noted("start")
    t.delete()
    with contextlib.suppress(Stuck):
        t.until("the end", lambda each: each["status"]["phase"] != "Running", limit=20)
    ended = t.get()
    t.patch("pods", "main", metadata={"finalizers": None})
    t.see("phase", ended["status"]["phase"])
    t.see("state", state(ended["status"]["containerStatuses"][0]["state"]))
    t.see("Ready", condition(ended, "Ready"))


@case
def only_pid_1_gets_sigterm(t: Run) -> None:
    child = "(trap 'note child term' TERM; note child; idle) & "
    t.start(pod(container(child + STUBBORN), terminationGracePeriodSeconds=5))
    t.noted("child")
    t.noted("start")
    t.delete()
    t.gone()
    t.see("signals to PID 1", len(t.times("term")))
    t.see("signals to its child", len(t.times("child term")))
    t.took("SIGTERM until SIGKILL", t.times("alive")[-1] - t.noted("term"), 3, 9)


@case
def forced_deletion(t: Run) -> None:
    t.start(pod(container(STUBBORN), terminationGracePeriodSeconds=8))
    t.noted("start")
    deleted = t.delete(gracePeriodSeconds=0)
    t.see("the object remains", bool(t.get()))
    t.sleep_until(deleted + 14)
    t.see("gets SIGTERM", bool(t.times("term")))
    t.took("the process outlives the object", t.times("alive")[-1] - deleted, 1, 13)


@case
def grace_period_of_zero(t: Run) -> None:
    t.start(pod(container(STUBBORN), terminationGracePeriodSeconds=0))
    t.noted("start")
    deleted = t.delete()
    t.sleep_until(t.gone() + 12)
    t.see("gets SIGTERM", bool(t.times("term")))
    t.took("deletion until SIGKILL", t.times("alive")[-1] - deleted, 1, 11)


@case
def second_deletion_with_a_shorter_grace_period(t: Run) -> None:
    t.start(pod(container(STUBBORN), terminationGracePeriodSeconds=15))
    t.noted("start")
    t.delete()
    t.noted("term")
    t.delete(gracePeriodSeconds=2)
    t.gone()
    t.took("SIGTERM until SIGKILL", t.times("alive")[-1] - t.noted("term"), 11, 20)


@case
def exit_codes(t: Run) -> None:
    containers = [
        container("exit 0", "zero"),
        container("echo bye >/dev/termination-log; exit 3", "three"),
        container("echo last words; exit 1", "logs", terminationMessagePolicy="FallbackToLogsOnError"),
    ]
    t.launch(pod(*containers, restartPolicy="Never"))
    status = t.finished()["status"]
    t.see("phase", status["phase"])
    for each in sorted(status["containerStatuses"], key=lambda each: str(each["name"])):
        t.see(each["name"], [state(each["state"]), each["state"]["terminated"].get("message")])


@case
def order_of_container_statuses(t: Run) -> None:
    status = t.start(pod(container(name="second"), container(name="first")))["status"]
    t.see("names", [each["name"] for each in status["containerStatuses"]])


@case
def missing_program(t: Run) -> None:
    t.launch(pod(container(command=["/absent"]), restartPolicy="Never"))
    t.see("state", state(t.status(lambda status: "terminated" in status["state"])["state"]))
    t.see("phase", t.finished()["status"]["phase"])


@case
def pid_1_cannot_kill_itself(t: Run) -> None:
    t.start(pod(container(command=["sleep", "1000"]), terminationGracePeriodSeconds=1))
    t.see_outputs(
        {
            "PID 1 after signals from inside": "kill -TERM 1; kill -KILL 1; sleep 1; cat /proc/1/comm",
            "blocked and ignored signals up to 28": "grep -E 'Sig(Blk|Ign)' /proc/1/status | grep -o '.......$'",
        }
    )


@case
def grace_period_of_a_liveness_kill(t: Run) -> None:
    liveness = probe("test ! -e /data/sick", failureThreshold=1, terminationGracePeriodSeconds=4)
    script = "[ -e /data/sick ] && rm /data/sick && note again && stay; trap 'note term' TERM; touch /data/sick; idle"
    t.launch(pod(container(script, livenessProbe=liveness), volumes={"data": EMPTY_DIR}))
    t.took("SIGTERM until the next start", t.noted("again") - t.noted("term"), 3, 22)


@case
def liveness_kill_without_a_handler(t: Run) -> None:
    liveness = probe("[ -e /tmp/up ] || exit 0; note failed; false", failureThreshold=1)
    script = "[ $(count /data/starts) = 1 ] && touch /tmp/up && exec sleep 1000; note again; stay"
    spec = pod(container(script, livenessProbe=liveness), volumes={"data": EMPTY_DIR}, terminationGracePeriodSeconds=6)
    t.launch(spec)
    t.took("failure until the next start", t.noted("again") - t.noted("failed"), 5, 25)


@case
def exit_code_of_a_liveness_kill(t: Run) -> None:
    main = container(command=["sleep", "1000"], livenessProbe=probe("false", failureThreshold=1))
    t.launch(pod(main, restartPolicy="Never", terminationGracePeriodSeconds=2))
    t.see("state", state(t.finished()["status"]["containerStatuses"][0]["state"]))


@case
def active_deadline(t: Run) -> None:
    t.launch(pod(container("trap 'note term; exit 0' TERM; idle"), activeDeadlineSeconds=8))
    status = t.until("the end", lambda each: each["status"].get("phase") in ("Failed", "Succeeded"), limit=100)[
        "status"
    ]
    t.see("phase and reason", [status["phase"], status.get("reason")])
