"""postStart and preStop."""

from kit import Run, case, condition, state
from manifests import EMPTY_DIR, action, container, pod, probe

NOTES_TERM = "trap 'note term; exit 0' TERM; note start; idle"


@case
def pre_stop_comes_before_sigterm(t: Run) -> None:
    t.start(pod(container(NOTES_TERM, lifecycle={"preStop": action("note hook; sleep 3; note hook done")})))
    t.noted("start")
    t.delete()
    t.took("hook until SIGTERM", t.noted("term") - t.noted("hook"), 2.9, 12)
    t.see("order", t.texts())


@case
def failing_pre_stop(t: Run) -> None:
    t.start(pod(container(NOTES_TERM, lifecycle={"preStop": action("note hook; exit 1")})))
    t.noted("start")
    t.delete()
    t.took("hook until SIGTERM", t.noted("term") - t.noted("hook"), 0, 10)
    t.see("order", t.texts())


@case
def pre_stop_longer_than_the_grace_period(t: Run) -> None:
    script = "trap 'note term' TERM; note start; while :; do note alive; sleep 0.2 & wait $!; done"
    hook = action("note hook; while :; do sleep 0.2; note hook alive; done")
    t.start(pod(container(script, lifecycle={"preStop": hook}), terminationGracePeriodSeconds=12))
    t.noted("start")
    t.delete()
    t.gone()
    t.took("hook until SIGTERM", t.noted("term") - t.noted("hook"), 5, 18)
    t.took("SIGTERM until SIGKILL", t.times("alive")[-1] - t.noted("term"), 0.5, 8)
    t.see("the hook goes on after SIGTERM", t.times("hook alive")[-1] > t.noted("term") + 0.4)


@case
def containers_stop_side_by_side(t: Run) -> None:
    hooked = container(NOTES_TERM, lifecycle={"preStop": {"sleep": {"seconds": 6}}})
    t.start(pod(hooked, container("trap 'note other term; exit 0' TERM; note other; idle", "other")))
    t.noted("start")
    t.noted("other")
    t.delete()
    t.took("between the two SIGTERMs", t.noted("term") - t.noted("other term"), 3, 12)


@case
def pre_stop_runs_for_a_liveness_kill(t: Run) -> None:
    liveness = probe("test ! -e /tmp/sick", failureThreshold=1)
    script = "trap 'note term; exit 0' TERM; note start; [ $(count /data/starts) = 1 ] && touch /tmp/sick; idle"
    main = container(script, livenessProbe=liveness, lifecycle={"preStop": action("note hook")})
    t.launch(pod(main, volumes={"data": EMPTY_DIR}, restartPolicy="Always"))
    t.noted("start", 2)
    t.see("order", t.texts())


@case
def post_start_delays_the_next_container(t: Run) -> None:
    hook = action("note hook; sleep 5; note hook done")
    first = container(lifecycle={"postStart": hook}, readinessProbe=probe("note probe"))
    t.launch(pod(first, container("note second; stay", "second")))
    t.noted("hook")
    t.see("Ready during the hook", condition(t.get(), "Ready"))
    t.see("the second container waits for the hook", t.noted("second") >= t.noted("hook done"))
    t.see("the probe waits for the hook", t.noted("probe") >= t.noted("hook done"))


@case
def phase_during_post_start(t: Run) -> None:
    t.launch(pod(container(lifecycle={"postStart": action("sleep 2; note hook; sleep 8")})))
    t.noted("hook")
    t.see("phase", t.get()["status"]["phase"])


@case
def failing_post_start(t: Run) -> None:
    fails = action("until [ -e /tmp/up ]; do sleep 0.1; done; note hook; exit 1")
    script = "trap 'note term; exit 0' TERM; touch /tmp/up; idle"
    t.launch(
        pod(container(script, lifecycle={"postStart": fails, "preStop": action("note stop")}), restartPolicy="Never")
    )
    status = t.finished()["status"]
    t.see("state", state(status["containerStatuses"][0]["state"]))
    t.see("phase", status["phase"])
    t.noted("term")
    t.see("order", t.texts())


@case
def deletion_during_post_start(t: Run) -> None:
    t.launch(pod(container(NOTES_TERM, lifecycle={"postStart": action("note hook; sleep 12; note hook done")})))
    t.noted("start")
    began = t.noted("hook")
    t.delete()
    t.took("hook until SIGTERM", t.noted("term") - began, 11.9, 25)


@case
def background_process_of_post_start(t: Run) -> None:
    hook = action("sleep 1000 >/dev/null 2>&1 & echo $! >/tmp/pid")
    t.start(pod(container(lifecycle={"postStart": hook})))
    t.see_outputs({"survives": "sleep 1; can kill -0 $(cat /tmp/pid)"})
