# How Docker Swarm treats the tasks of a silent node, for `holdfast experiment compare`.
# A node is down after three heartbeat periods of 5 s (manager/dispatcher/dispatcher.go). The new task then waits for the restart
# delay of 5 s (manager/orchestrator/restart/restart.go, api/defaults/service.go).
- name: Swarm
  lostAfter: 20s
  replace: true
  source: https://github.com/moby/swarmkit/blob/master/manager/dispatcher/dispatcher.go
