"""Restarts of containers."""

from api import Json
from kit import Run, case, condition, slow, state
from manifests import EMPTY_DIR, MEMORY, container, pod, probe


def backs_off(status: Json) -> bool:
    return state(status["state"]) == "waiting CrashLoopBackOff"


def see_pauses(t: Run) -> None:
    """The kubelet notices the end of a back-off only at its next sync of the pod, up to 15 s late."""
    for number, (name, low, high) in enumerate([("first", 0, 9), ("second", 8, 35), ("third", 18, 50)], 1):
        t.took(f"{name} pause", t.noted("start", number + 1) - t.noted("end", number), low, high)


@slow
def back_off(t: Run) -> None:
    t.launch(pod(container("note start; sleep 1; note end; exit 1")))
    see_pauses(t)
    t.took("fourth pause", t.noted("start", 5, limit=90) - t.noted("end", 4), 38, 70)


@slow
def back_off_after_exit_code_0(t: Run) -> None:
    t.launch(pod(container("note start; sleep 1; note end")))
    see_pauses(t)


@slow
def back_off_after_liveness_kills(t: Run) -> None:
    script = "trap 'note end; exit 0' TERM; note start; touch /tmp/sick; idle"
    t.launch(pod(container(script, livenessProbe=probe("test ! -e /tmp/sick", failureThreshold=1))))
    t.took("first kill until the fifth start", t.noted("start", 5, limit=150) - t.noted("end"), 25, 140)


@slow
def status_during_back_off(t: Run) -> None:
    t.launch(pod(container("exit 3")))
    status = t.status(lambda status: status["restartCount"] >= 2 and backs_off(status))
    t.see("last state", state(status["lastState"]))
    t.see("ready and started", [status["ready"], status["started"]])
    waiting = t.get()
    t.see("phase and Ready", [waiting["status"]["phase"], condition(waiting, "Ready")])


@case
def on_failure(t: Run) -> None:
    t.launch(pod(container("[ $(count /data/starts) = 2 ]"), volumes={"data": EMPTY_DIR}, restartPolicy="OnFailure"))
    status = t.finished()["status"]
    t.see("phase", status["phase"])
    t.see("restarts", status["containerStatuses"][0]["restartCount"])


@case
def surviving_files(t: Run) -> None:
    places = ["/", "/tmp/", "/dev/shm/", "/data/", "/memory/"]
    script = f"[ $(count /data/starts) = 2 ] && note again && stay; touch {' '.join(f'{each}mark' for each in places)}"
    t.launch(pod(container(script), volumes={"data": EMPTY_DIR, "memory": MEMORY}))
    t.noted("again")
    t.status(lambda status: status["restartCount"] and status["ready"])
    t.see_outputs({place: f"can ls {place}mark" for place in places})


@case
def surviving_network_settings(t: Run) -> None:
    edits = "echo '# mark' >>/etc/hosts; echo '# mark' >>/etc/resolv.conf"
    script = f"note address $(hostname -i); [ $(count /data/starts) = 2 ] && stay; {edits}"
    t.launch(pod(container(script), volumes={"data": EMPTY_DIR}))
    t.see("same address", t.value("address") == t.value("address", 2))
    t.status(lambda status: status["restartCount"] and status["ready"])
    t.see_outputs({f"an edit of {file}": f"can grep mark {file}" for file in ("/etc/hosts", "/etc/resolv.conf")})
