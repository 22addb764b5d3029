about: >
  A node is cut off for {cut}, and the policy `{exit} after {delay}` decides about its pod. Sweep `lease`, `delay` and `exit`
  to see how they change the time without service.
cluster: {servers: 1, nodes: 3, lease: '{lease}'}
with: {lease: 2s, delay: 0s, exit: power-off, cut: 15s}
policy: '{exit} after {delay}'
sets: {db: 1}
steady: [rollout status sts/db]
steps:
- {do: 'fault partition node of pod/db-0 --for {cut}'}
rest: 2s
