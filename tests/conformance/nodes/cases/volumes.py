"""Owners and modes of volumes."""

from api import Json
from kit import Run, case
from manifests import CLAIM, CONFIG_MAP, EMPTY_DIR, MEMORY, SECRET, container, field_ref, mount, pod

USER = {"runAsUser": 999, "runAsGroup": 998}
GROUP = {**USER, "fsGroup": 2000}
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
FILE = "owner word; can cat word"
PRIVATE_FILES = "mkdir /data/db; touch /data/db/file; chmod 600 /data/db/file; chmod 700 /data/db; chmod g-s /data/db"
PRIVATE_OWNERS = {"directory": "owner /data/db", "file": "owner /data/db/file"}


def see_directories(t: Run, context: Json) -> None:
    host = {"hostPath": {"path": f"/var/lib/{t.ns}", "type": "DirectoryOrCreate"}}
    volumes = {"empty": EMPTY_DIR, "memory": MEMORY, "host": host}
    t.start(pod(volumes=volumes, securityContext=context))
    t.see_outputs({name: f"owner /{name}; can touch /{name}/new" for name in volumes})


def see_claim(t: Run, context: Json) -> None:
    t.claim()
    t.start(pod(volumes={"data": CLAIM}, securityContext=context))
    t.see_outputs({"root": "owner /data", "content": "ls -A /data", "writable": "can touch /data/new"})


def see_files(t: Run, script: str, context: Json, **mode: int) -> None:
    t.config()
    sources = {
        "configMap": CONFIG_MAP["configMap"],
        "secret": SECRET["secret"],
        "downwardAPI": {"items": [{"path": "word", **field_ref("metadata.name")}]},
        "projected": {"sources": [{"secret": {"name": "config", "items": [{"key": "word", "path": "word"}]}}]},
    }
    volumes = {kind.lower(): {kind: source | mode} for kind, source in sources.items()}
    t.start(pod(volumes=volumes, securityContext=context))
    t.see_outputs({name: f"cd /{name}; {script}" for name in volumes})


def see_next_mount(t: Run, context: Json, next_context: Json) -> None:
    t.claim()
    t.start(pod(volumes={"data": CLAIM}, securityContext=context), "first")
    t.exec(PRIVATE_FILES, "first")
    t.delete("first")
    t.gone("first")
    t.start(pod(volumes={"data": CLAIM}, securityContext=next_context))
    t.see_outputs({"root": "owner /data", **PRIVATE_OWNERS})


@case
def directories_of_a_user(t: Run) -> None:
    see_directories(t, USER)


@case
def directories_with_fs_group(t: Run) -> None:
    see_directories(t, GROUP)


@case
def new_claim_of_a_user(t: Run) -> None:
    see_claim(t, USER)


@case
def new_claim_with_fs_group(t: Run) -> None:
    see_claim(t, GROUP)


@case
def files_by_default(t: Run) -> None:
    see_files(t, FILE, {})


@case
def private_files_of_a_user(t: Run) -> None:
    see_files(t, FILE, USER, defaultMode=0o400)


@case
def private_files_with_fs_group(t: Run) -> None:
    see_files(t, FILE, GROUP, defaultMode=0o600)


@case
def directories_of_files(t: Run) -> None:
    see_files(t, "owner . ..data", {})


@case
def directories_of_files_with_fs_group(t: Run) -> None:
    see_files(t, "owner . ..data", GROUP)


@case
def service_account_token(t: Run) -> None:
    contexts: Json = {"root": {}, "user": USER, "group": GROUP}
    for name, context in contexts.items():
        t.launch(pod(securityContext=context), name)
    for name in contexts:
        t.ready(name)
        t.see_outputs({name: f"cd {ACCOUNT}; owner token ca.crt namespace"}, name)


@case
def fs_group_at_the_next_mount(t: Run) -> None:
    see_next_mount(t, GROUP, GROUP)


@case
def fs_group_on_root_mismatch(t: Run) -> None:
    see_next_mount(t, GROUP, {**GROUP, "fsGroupChangePolicy": "OnRootMismatch"})


@case
def another_fs_group_on_root_mismatch(t: Run) -> None:
    see_next_mount(t, GROUP, {**GROUP, "fsGroup": 3000, "fsGroupChangePolicy": "OnRootMismatch"})


@case
def fs_group_at_a_container_restart(t: Run) -> None:
    t.claim()
    script = f"[ -e /data/db ] && stay; {PRIVATE_FILES}; mkdir -m 700 /empty/db; chmod g-s /empty/db"
    t.launch(pod(container(script), volumes={"data": CLAIM, "empty": EMPTY_DIR}, securityContext=GROUP))
    t.status(lambda status: status["restartCount"] and status["ready"])
    t.see_outputs({**PRIVATE_OWNERS, "directory in an emptyDir": "owner /empty/db"})


@case
def fs_group_of_a_read_only_claim(t: Run) -> None:
    t.claim()
    source = {"persistentVolumeClaim": {"claimName": "data", "readOnly": True}}
    t.start(pod(volumes={"data": source}, securityContext={"fsGroup": 2000}))
    t.see_outputs({"group": "stat -c %g /data", "writable": "can touch /data/new"})


@case
def read_only_mounts(t: Run) -> None:
    t.config()
    mounts = [mount("empty", readOnly=True), mount("config", readOnly=False), mount("secret")]
    main = container(volumeMounts=mounts, securityContext={"readOnlyRootFilesystem": True})
    t.start(pod(main, volumes={"empty": EMPTY_DIR, "config": CONFIG_MAP, "secret": SECRET}))
    files = ["/empty/a", "/config/a", "/secret/a", "/a", "/tmp/a", "/dev/shm/a", "/dev/termination-log"]
    t.see_outputs({file: f"can touch {file}" for file in [*files, "/etc/hosts", "/etc/hostname"]})


@case
def resolver_file_with_a_read_only_root(t: Run) -> None:
    t.start(pod(container(securityContext={"readOnlyRootFilesystem": True})))
    t.see_outputs({"writable": "can touch /etc/resolv.conf"})


@case
def layout_of_a_config_map(t: Run) -> None:
    t.config()
    nested = {"configMap": {"name": "config", "items": [{"key": "word", "path": "a/b", "mode": 0o755}]}}
    absent = {"configMap": {"name": "absent", "optional": True}}
    t.start(pod(volumes={"config": CONFIG_MAP, "nested": nested, "absent": absent}))
    entries = "ls -A /{} | grep -v '^[.][.].*[0-9]$'"
    t.see_outputs(
        {
            "entries": entries.format("config"),
            "entries of an absent one": entries.format("absent"),
            "links": "readlink /config/word; readlink /nested/a",
            "nested": "owner /nested/a /nested/a/b",
        }
    )


@case
def missing_source_that_nobody_mounts(t: Run) -> None:
    t.start(pod(container(volumeMounts=[]), volumes={"map": CONFIG_MAP, "secret": SECRET}))
    t.see("phase", t.get()["status"]["phase"])
