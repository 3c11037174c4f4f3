# Alert rules for Prometheus, over the metrics of dc_server and dc_client (their -admin address, /metrics). The job label
# is taken to be one cluster, and one job of its own the proxies. Load them with rule_files; "for" and the bounds are
# starting points. What is down exposes nothing: the first group goes by the jobs' names, distcache for the servers and
# distcache-proxies for the proxies, as in daemons.md. Put yours there, and take out the job that there is none of.
groups:
  - name: distcache-up
    rules:
      - alert: DistcacheDown
        expr: up{job=~"distcache.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is down"
          description: "It is not running, or its -admin address can't be reached. A cluster goes on while a majority is up; the web server whose proxy it is does full handshakes."
      - alert: DistcacheAllDown
        expr: max by (job) (up{job=~"distcache.*"}) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "All of {{ $labels.job }} is down"
          description: "Nothing resumes: every handshake is a full one. If they run, what is between them and Prometheus is down."
      - alert: DistcacheNotScraped
        expr: absent(up{job="distcache"}) or absent(up{job="distcache-proxies"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus knows of no {{ $labels.job }}"
          description: "The job has another name in scrape_configs, no targets, or is gone: no other alert of it can fire."

  - name: distcache-server
    rules:
      - alert: DistcacheNoLeader
        expr: distcache_raft_has_leader == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: "Everything that this node is asked is answered DISCONNECTED. If all nodes say so, a majority of the voters is down or cut off; if one does, it is cut off."
      - alert: DistcacheMajorityDown
        expr: |
          sum by (job) (distcache_raft_voter) < floor(max by (job) (distcache_raft_members{kind="voter"}) / 2) + 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} voters left, fewer than a majority"
          description: "Everything is answered DISCONNECTED. Start the nodes that are down: it recovers by itself when a majority is up."
      - alert: DistcacheOneFailureFromStopping
        expr: |
          sum by (job) (distcache_raft_voter) == floor(max by (job) (distcache_raft_members{kind="voter"}) / 2) + 1
            and on (job) max by (job) (distcache_raft_members{kind="voter"}) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} voters left, and needs all of them"
          description: "Bring the missing nodes back, or replace those that are gone: dc_admin members, dc_admin remove."
      - alert: DistcacheDiverged
        expr: max by (job) (distcache_raft_diverged) == 1
        labels: {severity: critical}
        annotations:
          summary: "Members of {{ $labels.job }} have different data"
          description: "dc_admin check names them. A member that differs from a majority has stopped, and its log gives the command that makes it rejoin."
      - alert: DistcacheNodeNotServing
        expr: distcache_raft_role{role=~"joining|removed|stopped"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $labels.role }}"
          description: "dc_admin status on that node says why."
      - alert: DistcacheLeaderUnsteady
        expr: increase(distcache_raft_leader_changes_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} leaders in 15 minutes"
          description: "Requests wait at each change. Look for slow disks (DistcacheSlowLog), a lossy network, or too little processor time."
      - alert: DistcacheReplicaBehind
        expr: max by (job) (distcache_raft_applied_index) - on (job) group_right () distcache_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanize }} log entries behind"
          description: "It can't keep up, or is cut off from the leader. What it holds does not protect against the loss of another node."
      - alert: DistcacheUpgradeUnfinished
        expr: max by (job) (distcache_raft_level_held) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Some nodes of {{ $labels.job }} still run an earlier version"
          description: "dc_admin status names them. Until they are upgraded, the cluster does without what needs the later one."
      - alert: DistcacheVersionTooEarly
        expr: distcache_raft_reads_level < on (job) group_left () max by (job) (distcache_raft_level)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} runs a version that can't read what its cluster writes"
          description: "It gets nothing any more, and does not protect against the loss of another node. Start the later version there."
      - alert: DistcacheSlowLog
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(distcache_log_write_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes to the log of {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Every ADD and REMOVE waits for the log to be on the disks of a majority."
      - alert: DistcacheDiskNearlyFull
        expr: distcache_disk_nearly_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          description: "New sessions are refused while that is so for the leader or a majority; reads and removals go on. dc_admin status says what is free. Make room: it recovers by itself."
      - alert: DistcacheDiskFillsUp
        expr: distcache_disk_free_bytes < 2 * distcache_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free"
          description: "Soon new sessions will be refused. Make room, or let fewer sessions be kept (-sessions)."
      - alert: DistcacheDiskSlow
        expr: distcache_disk_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "Writes to the log take longer than -slow-disk. Its node hands leadership over if another's disk is quicker. Look at the disk before it fails."
      - alert: DistcacheFlushesStopped
        expr: |
          distcache_raft_applied_index - distcache_raft_flushed_index > 0
            and on (job, instance) increase(distcache_flush_duration_seconds_count[5m]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not write its state file"
          description: "Nothing is lost, as the log has it all; but the log can't be trimmed."
      - alert: DistcacheClockWrong
        expr: abs(distcache_clock_offset_seconds) > 5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.node }} is {{ $value | humanizeDuration }} from the other voters'"
          description: "One wrong clock changes nothing. When those of a majority are ahead, sessions expire early. Run NTP on all nodes."
      - alert: DistcacheFull
        expr: |
          distcache_sessions / (distcache_sessions_limit > 0) > 0.95
            or distcache_sessions_bytes / (distcache_sessions_bytes_limit > 0) > 0.95
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanizePercentage }} of the sessions it may"
          description: "At the limit those that expire soonest are dropped early. Raise -sessions or -max-bytes on every node if the memory and the disk allow."
      - alert: DistcacheFullOfRecords
        expr: |
          distcache_records / (distcache_sessions_limit > 0) > 0.8
            or distcache_records_bytes / (distcache_sessions_bytes_limit > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has records at {{ $value | humanizePercentage }} of its limit"
          description: "At the limit there is no room for TLS sessions, records are dropped, such as logins, and locks are refused. Raise -sessions or -max-bytes on every node."

  - name: distcache-clients
    rules:
      - alert: DistcacheRequestsFail
        expr: |
          sum by (job, instance) (rate(distcache_requests_total{status="disconnected"}[5m]))
            / sum by (job, instance) (rate(distcache_requests_total[5m])) > 0.01
            or sum by (job, instance, protocol) (rate(distcache_frontend_requests_total{status="disconnected"}[5m]))
            / sum by (job, instance, protocol) (rate(distcache_frontend_requests_total[5m])) > 0.01
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail"
          description: "They are answered DISCONNECTED, or with an error in another protocol. Handshakes go on, without resumption."
      - alert: DistcacheSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, operation, le) (rate(distcache_request_duration_seconds_bucket[5m]))) > 0.5
            or histogram_quantile(0.99, sum by (job, instance, protocol, le) (rate(distcache_frontend_request_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.operation }}{{ $labels.protocol }} takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "A TLS handshake, or another program, waits for each request."
      - alert: DistcacheTooManyConnections
        expr: increase(distcache_connections_refused_total[5m]) > 0 or increase(distcache_frontend_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} turns connections away"
          description: "Too many are open. Raise the open file limit, or close idle ones (dc_client -idle)."
      - alert: DistcacheOverloaded
        expr: increase(distcache_requests_overload_total[5m]) > 0 or increase(distcache_frontend_requests_overload_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more requests in flight than it takes"
          description: "What is too much is refused at once."
      - alert: DistcacheMalformedTraffic
        expr: rate(distcache_connections_dropped_total{reason="malformed"}[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Something that does not speak distcache connects to {{ $labels.instance }}"
          description: "Its log says from where; dc_snoop shows what."
      - alert: DistcacheCertificateExpires
        # The last quarter of the certificate's lifetime, and at most 14 days.
        expr: distcache_certificate_days_left < 14 unless distcache_certificate_days_left >= distcache_certificate_lifetime_days / 4
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} is valid for {{ $value | humanize }} more days"
          description: "After that it gets no new connection over TLS. Certificates that were made together expire together. Replace the files (dc_admin certs new -force): no restart is needed."

  - name: distcache-proxy
    rules:
      - alert: DistcacheProxyHasNoServer
        expr: max by (job, instance) (distcache_upstream_up) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The proxy {{ $labels.instance }} has no server to ask"
          description: "Everything it is asked is answered DISCONNECTED."
      - alert: DistcacheUpstreamDown
        expr: distcache_upstream_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} can't be used by {{ $labels.instance }}"
          description: "Down, unreachable or without a leader; another server is used meanwhile, if there is one."
