"""Startup, readiness and liveness probes, from the start to the end of a pod."""

import itertools
import statistics

from api import now
from kit import Run, case, condition, slow
from manifests import EMPTY_DIR, PORT, action, container, field_ref, pod, probe

SLOW_STOP = "trap 'note term; sleep 15; note end; exit 0' TERM; note start; idle"


def is_unready(t: Run) -> None:
    t.until("unreadiness", lambda each: condition(each, "Ready") == "False")


@case
def period(t: Run) -> None:
    t.launch(pod(container(livenessProbe=probe("note probe", periodSeconds=3))))
    t.noted("probe", 4)
    t.took("period", statistics.median(b - a for a, b in itertools.pairwise(t.times("probe"))), 2, 4)


@case
def initial_delay(t: Run) -> None:
    probes = {f"{kind}Probe": probe(f"note {kind}", initialDelaySeconds=7) for kind in ("readiness", "liveness")}
    t.launch(pod(container("note start; stay", "main", **probes)))
    t.took("first readiness probe", t.noted("readiness") - t.noted("start"), 4, 16)
    t.took("first liveness probe", t.noted("liveness") - t.noted("start"), 4, 16)


@slow
def readiness_after_a_late_start(t: Run) -> None:
    """The kubelet adds a probe at each sync of an unready pod, but a quiet pod has no sync for a minute."""
    readiness = probe("note probe; touch /tmp/probed; test -e /tmp/up && note success", periodSeconds=30)
    # The program starts 10 s after the first probe, because a young kubelet delays that one at random.
    script = "(until [ -e /tmp/probed ]; do sleep 0.3; done; sleep 10; touch /tmp/up) & stay"
    t.launch(pod(container(script, readinessProbe=readiness)))
    t.took("first probe until the first success", t.noted("success", limit=100) - t.noted("probe"), 20, 50)


@slow
def startup_probe_waits_for_its_period(t: Run) -> None:
    startup = probe("note probe; [ $(count /tmp/probes) -ge 3 ]", periodSeconds=8, failureThreshold=10)
    t.start(pod(container("note start; stay", startupProbe=startup)))
    t.took("first until third probe", t.noted("probe", 3) - t.noted("probe"), 12, 22)


@case
def startup_probe_gates_the_others(t: Run) -> None:
    startup = probe("note startup; [ $(count /tmp/probes) -ge 4 ]", failureThreshold=30)
    others = {f"{kind}Probe": probe(f"note {kind}") for kind in ("readiness", "liveness")}
    t.launch(pod(container("stay", "main", startupProbe=startup, **others)))
    t.noted("liveness", 3)
    t.see("first probes", t.texts()[:4])
    t.see("startup probes in all", len(t.times("startup")))
    t.see("started", t.status(lambda status: status["ready"])["started"])


@case
def startup_failure_threshold(t: Run) -> None:
    startup = probe("[ -e /tmp/up ] && note probe; false", failureThreshold=3, periodSeconds=3, initialDelaySeconds=2)
    script = "trap 'note term; exit 0' TERM; touch /tmp/up; idle"
    t.launch(pod(container(script, startupProbe=startup), restartPolicy="Never"))
    killed = t.noted("term")
    t.see("probes before the kill", len([each for each in t.times("probe") if each <= killed]))
    t.see("phase", t.finished()["status"]["phase"])


@case
def liveness_failure_threshold(t: Run) -> None:
    """A success in between resets the count."""
    liveness = probe("n=$(count /tmp/probes); note probe; [ $n = 1 -o $n = 4 ]", failureThreshold=3, periodSeconds=2)
    t.launch(pod(container("trap 'note term; exit 0' TERM; idle", livenessProbe=liveness), restartPolicy="Never"))
    killed = t.noted("term")
    t.see("probes before the kill", len([each for each in t.times("probe") if each <= killed]))


@case
def readiness_thresholds(t: Run) -> None:
    script = "if [ -e /tmp/sick ]; then note failure; false; else note success; fi"
    t.start(pod(container(readinessProbe=probe(script, successThreshold=3, failureThreshold=4))))
    ready = now()
    t.see("ready only after 3 successes", t.noted("success", 3) <= ready)
    t.exec("touch /tmp/sick")
    is_unready(t)
    unready = now()
    t.took("fourth failure until unready", unready - t.noted("failure", 4), 0, 12)


@case
def exec_timeout(t: Run) -> None:
    script = "[ -e /tmp/slow ] || exit 0; note begin; sleep 4; note survived"
    t.start(pod(container(readinessProbe=probe(script, timeoutSeconds=2, failureThreshold=1))))
    t.exec("touch /tmp/slow")
    is_unready(t)
    t.sleep_until(t.noted("begin") + 6)
    t.see("the probe survives its timeout", bool(t.times("survived")))


@case
def missing_probe_program(t: Run) -> None:
    liveness = {"exec": {"command": ["/absent"]}, "periodSeconds": 1, "failureThreshold": 1, "timeoutSeconds": 20}
    t.launch(pod(container("trap 'note term; exit 0' TERM; note start; idle", livenessProbe=liveness)))
    t.sleep_until(t.noted("start") + 10)
    t.see("killed", bool(t.times("term")))


