# The commands are lists, because the image of etcd has no shell. Each member answers reads from its own data.
port: 2379
logins:
- {user: root, password: [$ETCD_ROOT_PASSWORD, $ROOT_PASSWORD]}
- {user: $ETCDCTL_USER, password: $ETCDCTL_PASSWORD}
# etcdctl exits if a flag and its variable are both set. Other variables change its output. Those for TLS stay.
env:
  ETCDCTL_API: '3'
  ETCDCTL_COMMAND_TIMEOUT: null
  ETCDCTL_DEBUG: null
  ETCDCTL_DISCOVERY_SRV: null
  ETCDCTL_DISCOVERY_SRV_NAME: null
  ETCDCTL_ENDPOINTS: null
  ETCDCTL_HEX: null
  ETCDCTL_PASSWORD: null
  ETCDCTL_USER: '$(DB_USER):$(DB_PASSWORD)'
  ETCDCTL_WRITE_OUT: null
denied: 'authentication failed|user name is empty|permission denied'
add: [etcdctl, '--endpoints=$(POD_IP):$(PORT)', --command-timeout=2s, put, 'holdfast/$(VALUE)', '$(VALUE)']
read: [etcdctl, '--endpoints=$(POD_IP):$(PORT)', get, --consistency=s, --print-value-only, --prefix, holdfast/]
primary: [etcdctl, '--endpoints=$(POD_IP):$(PORT)', endpoint, status]
# The columns "is leader" and "is learner".
primaryPrints: ', true, false, '
# It waits for a socket that does not exist.
idle: [etcdctl, --endpoints=unix://nowhere, watch, nothing]
