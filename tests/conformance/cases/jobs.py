"""Jobs, cron jobs and daemon sets, before any pod runs."""

from kit import DAEMON_SET, JOB, POD, TABLE, case, cron_job, daemon_set, job

RUNNING = "spec: {suspend: false}"
CONDITIONS = "status.conditions[].type status.conditions[].status status.conditions[].reason"


@case
def defaults(t):
    t.create(job("queue", "spec: {parallelism: 2}"), "metadata.labels spec.completions spec.parallelism")
    t.create(cron_job("tick"), "metadata.generation spec")
    t.create(daemon_set("logs"), "metadata.generation spec")


@case
def columns(t):
    for thing in (job("queue", "spec: {parallelism: 2}"), cron_job("tick"), daemon_set("logs")):
        t.make(thing)
        cells = "rows[0].cells[2]" if thing["kind"] == "Job" else "rows[0].cells"
        t.get(f"{t.home(thing)}/{thing['metadata']['name']}", f"columns {cells}", headers=TABLE)


@case
def invalid_jobs(t):
    t.create(job("a", "spec: {backoffLimit: -1, completionMode: Sorted}"))
    t.create(job("a", "spec: {parallelism: 2, completionMode: Indexed}"))
    t.create(job("a", "spec: {manualSelector: true, selector: {matchLabels: {app: other}}}"))
    t.make(job("a"))
    t.patch(JOB + "/a", "spec: {completions: 2}")


@case
def invalid_cron_jobs_and_daemon_sets(t):
    for schedule in ("* * * *", "0 0 * * 7", "0 0 L * *", "TZ=UTC 0 0 * * *"):
        t.create(cron_job("a", f"spec: {{schedule: '{schedule}'}}"))
    t.create(cron_job("a" * 53))
    t.create(cron_job("a", "spec: {concurrencyPolicy: Queue}"))
    t.create(daemon_set("a", "spec: {updateStrategy: {rollingUpdate: {maxUnavailable: 0}}}"))
    t.make(daemon_set("a"))
    t.patch(DAEMON_SET + "/a", "spec: {selector: {matchLabels: {x: a}}, template: {metadata: {labels: {x: a}}}}")


@case
def pod_of_an_indexed_job(t):
    t.make(job("a", RUNNING, "spec: {completions: 2, completionMode: Indexed}"))
    t.wait(JOB + "/a", lambda a: a["status.active"] == 1)
    t.get(POD, "items[].metadata.labels items[].spec.hostname items[].metadata.ownerReferences")


@case
def suspended_resumed_and_too_late(t):
    t.make(job("a", "spec: {activeDeadlineSeconds: 1}"))
    t.wait(JOB + "/a", lambda a: a["status.conditions"])
    t.get(JOB + "/a", f"{CONDITIONS} status.startTime status.active")
    t.patch(JOB + "/a", RUNNING)
    t.wait(JOB + "/a", lambda a: "Failed" in a["status.conditions[].type"])
    t.get(JOB + "/a", f"{CONDITIONS} status.startTime status.completionTime status.failed")
