# Whether it replaces the pods after the annotation restartedAt has changed.
restarts: true
# Another one replaces its own pod.
build: 1
