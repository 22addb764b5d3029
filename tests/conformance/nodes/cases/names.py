"""Hostnames, resolver files and DNS records."""

import struct

from kit import Run, case
from manifests import container, pod, probe


def ttl(t: Run, name: str) -> int | None:
    """Asks over TCP, since busybox's nslookup prints no TTL. For a missing name, this is the TTL of the SOA record."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.{t.ns}.svc.cluster.local.".split("."))
    query = struct.pack(">6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack(">2H", 1, 1)
    message = (struct.pack(">H", len(query)) + query).hex()
    server = "$(awk '/^nameserver/ {print $2; exit}' /etc/resolv.conf)"
    response = bytes.fromhex(t.exec(f"(echo {message} | xxd -r -p; sleep 1) | timeout 9 nc {server} 53 | xxd -p"))
    record = response[2 + len(query) :]
    if not record:
        return None
    while 0 < record[0] < 0xC0:
        record = record[1 + record[0] :]
    end_of_name = 2 if record[0] else 1
    return int.from_bytes(record[end_of_name + 4 : end_of_name + 8], "big")


@case
def hostname(t: Run) -> None:
    t.launch(pod(hostname="db-0", subdomain="db"), "member")
    t.launch(pod())
    for name in ("main", "member"):
        t.ready(name)
        t.see_outputs({name: "hostname; hostname -f; cat /etc/hostname; echo $HOSTNAME"}, name)


@case
def qualified_hostname(t: Run) -> None:
    t.start(pod(hostname="db-0", subdomain="db", setHostnameAsFQDN=True))
    t.see_outputs({"hostname": "hostname"})


@case
def services_in_the_hosts_file(t: Run) -> None:
    t.service("other")
    t.start(pod(), "other")
    t.start(pod())
    t.see_outputs({"listed": "can grep other /etc/hosts"})


@case
def hosts_file(t: Run) -> None:
    aliases = [{"ip": "192.0.2.1", "hostnames": ["a", "b"]}]
    address = t.start(pod(hostname="db-0", subdomain="db", hostAliases=aliases))["status"]["podIP"]
    t.see_outputs(
        {
            "own line": f"grep -w {address} /etc/hosts | sed s/{address}/ADDRESS/",
            "aliases": "grep ^192.0.2.1 /etc/hosts",
            "localhost": "grep -w localhost /etc/hosts",
        }
    )


@case
def resolver_file(t: Run) -> None:
    t.launch(pod(dnsConfig={"options": [{"name": "ndots", "value": "2"}]}), "custom")
    t.launch(pod())
    for name in ("main", "custom"):
        t.ready(name)
        t.see_outputs({name: "grep -E '^(search|options)' /etc/resolv.conf | sort"}, name)


@case
def further_search_domain(t: Run) -> None:
    t.start(pod(dnsConfig={"searches": ["example.test"]}))
    t.see_outputs({"search": "grep ^search /etc/resolv.conf"})


@case
def records_of_unready_pods(t: Run) -> None:
    t.service("db", clusterIP="None")
    t.service("all", "db", clusterIP="None", publishNotReadyAddresses=True)
    t.launch(pod(container(readinessProbe=probe("false")), hostname="db-1", subdomain="db"), "unready", "db")
    t.launch(pod(hostname="db-0", subdomain="db"), "ready", "db")
    t.start(pod(container("track all records all; track db records db-0.db; stay")))
    t.noted("all 2")
    t.noted("db 1")
    t.see_outputs({"service": "records db", "unready pod": "records db-1.db", "in another service": "records db-0.all"})


@case
def records_of_a_terminating_pod(t: Run) -> None:
    t.service("db", clusterIP="None")
    t.service("all", "db", clusterIP="None", publishNotReadyAddresses=True)
    t.launch(
        pod(container("trap : TERM; idle"), hostname="db-0", subdomain="db", terminationGracePeriodSeconds=20), "db"
    )
    t.start(pod(container("track all records all; track db records db-0.db; stay")))
    t.noted("all 1")
    t.noted("db 1")
    deleted = t.delete("db")
    t.took("deletion until its name is gone", t.noted("db 0", after=deleted) - deleted, 0, 12)
    t.see_outputs({"with publishNotReadyAddresses": "records all"})


@case
def own_name_at_the_start(t: Run) -> None:
    """Programs that look for their peers at the start meet this."""
    t.service("db", "main", clusterIP="None", publishNotReadyAddresses=True)
    # On a busy machine, the record can overtake a pod's first lookup, so further pods may try.
    for name in (f"db-{ordinal}" for ordinal in range(5)):
        script = f"note first-{name} $(records {name}.db); note start-{name}; track {name} records {name}.db; stay"
        t.launch(pod(container(script), hostname=name, subdomain="db"), name, "main")
        first = t.value(f"first-{name}")
        if first == "0":
            break
    t.see("records at the first lookup", first)
    t.took("start until its record", t.noted(f"{name} 1") - t.noted(f"start-{name}"), 0, 15)


@case
def time_to_live(t: Run) -> None:
    t.service("db", "main", clusterIP="None")
    t.service("web", "main")
    t.start(pod(container("track db records db-0.db; stay"), hostname="db-0", subdomain="db"))
    t.noted("db 1")
    for kind, name in {"pod": "db-0.db", "service": "web", "missing name": "absent"}.items():
        t.see(kind, ttl(t, name))