@case
def probes_during_termination(t: Run) -> None:
    probes = {f"{kind}Probe": probe(f"note {kind}", periodSeconds=3) for kind in ("readiness", "liveness")}
    t.start(pod(container(SLOW_STOP, "main", **probes)))
    t.noted("liveness")
    t.delete()
    t.sleep_until(t.noted("term") + 3)
    t.see("Ready while it stops", condition(t.get(), "Ready"))
    t.noted("end")
    # On a busy machine, a probe that was due at the deletion may run seconds later.
    for kind in ("readiness", "liveness"):
        t.see(f"{kind} probes go on", t.times(kind)[-1] > t.noted("term") + 8)


@case
def failing_readiness_during_termination(t: Run) -> None:
    script = "trap 'touch /tmp/sick; note term; sleep 22; exit 0' TERM; note start; idle"
    t.start(pod(container(script, readinessProbe=probe("test ! -e /tmp/sick", failureThreshold=1))))
    t.noted("start")
    t.delete()
    deadline = t.noted("term") + 18
    t.until("unreadiness", lambda each: condition(each, "Ready") == "False" or now() > deadline)
    t.see("becomes unready before its end", now() <= deadline)


@case
def readiness_after_a_restart(t: Run) -> None:
    script = "[ $(count /data/starts) = 1 ] || stay; touch /tmp/up; crash_on_request"
    readiness = probe("test -e /tmp/up", failureThreshold=100)
    t.start(pod(container(script, readinessProbe=readiness), volumes={"data": EMPTY_DIR}))
    t.exec("touch /tmp/crash")
    status = t.status(lambda status: status["restartCount"] and "running" in status["state"])
    t.see("ready", status["ready"])
    t.see("last state", t.last_state())


@case
def startup_probe_after_a_restart(t: Run) -> None:
    script = (
        "n=$(count /data/starts); note start; [ $n = 1 ] || stay; until [ -e /tmp/probed ]; do sleep 0.3; done; sleep 2"
    )
    main = container(
        script, startupProbe=probe("note startup"), livenessProbe=probe("touch /tmp/probed; note liveness")
    )
    t.launch(pod(main, volumes={"data": EMPTY_DIR}))
    restarted = t.noted("start", 2)
    t.noted("liveness", 2, after=restarted)
    t.see("startup probes in all", len(t.times("startup")))


@case
def http_request(t: Run) -> None:
    cgi = r"#!/bin/sh\nenv >/tmp/new; mv /tmp/new /tmp/request; echo; echo\n"
    script = (
        f"mkdir /tmp/cgi-bin; printf '{cgi}' >/tmp/cgi-bin/a; chmod +x /tmp/cgi-bin/a; httpd -p {PORT} -h /tmp; stay"
    )
    readiness = {"httpGet": {"port": PORT, "path": "/cgi-bin/a?b=c"}, "periodSeconds": 1, "timeoutSeconds": 20}
    address = t.start(pod(container(script, readinessProbe=readiness)))["status"]["podIP"]
    t.see_outputs(
        {
            "request": "grep -E '^(REQUEST_METHOD|REQUEST_URI|HTTP_ACCEPT|HTTP_CONNECTION)=' /tmp/request | sort",
            "agent": "grep ^HTTP_USER_AGENT /tmp/request | cut -d/ -f1",
            "Host is the pod's address": f"can grep HTTP_HOST={address}:{PORT} /tmp/request",
            "comes from localhost": "can grep 'REMOTE_ADDR=.*127.0.0.1]*$' /tmp/request",
        }
    )


@case
def listener_on_localhost_is_not_ready(t: Run) -> None:
    readiness = {"tcpSocket": {"port": PORT}, "periodSeconds": 1}
    t.launch(pod(container(f"httpd -p 127.0.0.1:{PORT}; note start; stay", readinessProbe=readiness)))
    t.sleep_until(t.noted("start") + 6)
    t.see("Ready", condition(t.get(), "Ready"))


@case
def variables(t: Run) -> None:
    env = [
        {"name": "PORT", "value": "6379"},
        {"name": "URL", "value": "db:$(PORT)"},
        {"name": "POD", "valueFrom": field_ref("metadata.name")},
    ]
    words = "'<$(PORT)><$(URL)><$(POD)><$(OTHER)><$$>'"
    hooks = {"postStart": action(f"note hook {words}")}
    t.start(pod(container(env=env, lifecycle=hooks, readinessProbe=probe(f"note probe {words}"))))
    t.see("probe", t.value("probe"))
    t.see("hook", t.value("hook"))


@slow
def liveness_after_startup_waits_for_its_period(t: Run) -> None:
    """The startup probe ends after the turn of the liveness probe. A young kubelet shifts the turns at random."""
    startup = probe("sleep 3; note startup", periodSeconds=15)
    t.launch(pod(container(startupProbe=startup, livenessProbe=probe("note liveness", periodSeconds=15))))
    t.took("startup until liveness", t.noted("liveness", limit=100) - t.noted("startup"), 6, 18)
