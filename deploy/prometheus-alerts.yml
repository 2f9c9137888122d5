# Prometheus alert rules for Barista. Add this file to `rule_files`. Replicas are expected to be offline at times, so
# the thresholds are generous. Adjust them to your network.
#
# A shop may be switched off for a long weekend, so a peer, a member or a site may be away for 4 days. The label
# `availability` of a scrape target changes that:
#   always     its peers and members are never switched off: alert after 6 hours
#   part-time  the target itself is switched off at times: BaristaDown waits for 4 days too
#
# One Prometheus may watch several clusters, even with the same names and replica IDs. So the rules keep the labels of
# each target, and identify a cluster by `cluster_id` and a group by `group_id`.
#
# `increase` misses what a counter reached before its first scrape. So for a process that started within the same
# range, the rules also read the counter itself.
groups:
  - name: barista
    rules:
      - alert: BaristaDown
        expr: >-
          up{job=~"barista.*", availability!="part-time"} == 0
          or max_over_time(up{job=~"barista.*", availability="part-time"}[4d]) == 0 and up offset 4d
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Replica {{ $labels.instance }} is down"
          action: Check its log and restart it. Clients fail over to other replicas, and no acknowledged write is lost.

      - alert: BaristaNotReady
        expr: barista_ready == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.instance }} is not ready"
          action: Request /ready on its metrics port for the reason.

      - alert: BaristaDiskFails
        expr: >-
          max_over_time(barista_disk_fails[5m]) == 1
          or sum without (code) (increase(barista_flushes_total{code!="ok"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "Disk writes are failing on {{ $labels.instance }}"
          action: Free disk space, or remount the disk read-write. The replica retries automatically. If the disk is faulty, replace the machine.

      - alert: BaristaDiskFills
        expr: barista_disk_free_bytes < 0.1 * barista_disk_size_bytes or barista_disk_free_bytes < 256 * 1024 * 1024
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free"
          action: Free disk space, or move the data directory to a larger disk. If the log is growing, see BaristaCompactionWaits.

      - alert: BaristaCheckpointsFail
        expr: >-
          sum without (code) (increase(barista_checkpoints_total{code!="ok"}[15m])) > 0
          or sum without (code) (barista_checkpoints_total{code!="ok"}) > 0 and time() - process_start_time_seconds < 900
        labels: { severity: warning }
        annotations:
          summary: "Checkpoints are failing on {{ $labels.instance }}, and its write-ahead log is growing"
          action: Check the replica's log output for the cause, and free disk space. No data is lost, but a restart takes longer.

      # The subquery remembers the backup of a replica that is down.
      - alert: BaristaBackupOld
        expr: |-
          min without (instance) (
            barista_backup_age_seconds
            unless on (cluster_name, cluster_id) barista_backup_age_seconds < 36 * 3600
            unless on (cluster_name, cluster_id)
              time() - max_over_time((time() - barista_backup_age_seconds)[36h:5m]) < 36 * 3600
          )
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster_name }} ({{ $labels.cluster_id }}) has no complete backup from the last 36 hours"
          action: Run `barista backup` to a file or a directory, and check that it exits with status 0. Then check its schedule.

      # 90 hours and the wait make 4 days. The last clause keeps a Prometheus without that much history quiet.
      - alert: BaristaPeerUnreached
        expr: >-
          barista_peer_up{availability="always"} == 0
          or barista_peer_up == 0 and max_over_time(barista_peer_up[90h]) == 0
          and max_over_time(barista_peer_up[4d] offset 90h)
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.peer }} stays unreachable from {{ $labels.instance }}"
          action: Check the network and the address. If the machine will not return, run `barista retire`.

      # An unrestricted replica reports on every member, also on one that Prometheus cannot scrape. A scrape that meets a
      # slow flush lacks these series, and the range keeps that from restarting the wait.
      #
      # A member that is switched off cannot withdraw its last notices, so only the lasting ones count. Its peers may have
      # an unfinished sync until it returns.
      - alert: BaristaMemberNotice
        expr: |-
          max_over_time(barista_fleet_notices{code!="absent"}[5m]) > 0
          unless (
            max_over_time(barista_fleet_notices{code!~"disk|.*certificate|two-keys|old-key|permissions|copied|namesakes"}[5m])
            and ignoring (code) max_over_time(barista_fleet_notices{code="absent", availability!="always"}[5m])
          )
          unless (
            max_over_time(barista_fleet_notices{code=~"unsent|unclaimed|snapshot|gaps"}[5m])
            and ignoring (code, member) max_over_time(barista_fleet_notices{code="absent", availability!="always"}[5m])
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.member }} has the notice {{ $labels.code }}, according to {{ $labels.instance }}"
          action: Run `barista fleet`, which prints the notice with its advice.

      # 90 hours and the wait make 4 days. The last clause covers a member that was never heard of.
      - alert: BaristaMemberAbsent
        expr: |-
          max_over_time(barista_fleet_notices{code="absent"}[5m]) > 0
          and ignoring (code) (
            max_over_time(barista_fleet_notices{code="absent", availability="always"}[5m])
            or time() - max_over_time(barista_fleet_heard_seconds[5m]) > 90 * 3600
            or count_over_time(max_over_time(barista_fleet_notices{code="absent"}[5m])[90h:1h]) >= 90
          )
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.member }} stays absent, according to {{ $labels.instance }}"
          action: Start it, or check its network. If the machine will not return, run `barista retire`.

      - alert: BaristaSyncStalled
        expr: barista_peer_stalled_seconds > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Replica {{ $labels.peer }} has writes for {{ $labels.instance }}, and none has arrived in {{ $value | humanizeDuration }} of contact"
          action: Run `barista status` on this replica. Its notice has the error of the last pull.

      - alert: BaristaPeerLags
        expr: >-
          barista_peer_lag_seconds > 4 * 86400
          or barista_peer_lag_seconds > 86400 and (barista_peer_up == 1 or barista_peer_up{availability="always"})
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.peer }} lags {{ $value | humanizeDuration }} behind {{ $labels.instance }}"
          action: Check that the peer is running and can reach this replica. Run `barista status` on both to see the error.

      - alert: BaristaCompactionWaits
        expr: barista_unstable_seconds > 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Compaction on {{ $labels.instance }} has been blocked for {{ $value | humanizeDuration }}"
          action: The metric barista_waits_for names the lagging replicas. Reconnect them, run `barista retire`, or wait for the horizon.

      - alert: BaristaKeysRepaired
        expr: >-
          increase(barista_keys_repaired_total[1h]) > 0
          or barista_keys_repaired_total > 0 and time() - process_start_time_seconds < 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} repaired keys that differed from a peer's"
          action: Run `barista verify` and `barista conflicts`. If no replica was restored, retired or offline for long, check the disks.

      - alert: BaristaConflictsEvicted
        expr: >-
          increase(barista_conflicts_evicted_total[1h]) > 0
          or barista_conflicts_evicted_total > 0 and time() - process_start_time_seconds < 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reached the conflict limit and dropped the oldest conflicts"
          action: Review `barista conflicts`, and run `barista dismiss` for the resolved ones.

      - alert: BaristaClockWrong
        expr: abs(barista_clock_error_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the other replicas' by {{ $value | humanizeDuration }}"
          action: Run `barista status` there to see the clocks in UTC. Set the wrong one to the true time, for example with NTP.

      - alert: BaristaClockAhead
        expr: barista_peer_clock_ahead_seconds > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses timestamps from {{ $labels.peer }} that are {{ $value | humanizeDuration }} ahead"
          action: The writes are kept at the peer. Set any clock that is wrong, and follow the notice of `barista status`.

      - alert: BaristaOverloaded
        expr: sum without (method, code) (rate(barista_calls_total{code="ERR_OVERLOADED"}[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded and rejects {{ $value | humanize }} calls per second"
          action: Spread the clients over more replicas, or give the machine more CPU or a faster disk.

      - alert: BaristaSlow
        expr: >-
          histogram_quantile(0.99, sum without (method)
          (rate(barista_call_seconds_bucket{method=~"get|put|write|batch|remove"}[5m]))) > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The p99 latency of reads and writes on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          action: Check barista_flush_seconds for a slow disk, and nodejs_eventloop_lag_p99_seconds for CPU saturation.

      - alert: BaristaConnectionsNearLimit
        expr: barista_connections > 9000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} connections, and the limit is 10,000"
          action: Look for clients that leak connections, or spread the clients over more replicas.

      - alert: BaristaGroupStands
        expr: |-
          max without (instance) (
            barista_group_info
            and ignoring (group_id) barista_group_has_leader == 0
            unless on (group_id) (barista_group_info and ignoring (group_id) barista_group_has_leader == 1)
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} has no leader and accepts no writes"
          action: Start the members that are down. `barista group status` lists them, and explains how to recover from quorum loss.

      # BaristaGroupStands and BaristaPostgresNoPrimary cover the other symptoms, once for the whole group.
      - alert: BaristaGroupCannotServe
        expr: barista_group_symptom_seconds{symptom=~"writes-wait|unreadable|disputed|damaged"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot serve the clients of group {{ $labels.group }}: {{ $labels.symptom }}"
          action: Run `barista group status`, which names the database, and read the member's log.

      - alert: BaristaGroupMemberAway
        expr: barista_group_member_silent_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.member }} of group {{ $labels.group }} has not responded for {{ $value | humanizeDuration }}"
          action: Restart or replace the member. Further failures could cost the group its quorum.

      - alert: BaristaGroupMemberLags
        expr: barista_group_member_lag_entries > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.member }} of group {{ $labels.group }} is {{ $value }} log entries behind"
          action: Check the member's network and disk. A lagging member cannot take over from the leader.

      - alert: BaristaGroupDiskFails
        expr: barista_group_disk_fails == 1 or barista_group_flush_seconds > 0.25
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is failing or too slow for group {{ $labels.group }}"
          action: Free disk space, or use a faster disk. The member rejoins automatically.

      - alert: BaristaGroupMemberDiffers
        expr: barista_group_missing_services > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not run a service that group {{ $labels.group }} uses"
          action: Run `barista group status`, and restart the member with the option that it names.

      # The clauses are those of BaristaGroupStands.
      - alert: BaristaPostgresNoPrimary
        expr: |-
          max without (instance) (
            barista_group_info
            and ignoring (group_id, role) barista_postgres_role{role="serves"} == 0
            unless on (group_id) (barista_group_info and ignoring (group_id, role) barista_postgres_role{role="serves"} == 1)
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} has no PostgreSQL primary"
          action: Run `barista group status` for the cause. If failover is paused, run `barista postgres resume`.

      - alert: BaristaPostgresProblem
        expr: barista_postgres_problem == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "PostgreSQL on {{ $labels.instance }} needs manual intervention"
          action: Run `barista group status`, which prints the problem as a notice.

      - alert: BaristaPostgresPaused
        expr: |-
          max without (instance) (
            barista_group_info
            and ignoring (group_id) barista_postgres_paused == 1
          )
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: "Automatic failover of group {{ $labels.group }} has been paused for 2 hours"
          action: Run `barista postgres resume` when the maintenance is finished.

      - alert: BaristaHubDatabaseDown
        expr: barista_hub_engine_up == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The hub's database does not accept writes from {{ $labels.instance }}"
          action: Read the worker's log for the cause. The sites keep working, and send their changes afterwards.

      # A site that has never connected counts from its registration. The ranges outlast a scrape that lacks the sites.
      - alert: BaristaHubSiteSilent
        expr: |-
          time() - (
            max_over_time(barista_hub_site_contact_seconds[5m]) != 0
            or max_over_time(barista_hub_site_registered_seconds[5m])
          ) > 4 * 86400
          unless max_over_time(barista_hub_site_revoked[5m]) == 1
        labels: { severity: warning }
        annotations:
          summary: "Site {{ $labels.site }} has not reached the hub for {{ $value | humanizeDuration }}"
          action: Run `barista hub status`, which says if the site is refused, and `barista status` at the site. If it has closed, run `barista hub revoke`.

      # The wait lets a site catch up after a long weekend.
      - alert: BaristaHubSiteBehind
        expr: |-
          time() - (
            max_over_time(barista_hub_site_caught_up_seconds[5m]) != 0
            or max_over_time(barista_hub_site_registered_seconds[5m])
          ) > 4 * 86400
          and time() - max_over_time(barista_hub_site_contact_seconds[5m]) < 86400
          and max_over_time(barista_hub_site_contact_seconds[5m]) != 0
          unless max_over_time(barista_hub_site_revoked[5m]) == 1
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "Site {{ $labels.site }} reaches the hub, but has not caught up for {{ $value | humanizeDuration }}"
          action: Run `barista hub status`. Check the site's link, and its absent replicas that have a backlog.

      - alert: BaristaHubRowsRejected
        expr: >-
          max_over_time(barista_hub_site_rejected_rows[5m]) > 0
          unless max_over_time(barista_hub_site_revoked[5m]) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} rows of site {{ $labels.site }} are set aside, and missing from queries"
          action: The view `rejected` has the reasons. Correct the values or the database, and run `barista hub retry`.

      # A site that is switched off cannot withdraw the problem of its last report.
      - alert: BaristaHubSiteProblem
        expr: |-
          max_over_time(barista_hub_site_problem[5m]) == 1
          and (
            time() - max_over_time(barista_hub_site_contact_seconds[5m]) < 600
            or max_over_time(barista_hub_site_contact_seconds[5m]) == 0
          )
          unless max_over_time(barista_hub_site_rejected_rows[5m]) > 0
          unless max_over_time(barista_hub_site_revoked[5m]) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Site {{ $labels.site }} has a problem"
          action: Run `barista hub status`, which prints the problem with its advice.

      - alert: BaristaCertificateEnds
        expr: barista_certificates_end_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: Replace the file with a renewed certificate. A server reloads it automatically, and a hub's worker on SIGHUP.

      - alert: BaristaOpen
        expr: barista_open == 1
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} accepts reads and writes without authentication"
          action: Keep its port on a private network, or start it with certificates.
