"""Nodes that lose their power: n2 for about 100 s, and n3 for less time than the control plane needs to notice."""

from api import Json, now, wait
from kit import Run, condition, loses, state
from manifests import CLAIM, EMPTY_DIR, LISTENS, MEMORY, PORT, container, pod

# The control plane waits 50 s after the last heartbeat, which is up to 10 s old, and checks every 5 s.
DETECTION = (35, 75)


def start_server(t: Run, node: str) -> Json:
    t.workload("statefulsets", "db", pod(container("serve; stay", readinessProbe=LISTENS), node=node))
    return t.ready("db-0")


def rebooted(t: Run, old: Json) -> Json:
    """Returns a pod when it is ready with another container than before."""

    def runs_again(each: Json) -> bool:
        is_new = each["metadata"]["uid"] != old["metadata"]["uid"]
        restarted = any(status["restartCount"] for status in each["status"].get("containerStatuses", []))
        return (is_new or restarted) and condition(each, "Ready") == "True"

    return t.until("the return", runs_again, old["metadata"]["name"], limit=120)


def see_reboot(t: Run, node: str, seconds: float) -> None:
    volumes = {"empty": EMPTY_DIR, "memory": MEMORY}
    init = container("count /empty/inits", "init")
    main = container("count /empty/starts; count /memory/starts; count /starts; stay")
    t.workload("statefulsets", "db", pod(main, node=node, volumes=volumes, initContainers=[init]))
    old = t.ready("db-0")
    t.exec("until [ -e /starts ]; do sleep 0.1; done", "db-0")
    t.sleep_until(t.power_off() + seconds)
    t.power_on()
    rebooted(t, old)
    t.exec("until [ -e /starts ]; do sleep 0.1; done", "db-0")
    files = {
        "runs of the init container in the emptyDir": "/empty/inits",
        "starts in the emptyDir": "/empty/starts",
        "starts in the memory emptyDir": "/memory/starts",
        "starts in the root file system": "/starts",
    }
    t.see_outputs({name: f"wc -l <{file}" for name, file in files.items()}, "db-0")


@loses("n2")
def connections(t: Run) -> None:
    address = start_server(t, "n2")["status"]["podIP"]
    # The idle connection reads from a pipe that stays open, and nc ends when the server closes or resets it.
    idle = f"mkfifo /tmp/pipe; nc {address} {PORT} <>/tmp/pipe | while read -r line; do note open; done; note closed"
    t.start(pod(container(f"({idle}) & stay")))
    t.noted("open")
    lost = t.power_off()
    t.see_outputs({"a new connection": f"call {address}"})
    t.sleep_until(lost + 30)
    t.see("an idle connection ends within 30 s", bool(t.times("closed")))


@loses("n2")
def node_status(t: Run) -> None:
    start_server(t, "n2")
    lost = t.power_off()

    def node() -> Json:
        return t.api.expect_success("GET", "/api/v1/nodes/n2")

    wait("an unready node", lambda: condition(node(), "Ready") != "True", limit=100)
    t.took("until the node is not ready", now() - lost, *DETECTION)
    t.sleep_until(now() + 15)
    t.see("Ready of the node", condition(node(), "Ready"))


@loses("n2")
def taints(t: Run) -> None:
    t.sleep_until(t.power_off() + DETECTION[1] + 10)
    spec = t.api.expect_success("GET", "/api/v1/nodes/n2")["spec"]
    t.see("taints", sorted(f"{each['key']}:{each['effect']}" for each in spec.get("taints", [])))


@loses("n2")
def pod_status(t: Run) -> None:
    start_server(t, "n2")
    lost = t.power_off()
    t.until("unreadiness", lambda each: condition(each, "Ready") != "True", "db-0", limit=100)
    t.took("until the pod is not ready", now() - lost, *DETECTION)
    t.sleep_until(lost + 90)
    held = t.get("pods", "db-0")
    t.see("phase", held["status"]["phase"])
    t.see("container", [[state(each["state"]), each["ready"]] for each in held["status"].get("containerStatuses", [])])
    t.see("is terminating", "deletionTimestamp" in held["metadata"])


