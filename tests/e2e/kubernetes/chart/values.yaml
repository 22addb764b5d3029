# A change of the greeting replaces all pods.
greeting: hello
front:
  replicas: 1
# Whether the account of the pods gets a role.
role: true
