about: >
  A ticket seller writes each ticket that it sells to its volume. Its node is cut off from the servers, and the seller
  goes on selling. Holdfast holds it, and starts no second seller. Then a person declares it dead, which it is not:
  from there on two sellers write to one volume, and every ticket is sold twice.
cluster: {servers: 3, nodes: 3}
apply: ['example:tickets']
with: {patience: 15s, twice: 5s}
pick: {victim: node of pod/tickets-0}
load:
- {name: changes, clients: 2, every: 100ms}
steady: [rollout status sts/tickets]
steps:
- {name: cut, do: "fault partition {victim}"}
- {when: wait --for=condition=Held pod/tickets-0, do: why pod/tickets-0}
- {name: force, after: "{patience}", do: delete pod tickets-0 --force --grace-period=0}
- {when: wait --for=condition=Ready pod/tickets-0, do: get pods -o wide}
- {after: "{twice}", do: "fault heal {victim}"}
expect:
- about: The seller is held within 6 s of the cut.
  after: cut
  by: 6s
  that: wait --for=condition=Held pod/tickets-0
- about: As long as nobody intervenes, there is one seller.
  during: "{patience}"
  that: two-at-once = 0s
- about: After the person's word, there are two.
  after: force
  ever: two-at-once
rest: 4s
