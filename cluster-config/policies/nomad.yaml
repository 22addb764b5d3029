# How Nomad treats the allocations of a silent node, for `holdfast experiment compare`.
# A node is lost after the TTL of its heartbeat and a grace of 10 s. With up to 500 nodes, each TTL is drawn between 10 and 20 s
# (nomad/heartbeat.go). That makes 20 to 30 s, of which the rules take the mean.
- name: Nomad, no disconnect block
  lostAfter: 25s
  replace: true
  source: https://developer.hashicorp.com/nomad/docs/job-specification/disconnect
- name: Nomad, replace = false
  lostAfter: 25s
  replace: false
  source: https://developer.hashicorp.com/nomad/docs/job-specification/disconnect
