"""Changes of ConfigMaps, Secrets and labels that a pod has mounted."""

from api import Json, now
from kit import Run, case, slow, state
from manifests import CONFIG_MAP, EMPTY_DIR, SECRET, container, field_ref, mount, pod

READER = container("track word cat /config/word; stay", env=[{"name": "PAUSE", "value": "0.5"}])
FROM_CONFIG_MAP = [{"name": "WORD", "valueFrom": {"configMapKeyRef": {"name": "config", "key": "word"}}}]


def start_reader(t: Run, source: Json) -> None:
    """Starts a pod, and lets the syncs that follow its start pass: each of them would update the volume."""
    t.config()
    t.start(pod(READER, volumes={"config": source}))
    t.noted("word old")
    t.sleep_until(now() + 10)


def change(t: Run) -> float:
    return t.patch("configmaps", "config", data={"word": "new"})


@slow
def config_map(t: Run) -> None:
    start_reader(t, CONFIG_MAP)
    changed = change(t)
    t.took("delay", t.noted("word new", limit=120) - changed, 25, 105)


@slow
def secret(t: Run) -> None:
    start_reader(t, SECRET)
    changed = t.patch("secrets", "config", stringData={"word": "new"})
    t.took("delay", t.noted("word new", limit=120) - changed, 25, 105)


@slow
def annotating_the_pod_updates_at_once(t: Run) -> None:
    start_reader(t, CONFIG_MAP)
    t.sleep_until(change(t) + 3)
    annotated = t.patch("pods", "main", metadata={"annotations": {"poke": "1"}})
    t.took("annotation until the update", t.noted("word new", limit=120) - annotated, 0, 15)


@slow
def label(t: Run) -> None:
    source = {"downwardAPI": {"items": [{"path": "word", **field_ref("metadata.labels['app']")}]}}
    t.start(pod(READER, volumes={"config": source}), app="old")
    t.sleep_until(t.noted("word old") + 10)
    changed = t.patch("pods", "main", metadata={"labels": {"app": "new"}})
    t.took("delay", t.noted("word new", limit=120) - changed, 0, 15)


@case
def new_pod_gets_the_new_content(t: Run) -> None:
    t.config()
    t.start(pod(volumes={"config": CONFIG_MAP}), "first")
    change(t)
    t.launch(
        pod(container("note seen $(cat /config/word) $WORD; stay", env=FROM_CONFIG_MAP), volumes={"config": CONFIG_MAP})
    )
    t.see("file and variable", t.value("seen"))


@slow
def sub_path_and_variable_change_at_a_restart(t: Run) -> None:
    t.config()
    mounts = [mount("config"), mount("config", "/word", subPath="word"), mount("data")]
    script = """
        note seen $(cat /word) $WORD
        [ $(count /data/starts) = 1 ] || stay
        until [ $(cat /config/word) = new ]; do sleep 0.5; done
        note running $(cat /word)"""
    main = container(script, volumeMounts=mounts, env=FROM_CONFIG_MAP)
    t.start(pod(main, volumes={"config": CONFIG_MAP, "data": EMPTY_DIR}))
    t.value("seen")
    change(t)
    t.until("a restart", lambda each: each["status"]["containerStatuses"][0]["restartCount"], limit=120)
    t.see("subPath after the update of the volume", t.value("running"))
    t.see("subPath and variable after the restart", t.value("seen", 2))


@slow
def restart_updates_the_volume(t: Run) -> None:
    """The update races with the start of the container, so only its delay is observed."""
    t.config()
    script = "trap 'exit 0' TERM; note start; track word cat /config/word; crash_on_request"
    t.start(pod(container(script), volumes={"config": CONFIG_MAP}))
    t.sleep_until(t.noted("start") + 10)
    change(t)
    t.exec("touch /tmp/crash")
    restarted = t.noted("start", 2)
    t.took("restart until the new content", t.noted("word new", after=restarted, limit=120) - restarted, 0, 15)


@case
def missing_config_map_of_a_volume(t: Run) -> None:
    t.launch(pod(container("note start; stay"), volumes={"config": CONFIG_MAP}))
    t.status(lambda status: True)
    t.sleep_until(now() + 2)
    t.see("state", state(t.status(lambda status: True)["state"]))
    t.config()
    t.see("phase once it exists", t.ready()["status"]["phase"])