@loses("n2")
def service_and_name(t: Run) -> None:
    t.service("db", clusterIP="None")
    t.service("all", "db", clusterIP="None", publishNotReadyAddresses=True)
    address = t.service("web", "db")
    start_server(t, "n2")
    t.start(pod(container(f"PAUSE=1; track name records db-0.db; track reply call {address}; stay")))
    t.noted("name 1")
    t.noted("reply db-0")
    lost = t.power_off()
    t.took("until its name is gone", t.noted("name 0", after=lost, limit=100) - lost, *DETECTION)
    t.took("until its Service refuses", t.noted("reply refused", after=lost, limit=100) - lost, *DETECTION)
    t.see_outputs({"records with publishNotReadyAddresses": "records all"})


@loses("n2")
def deployment_waits(t: Run) -> None:
    t.workload("deployments", "web", pod(node="n2"))
    old = t.ready(wait("the pod", lambda: t.pods("web"))[0]["metadata"]["name"])
    t.sleep_until(t.power_off() + 100)
    t.see("replaced within 100 s", [each["metadata"]["uid"] for each in t.pods("web")] != [old["metadata"]["uid"]])


@loses("n2")
def deleted_pod_stays(t: Run) -> None:
    t.workload("statefulsets", "db", pod(node="n2", terminationGracePeriodSeconds=1))
    old = t.ready("db-0")
    lost = t.power_off()
    t.delete("db-0")
    t.sleep_until(lost + 90)
    t.see("still there after 90 s", t.get("pods", "db-0").get("metadata", {}).get("uid") == old["metadata"]["uid"])
    t.power_on()
    t.see("same pod after the reboot", rebooted(t, old)["metadata"]["uid"] == old["metadata"]["uid"])


@loses("n2")
def long_reboot(t: Run) -> None:
    see_reboot(t, "n2", 90)


@loses("n3")
def short_reboot(t: Run) -> None:
    see_reboot(t, "n3", 5)


@loses("n3")
def identity_after_a_reboot(t: Run) -> None:
    old = start_server(t, "n3")
    t.power_off()
    t.power_on()
    new = rebooted(t, old)
    restarts = new["status"]["containerStatuses"][0]["restartCount"]
    t.see("same pod", new["metadata"]["uid"] == old["metadata"]["uid"])
    t.see("restarts", restarts)
    t.see("last state", t.last_state("db-0") if restarts else None)


@loses("n3")
def address_after_a_reboot(t: Run) -> None:
    old = start_server(t, "n3")
    t.power_off()
    t.power_on()
    t.see("same address", rebooted(t, old)["status"]["podIP"] == old["status"]["podIP"])


@loses("n3")
def fs_group_after_a_reboot(t: Run) -> None:
    # Holdfast cuts the power only under volumes that can lose their unsynced data.
    t.claim(storageClassName="fuse")
    context = {"runAsUser": 999, "fsGroup": 2000}
    t.workload(
        "statefulsets", "db", pod(node="n3", volumes={"data": CLAIM, "empty": EMPTY_DIR}, securityContext=context)
    )
    old = t.ready("db-0")
    t.exec("mkdir -m 700 /data/db /empty/db; chmod g-s /data/db /empty/db; sync /data/db /data", "db-0")
    t.power_off()
    t.power_on()
    rebooted(t, old)
    t.see_outputs({"in the claim": "owner /data/db", "in the emptyDir": "owner /empty/db"}, "db-0")


@loses("n3")
def bare_pods_after_a_reboot(t: Run) -> None:
    t.launch(pod(node="n3", restartPolicy="Never"), "never")
    old = t.start(pod(node="n3"))
    t.ready("never")
    t.power_off()
    t.power_on()
    t.see("restarts with Always", rebooted(t, old)["status"]["containerStatuses"][0]["restartCount"])
    status = t.finished("never")["status"]
    t.see("with restartPolicy Never", [status["phase"], state(status["containerStatuses"][0]["state"])])
