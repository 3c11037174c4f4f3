# Prometheus alert rules for dc_server and dc_client, which serve /metrics on their -admin address. Load this file with
# rule_files. The thresholds and "for" durations are starting points.
#
# The rules assume one job per cluster and a separate job for the proxies. A process that is down exports no metrics, so
# the first group matches on job names: distcache for the servers and distcache-proxies for the proxies, as in
# monitoring.md. Substitute your own job names, and remove any job that you do not have.
groups:
  - name: distcache-up
    rules:
      - alert: DistcacheDown
        expr: up{job=~"distcache.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is down"
          description: "The process is not running, or its -admin address is unreachable. A cluster keeps serving while a quorum is up. A web server whose proxy is down falls back to full TLS handshakes."
      - alert: DistcacheAllDown
        expr: max by (job) (up{job=~"distcache.*"}) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "All of {{ $labels.job }} is down"
          description: "No TLS session can be resumed. If the processes are running, check the network between them and Prometheus."
      - alert: DistcacheNotScraped
        expr: absent(up{job="distcache"}) or absent(up{job="distcache-proxies"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has no targets for {{ $labels.job }}"
          description: "The job is missing from scrape_configs, has a different name, or has no targets. None of its other alerts can fire."

  - name: distcache-server
    rules:
      - alert: DistcacheNoLeader
        expr: distcache_raft_has_leader == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: "All requests to this node fail with DISCONNECTED. If every node reports this, the cluster has lost its quorum. If only one node does, that node is cut off from the others."
      - alert: DistcacheMajorityDown
        expr: |
          sum by (job) (distcache_raft_voter) < floor(max by (job) (distcache_raft_members{kind="voter"}) / 2) + 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} voters left and has lost its quorum"
          description: "All requests fail with DISCONNECTED. Start the nodes that are down. The cluster recovers automatically once a majority is up."
      - alert: DistcacheOneFailureFromStopping
        expr: |
          sum by (job) (distcache_raft_voter) == floor(max by (job) (distcache_raft_members{kind="voter"}) / 2) + 1
            and on (job) max by (job) (distcache_raft_members{kind="voter"}) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} voters left, and needs all of them"
          description: "One more failure will stop the cluster. Restart the missing nodes, or replace them: see dc_admin members and dc_admin remove."
      - alert: DistcacheDiverged
        expr: max by (job) (distcache_raft_diverged) == 1
        labels: {severity: critical}
        annotations:
          summary: "Members of {{ $labels.job }} have different data"
          description: "Run dc_admin check to identify them. A member that differs from the majority has stopped, and its log shows the command to rejoin the cluster."
      - alert: DistcacheDamaged
        expr: distcache_state_damaged == 1
        labels: {severity: critical}
        annotations:
          summary: "The state file of {{ $labels.instance }} is damaged"
          description: "Do not stop the node yet, because it cannot restart. Run dc_admin check, which says how to keep its data."
      - alert: DistcacheFilesLost
        expr: distcache_disk_files_lost == 1
        labels: {severity: critical}
        annotations:
          summary: "Data files of {{ $labels.instance }} are missing"
          description: "They were deleted, replaced or hidden by a mount. Do not stop the node yet, because a restart would lose its data. Take a backup now, and run dc_admin check, which says what to do."
      - alert: DistcacheCannotDecrypt
        expr: distcache_undecryptable_items > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot decrypt {{ $value | humanize }} stored items"
          description: "The node has a wrong -seal key file, or none. It reports those sessions as missing, and reading those records fails. Run dc_admin check to see the missing key ring and the remedy."
      - alert: DistcacheSplit
        expr: distcache_not_ready{reason="split"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is in one of two clusters that share a -cluster list"
          description: "Clients of the two clusters see different data. Run dc_admin check for the remedy."
      - alert: DistcacheNotReady
        expr: distcache_not_ready{reason!="split"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready: {{ $labels.reason }}"
          description: "Load balancers send no requests to this node. Run dc_admin status on it for the details."
      - alert: DistcacheNodeNotServing
        expr: distcache_raft_role{role=~"joining|removed|stopped"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $labels.role }}"
          description: "Run dc_admin status on that node to see why."
      - alert: DistcacheLeaderUnsteady
        expr: increase(distcache_raft_leader_changes_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} leaders in 15 minutes"
          description: "Requests stall during each leader change. Check for slow disks (DistcacheSlowLog), packet loss, or a shortage of CPU."
      - alert: DistcacheReplicaBehind
        expr: max by (job) (distcache_raft_applied_index) - on (job) group_right () distcache_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanize }} log entries behind"
          description: "The node cannot keep up or is cut off from the leader. Until it catches up, it provides no redundancy for recent writes."
      - alert: DistcacheUpgradeUnfinished
        expr: max by (job) (distcache_raft_level_held) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Some nodes of {{ $labels.job }} still run an older version"
          description: "Run dc_admin status to identify them. Features that need the newer version stay disabled until all nodes are upgraded."
      - alert: DistcacheVersionTooEarly
        expr: distcache_raft_reads_level < on (job) group_left () max by (job) (distcache_raft_level)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} runs a version that can't read what its cluster writes"
          description: "The node no longer receives updates and provides no redundancy. Upgrade it."
      - alert: DistcacheSlowLog
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(distcache_log_write_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Raft log writes on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Every write waits until a quorum has fsynced its Raft log, so slow disks delay all writes."
      - alert: DistcacheDiskNearlyFull
        expr: distcache_disk_nearly_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          description: "While the leader or a majority is low on disk space, new sessions are rejected; reads and deletions still work. dc_admin status shows the free space, and says if the disk has run out of inodes instead. Free some space, and the cluster recovers automatically."
      - alert: DistcacheDiskFillsUp
        expr: distcache_disk_free_bytes < 2 * distcache_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free"
          description: "New sessions will soon be rejected. Free some disk space, or lower -sessions."
      - alert: DistcacheDiskSlow
        expr: distcache_disk_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "Raft log writes take longer than -slow-disk. If this node is the leader, it transfers leadership to a node with a faster disk. Check the disk, which may be failing."
      - alert: DistcacheFlushesStopped
        expr: |
          distcache_raft_applied_index - distcache_raft_flushed_index > 0
            and on (job, instance) increase(distcache_flush_duration_seconds_count[5m]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has stopped flushing its state file"
          description: "No data is lost, because all writes are in the Raft log. However, the log cannot be truncated and will keep growing."
      - alert: DistcacheClockWrong
        expr: abs(distcache_clock_offset_seconds) > 5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.node }} differs from the voters' median by {{ $value | humanizeDuration }}"
          description: "A single wrong clock is harmless. If the clocks of a majority are ahead, sessions expire early. Run NTP on all nodes."
      - alert: DistcacheFull
        expr: |
          distcache_sessions / (distcache_sessions_limit > 0) > 0.95
            or distcache_sessions_bytes / (distcache_sessions_bytes_limit > 0) > 0.95
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its capacity"
          description: "At the limit, sessions and rarely used keys are evicted. Raise -sessions or -max-bytes on every node if the memory and the disk allow."
      - alert: DistcacheFullOfRecords
        expr: |
          distcache_records / (distcache_sessions_limit > 0) > 0.8
            or distcache_records_bytes / (distcache_sessions_bytes_limit > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has records at {{ $value | humanizePercentage }} of its limit"
          description: "At the limit, the largest database loses keys, such as logins. Limit a cache with dc_admin limit, or raise -sessions or -max-bytes on every node."
      - alert: DistcacheKeysEvicted
        # A cache that evicts at a limit of its own does not set this metric, unless it loses its tags.
        expr: max by (job, db) (distcache_database_evicting) == 1
        labels: {severity: warning}
        annotations:
          summary: "Database {{ $labels.db }} of {{ $labels.job }} is losing keys"
          description: "Logins or a cache's tags may be among them. Run dc_admin check for the limit and the remedy."
      - alert: DistcacheWritesRefused
        expr: max by (job, db) (increase(distcache_database_refused_total[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Database {{ $labels.db }} of {{ $labels.job }} is refusing writes"
          description: "Writes that add data fail with OOM. Run dc_admin check for the cause and the remedy."
      - alert: DistcacheDiskLimit
        expr: max by (job) (distcache_disk_bytes_limit) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disks of {{ $labels.job }} hold only {{ $value | humanize1024 }}B of data"
          description: "Further writes evict keys. Enlarge the disks, or give the cache a lower limit with dc_admin limit."
      - alert: DistcacheKeptDatabaseNearlyFull
        expr: distcache_database_full_ratio > 0.8 and distcache_database_kept == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Database {{ $labels.db }} on {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its limit"
          description: "At the limit, writes that grow a kept database fail with OOM. Drain it, or raise the limit with dc_admin limit. Together, kept databases may use 80% of -sessions and -max-bytes."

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
          description: "Clients receive DISCONNECTED, or an error in the Redis and memcached protocols. TLS handshakes still succeed, but without resumption."
      - alert: DistcacheClientsAffected
        # A node's metric covers its proxies too.
        expr: max by (job, kind) (distcache_client_warnings) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has a warning about its clients: {{ $labels.kind }}"
          description: "Run dc_admin check for the cause, the affected clients and the remedy."
      - alert: DistcacheSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, operation, le) (rate(distcache_request_duration_seconds_bucket[5m]))) > 0.5
            or histogram_quantile(0.99, sum by (job, instance, protocol, le) (rate(distcache_frontend_request_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.operation }}{{ $labels.protocol }} takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "The 99th percentile latency is high. Each slow request delays a TLS handshake or an application."
      - alert: DistcacheTooManyConnections
        expr: increase(distcache_connections_refused_total[5m]) > 0 or increase(distcache_frontend_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is refusing connections"
          description: "Too many connections are open. Raise the open file limit, or close idle connections (dc_client -idle)."
      - alert: DistcacheOverloaded
        expr: increase(distcache_requests_overload_total[5m]) > 0 or increase(distcache_frontend_requests_overload_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has too many requests in flight"
          description: "Requests over the limit are rejected immediately."
      - alert: DistcacheMalformedTraffic
        expr: rate(distcache_connections_dropped_total{reason="malformed"}[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is receiving malformed traffic"
          description: "A client is not speaking the distcache protocol. The log shows its address, and dc_snoop shows what it sends."
      - alert: DistcacheCertificateExpires
        # The last quarter of the certificate's lifetime, and at most 14 days. If the CA expires first, the next alert fires instead.
        expr: |
          distcache_certificate_days_left < 14
            unless distcache_certificate_days_left >= distcache_certificate_lifetime_days / 4
            unless distcache_certificate_days_left > ignoring (ca) (distcache_certificate_ca_days_left - 0.001)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} is valid for {{ $value | humanize }} more days"
          description: "After it expires, new TLS connections fail. Other certificates issued at the same time expire too. Replace the files with dc_admin certs new -force; no restart is needed."
      - alert: DistcacheCAExpires
        expr: distcache_certificate_ca_days_left < 14 unless distcache_certificate_ca_days_left >= distcache_certificate_ca_lifetime_days / 4
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The CA {{ $labels.ca }} of {{ $labels.instance }} is valid for {{ $value | humanize }} more days"
          description: "Its certificates expire with it, and new TLS connections then fail. Renew or replace the CA on every machine, as certificates.md describes."

  - name: distcache-proxy
    rules:
      - alert: DistcacheProxyHasNoServer
        expr: max by (job, instance) (distcache_upstream_up) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The proxy {{ $labels.instance }} has no usable server"
          description: "All requests to this proxy fail with DISCONNECTED."
      - alert: DistcacheForeignServer
        expr: distcache_upstream_foreign == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.server }} is not in the cluster that {{ $labels.instance }} uses"
          description: "The proxy sends it no requests, but other clients may. Correct the proxy's -server list, or make the server join the cluster. dc_admin status shows the cluster IDs."
      - alert: DistcacheUpstreamDown
        expr: distcache_upstream_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} can't be used by {{ $labels.instance }}"
          description: "The server is down, unreachable or has no leader. The proxy uses another server if one is available."
