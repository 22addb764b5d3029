# A node of the sets of this cluster is cut off while a server is lost and people go on working:
#   holdfast up -f cluster-config/examples/web.yaml --detach
#   holdfast experiment run cluster-config/scenarios/partition.yaml
# Each step is a command line. When all are done, their faults end, and the checkers judge the log of the servers.
# The simulator takes the same file: holdfast experiment simulate cluster-config/scenarios/partition.yaml --trace
sets: {web: 3}
steps:
- at: 0s
  do: fault partition n1 --for 15s
- at: 2s
  do: fault kill s1
- at: 5s
  do: scale statefulset web --replicas=5
- at: 10s
  do: fault restart s1
- at: 16s
  do: fault restart n2 --new-boot
- at: 18s
  do: scale statefulset web --replicas=3
rest: 10s
