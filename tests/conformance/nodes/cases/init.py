"""Init containers and sidecars."""

from kit import Run, case, condition, slow, state
from manifests import EMPTY_DIR, action, container, pod, probe, sidecar


def stops_slowly(name: str) -> str:
    return f"trap 'note {name} term; sleep 1; note {name} end; exit 0' TERM; note {name}; idle"


@case
def order(t: Run) -> None:
    inits = [
        container("note first; sleep 1; note first end", "first"),
        sidecar(
            "sleep 2; note side up; touch /tmp/up; stay", "side", startupProbe=probe("ls /tmp/up", failureThreshold=60)
        ),
        container("note last", "last"),
    ]
    status = t.start(pod(container("note main; stay"), initContainers=inits))["status"]
    t.noted("main")
    t.see("order", t.texts())
    t.see(
        "statuses", [[state(each["state"]), each["ready"], each["started"]] for each in status["initContainerStatuses"]]
    )


@case
def status_while_initialising(t: Run) -> None:
    t.launch(pod(initContainers=[container("stay", "first"), container("true", "second")]))
    t.status(lambda status: "running" in status["state"], "first")
    running = t.get()
    status = running["status"]
    t.see("phase", status["phase"])
    t.see("conditions", {kind: condition(running, kind) for kind in ("Initialized", "Ready")})
    t.see("states", [state(each["state"]) for each in status["initContainerStatuses"] + status["containerStatuses"]])
    t.see("has an address", "podIP" in status)


@case
def condition_of_the_sandbox(t: Run) -> None:
    t.see("PodReadyToStartContainers", condition(t.start(pod()), "PodReadyToStartContainers"))


@case
def failure_without_restarts(t: Run) -> None:
    t.launch(pod(initContainers=[container("exit 2", "first")], restartPolicy="Never"))
    status = t.finished()["status"]
    t.see("phase", status["phase"])
    t.see("states", [state(each["state"]) for each in status["initContainerStatuses"] + status["containerStatuses"]])


@slow
def back_off(t: Run) -> None:
    inits = [container("note first", "first"), container("note second; [ $(count /data/starts) = 4 ]", "second")]
    t.launch(pod(initContainers=inits, volumes={"data": EMPTY_DIR}))
    t.took("second pause", t.noted("second", 3) - t.noted("second", 2), 8, 35)
    t.took("third pause", t.noted("second", 4) - t.noted("second", 3), 18, 50)
    t.see("restart counts", [each["restartCount"] for each in t.ready()["status"]["initContainerStatuses"]])
    t.see("runs of the first", len(t.times("first")))


@case
def no_rerun_after_a_container_restart(t: Run) -> None:
    main = container("note main; [ $(count /data/starts) = 1 ] || stay")
    t.launch(pod(main, initContainers=[container("note init", "init")], volumes={"data": EMPTY_DIR}))
    t.noted("main", 2)
    t.see("order", t.texts())


@case
def stop_order_of_sidecars(t: Run) -> None:
    sidecars = [sidecar(stops_slowly(name), name) for name in ("first", "second")]
    t.start(pod(container(stops_slowly("main")), initContainers=sidecars))
    for name in ("first", "second", "main"):
        t.noted(name)
    t.delete()
    t.noted("first end")
    t.see("order", t.texts()[3:])


@case
def pre_stop_of_a_sidecar(t: Run) -> None:
    side = sidecar(stops_slowly("side"), "side", lifecycle={"preStop": action("note hook")})
    t.start(pod(container("trap 'sleep 6; note main end; exit 0' TERM; note main; idle"), initContainers=[side]))
    t.noted("main")
    t.noted("side")
    t.delete()
    t.noted("side end")
    t.see("order", t.texts()[2:])


@case
def sidecar_after_the_grace_period(t: Run) -> None:
    side = sidecar("trap 'note side term' TERM; note side; idle", "side")
    main = container("trap 'note main term' TERM; note main; idle")
    t.start(pod(main, initContainers=[side], terminationGracePeriodSeconds=5))
    t.noted("main")
    t.noted("side")
    t.delete()
    t.gone()
    t.see("the sidecar gets SIGTERM", bool(t.times("side term")))


@case
def sidecar_ends_with_the_main_container(t: Run) -> None:
    side = sidecar("trap 'note side term; exit 7' TERM; touch /data/up; idle", "side")
    main = container("until [ -e /data/up ]; do sleep 0.2; done; note main end")
    t.launch(pod(main, initContainers=[side], restartPolicy="Never", volumes={"data": EMPTY_DIR}))
    t.see("sidecar", state(t.status(lambda status: "terminated" in status["state"], "side")["state"]))
    t.see("phase", t.finished()["status"]["phase"])
    t.noted("side term")
    t.see("order", t.texts())


@case
def sidecar_restarts_and_counts_for_readiness(t: Run) -> None:
    script = "[ $(count /data/starts) = 1 ] || stay; until [ -e /data/up ]; do sleep 0.2; done"
    side = sidecar(script, "side", readinessProbe=probe("false"))
    main = container("touch /data/up; stay")
    t.launch(pod(main, initContainers=[side], restartPolicy="Never", volumes={"data": EMPTY_DIR}))
    t.status(lambda status: status["restartCount"] and "running" in status["state"], "side")
    t.see("restarts of the main container", t.status(lambda status: status["ready"])["restartCount"])
    t.see("Ready", condition(t.get(), "Ready"))
