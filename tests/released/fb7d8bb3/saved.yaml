about: "The events of `holdfast check`, one after another."
seed: 1
cluster: {servers: 1, nodes: 1, pull: false}
apply:
- "./store.yaml"
setup:
- {do: rollout status sts/store --timeout 300s}
pick: {primary: {pod: {primaryOf: writes}}}
load:
- {name: writes, every: 250ms, in: pods -l app=store -c main, password: {key: WORD, secret: login}, port: 7000, recipe: "./recipe.yaml", timeout: 20s, user: admin}
steps:
- {at: 3s, pick: [primary], do: "fault crash pod/{primary} --no-backoff"}
- {after: 5s, pick: [primary], when: recovers, within: 180s, do: "fault pause pod/{primary} --for 2s"}
expect:
- {always: writes, is: acknowledged-kept}
- {end: recovers}
rest: 5s
