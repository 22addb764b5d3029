# How Nomad treats the allocations of a silent node, for `holdfast compare`.
# A node is lost after the TTL of its heartbeat, which is 10 s at least, and a grace of 10 s.
- name: Nomad, no disconnect block
  lostAfter: 20s
  replace: true
  source: https://developer.hashicorp.com/nomad/docs/job-specification/disconnect
- name: Nomad, replace = false
  lostAfter: 20s
  replace: false
  source: https://developer.hashicorp.com/nomad/docs/job-specification/disconnect
