# How Docker Swarm treats the tasks of a silent node, for `holdfast compare`.
# A node is down after three heartbeat periods of 5 s.
- name: Swarm
  lostAfter: 15s
  replace: true
  source: https://github.com/moby/swarmkit/blob/master/manager/dispatcher/dispatcher.go
