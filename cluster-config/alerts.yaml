# Example alerts for Prometheus. They expect jobs whose names begin with "holdfast". See docs/guide/monitoring.md.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastDown
        expr: up{job=~"holdfast.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
      - alert: HoldfastBlocked
        expr: holdfast_healthy == 0
        labels: {severity: critical}
        annotations:
          summary: "The main loop of {{ $labels.instance }} is blocked. Check its disk."
      - alert: HoldfastNoLeader
        expr: holdfast_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader. Its log names the servers that it cannot reach."
      - alert: HoldfastPodsHeld
        expr: max without (instance) (holdfast_held_pods and holdfast_raft_has_leader == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} pods are held, and are not replaced until their node returns or a person acts. Run holdfast why."
      - alert: HoldfastPodsMayRunTwice
        expr: max without (instance) (holdfast_former_pods and holdfast_raft_has_leader == 1) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} former copies of pods may still run beside their successors, and write to the same volumes. Run holdfast why."
      - alert: HoldfastNodesUnreachable
        expr: max without (instance) (holdfast_unreachable_nodes and holdfast_raft_has_leader == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes are unreachable. Run holdfast get nodes."
      - alert: HoldfastNodesStalled
        expr: max without (instance) (holdfast_stalled_nodes and holdfast_raft_has_leader == 1) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agents of {{ $value }} nodes only keep their leases, and restart no pod. Run holdfast why."
      - alert: HoldfastMemberUnreachable
        expr: holdfast_member_reachable == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.member }}."
      - alert: HoldfastMemberLags
        expr: holdfast_member_lag_entries > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} lacks {{ $value }} committed entries."
      - alert: HoldfastLeaderChangesOften
        expr: increase(holdfast_raft_leader_changes_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "The leader changes often. Check the disks and the network of the servers."
      - alert: HoldfastRequestsFail
        expr: sum without (method, code) (rate(holdfast_requests_total{method=~"holdfast.v1.*", code=~"Internal|Unavailable|DeadlineExceeded|DataLoss"}[5m]))
          / sum without (method, code) (rate(holdfast_requests_total{method=~"holdfast.v1.*"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 5% of the calls of clients fail on {{ $labels.instance }}."
      - alert: HoldfastDiskAlmostFull
        expr: holdfast_journal_free_bytes / holdfast_journal_capacity_bytes < 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Less than 10% of the disk of {{ $labels.instance }} is free. The process ends when it is full."
      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, rate(holdfast_journal_sync_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs of the journal take more than 250 ms on {{ $labels.instance }}."
      - alert: HoldfastSnapshotOverdue
        expr: holdfast_snapshot_age_seconds > 3600 and holdfast_journal_size_bytes > 1e9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The journal of {{ $labels.instance }} is large, and no snapshot shortens it."
      - alert: HoldfastClocksDiffer
        expr: abs(holdfast_member_clock_offset_seconds) > 1 or abs(holdfast_agent_clock_offset_seconds) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from that of a server by {{ $value }} s."
      - alert: HoldfastAgentDisconnected
        expr: holdfast_agent_connected == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reaches no leader. Its pods keep running."
      - alert: HoldfastHeartbeatsMissed
        expr: increase(holdfast_agent_missed_heartbeats_total[10m]) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} misses heartbeats, so its pods may be held soon."
      - alert: HoldfastContainersRestart
        expr: increase(holdfast_agent_container_restarts_total[15m]) > 2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Containers keep restarting on {{ $labels.instance }}. Run holdfast get pods -A."
      - alert: HoldfastProcessRestarts
        expr: changes(process_start_time_seconds{job=~"holdfast.*"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting. Its log says why."
      - alert: HoldfastOpenFilesAlmostUsedUp
        expr: process_open_fds{job=~"holdfast.*"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors."
