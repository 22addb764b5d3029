"""Leases, as leader election uses them."""

from kit import LEASE, case, lease, overlay

HELD = "spec: {holderIdentity: one, leaseDurationSeconds: 15, leaseTransitions: 0, renewTime: '2020-01-01T00:00:00.123456Z'}"


@case
def acquire_and_renew(t):
    t.get(LEASE + "/a")
    first = t.create(lease("a", HELD), "spec!")
    t.put(LEASE + "/a", overlay(first.body, {"spec": {"renewTime": "2020-01-01T00:00:02.000000Z"}}), "spec!")


@case
def one_of_two_takes_over(t):
    first = t.make(lease("a", HELD))
    for name in ("two", "three"):
        t.put(LEASE + "/a", overlay(first.body, {"spec": {"holderIdentity": name}}), "spec.holderIdentity")


@case
def put_creates_but_does_not_overwrite(t):
    t.put(LEASE + "/a", lease("a", HELD), "spec.holderIdentity")
    t.put(LEASE + "/a", lease("a", HELD, "spec: {holderIdentity: two}"))


@case
def refused_values(t):
    t.create(lease("a", "spec: {leaseDurationSeconds: 0, leaseTransitions: -1}"))
    t.create(lease("a", "spec: {renewTime: '2020-01-01T00:00:00Z'}"))
