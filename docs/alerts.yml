# Alert rules for Prometheus. The job is called `watchword`. Severity `page` is for at once, `ticket` for the next day.
groups:
  - name: watchword
    rules:
      - alert: WatchwordNoQuorum
        expr: max by (job) (watchword_quorum) == 0 or absent(watchword_quorum)
        for: 15s
        labels: { severity: page }
        annotations:
          summary: Nobody can sign in, because no node has a quorum.
          action: Start nodes until a majority runs; nothing that was acknowledged is lost.
      - alert: WatchwordCannotLoseANode
        # Only the leader hears all other nodes. If no leader is scraped, the tolerance is unknown, which is an alarm, too.
        expr: >-
          max by (job) (watchword_members) > 2 unless on (job)
          max by (job) (watchword_failure_tolerance and on (job, instance) watchword_role{role="leader"} == 1) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: If one more node fails, nobody can sign in.
          action: Bring a node back now; `watchword status` says which is missing.
      - alert: WatchwordCannotLoseALocation
        # With two locations, the larger one can never be lost. So this compares with what the layout allows.
        expr: >-
          max by (job, location) (watchword_location_loss_survived)
          < max by (job, location) (watchword_location_loss_survived_when_healthy)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "If the location {{ $labels.location }} is lost now, users cannot sign in."
          action: Bring back the nodes at the other locations; `watchword status` says which are offline.
      - alert: WatchwordNodeDown
        expr: up{job="watchword"} == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          action: Start it. It catches up by itself; its log says why it ended.
      - alert: WatchwordNodeFenced
        expr: watchword_fenced == 1
        labels: { severity: ticket }
        annotations:
          summary: "A failover or a restore has replaced {{ $labels.instance }}, and revocations that only it saw are not in force."
          action: Run `watchword rejoin` on its machine.
      - alert: WatchwordNodeNotServing
        expr: watchword_serving == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} runs, but does not answer sign-ins."
          action: Its /readyz says why.
      - alert: WatchwordDigestMismatch
        expr: watchword_digest_disputed == 1 or increase(watchword_digest_mismatches_total[1h]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} found that a peer's results differ from its own."
          action: A defect. Keep the directories of all nodes and report it. The minority leaves service by itself.
      - alert: WatchwordInternalErrors
        expr: sum by (instance, method) (increase(watchword_calls_total{status="INTERNAL"}[10m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} failed in {{ $labels.method }}."
          action: A defect. Report it with the line call_failed of its log.
      - alert: WatchwordUnanswered
        expr: sum by (job) (rate(watchword_unanswered_total{cause="deadline"}[5m])) > 0.1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: Requests get no answer within their time.
          action: Look at the quorum, then at commit and sync times.
      - alert: WatchwordSlowCommit
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(watchword_commit_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "One in a hundred commands at {{ $labels.instance }} takes more than half a second."
          action: Compare sync times of the nodes; then the network between them.
      - alert: WatchwordSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(watchword_sync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The disk of {{ $labels.instance }} takes more than 0.1 s to sync the journal."
          action: Find what else writes to that disk, or move the node to a faster one.
      - alert: WatchwordElections
        expr: increase(watchword_leader_changes_total[10m]) > 3
        labels: { severity: ticket }
        annotations:
          summary: The leader keeps changing.
          action: Look at the network between the nodes, and at sync times.
      - alert: WatchwordPeerLags
        expr: max by (job, peer) (watchword_peer_lag_entries) > 10000
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.peer }} is far behind its leader."
          action: Look at that machine's disk, CPU and network.
      - alert: WatchwordQueue
        expr: watchword_commands_unanswered > 5000
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has more requests than it answers."
          action: Find the front end that sends so many. At 10,000 waiting requests the node refuses further ones.
      - alert: WatchwordRequestMemory
        expr: watchword_request_ids / watchword_request_ids_max > 0.5
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: The cluster remembers half as many requests as it can, and limits each client to its share.
          action: Find the client that makes so many requests.
      - alert: WatchwordTableFull
        expr: watchword_table_records / watchword_table_records_max > 0.7
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The table {{ $labels.table }} is nearly full."
          action: Find the client that adds so many records. "Table limits" in the manual says what happens at the limit.
      - alert: WatchwordDataFileOld
        expr: watchword_data_file_age_seconds > 3 * 3600 and watchword_applied_index - watchword_data_file_index > 100
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} writes no data files."
          action: Its log says why. Usually the disk is full, or the audit trail cannot be written.
      - alert: WatchwordClock
        expr: abs(watchword_clock_offset_seconds) > 1 or watchword_clock_trusted == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The clock of {{ $labels.instance }} is wrong."
          action: Correct it (chrony). After a jump of more than 5 s the node proposes nothing until it agrees with a majority.
      - alert: WatchwordCertificateEnds
        expr: watchword_certificate_days_left < 14
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value }} days."
          action: This node did not renew its certificate. Its log says why.
      - alert: WatchwordCertificateEndsNow
        expr: watchword_certificate_days_left < 3
        labels: { severity: page }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value }} days."
          action: Without a certificate the node reaches no other one, and counts as lost.
      - alert: WatchwordEventsNotWritten
        expr: watchword_events_failing == 1 or watchword_events_waiting > 10000
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit trail."
          action: Make room on its disk. Nothing is lost, but the node stops when 100,000 events wait.
      - alert: WatchwordProblem
        expr: watchword_problems > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} problems."
          action: watchword status names them, with what to do.
      - alert: WatchwordSiteProblem
        expr: max by (job, name, machine) (watchword_site_problems{severity!="notice"}) > 0
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: "The site has the problem {{ $labels.name }} {{ $labels.machine }}"
          action: watchword status says what to do.
      - alert: WatchwordKeyRotationWaits
        expr: watchword_key_rotation_waits > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A rotation of keys waits for {{ $value }} nodes."
          action: watchword key list names them. Start or remove nodes that are down, and keep the old key until then.
      - alert: WatchwordDamageNotMended
        expr: watchword_damaged_files > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} files of {{ $labels.instance }} are damaged, and it cannot repair them."
          action: Do not restart it. `watchword status` says what prevents the repair; see docs/troubleshooting.md.
      - alert: WatchwordDamageFound
        expr: sum by (instance, file) (increase(watchword_damage_found_total[1d])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} found damage in its files ({{ $labels.file }})."
          action: It repairs them by itself. Check its disk, and which other programs write to its directory.
      - alert: WatchwordNotReadBack
        expr: watchword_read_back_age_seconds > 90000
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has not read its files back for more than a day."
          action: If its files are large, raise [scrub] bytes_per_s. Otherwise its log says why.
      - alert: WatchwordMemory
        expr: process_resident_memory_bytes{job="watchword"} > 1.5e9
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} uses more memory than a node should."
          action: Report it, with the number of users and the journal's tail.
      - alert: WatchwordRecoveryPoint
        expr: >-
          min by (job) (watchword_recovery_point_seconds) > 30 or
          (count by (job) (watchword_archive_failing) unless on (job) watchword_recovery_point_seconds)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: If all nodes were lost now, too much acknowledged data would be lost.
          action: "`watchword status` names the problem of archive or backups."
      - alert: WatchwordOffsiteCopyOld
        expr: min by (job) (watchword_offsite_age_seconds) > 60
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Recent changes have not been copied off site.
          action: "`watchword status` names the problem, and `watchword site check` tries the storage."
      - alert: WatchwordArchiveFailing
        expr: watchword_archive_failing == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} cannot archive."
          action: Check the directory of its [backups] table - mounted, writable, not full? Sign-ins go on.
      - alert: WatchwordBackupFailing
        expr: watchword_backup_failing == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: Scheduled backups are not written.
          action: The log of the node that holds the lease node:backups says why.
      - alert: WatchwordNoPhoneConnector
        expr: max by (lease) (watchword_phone_connector) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Nobody gets calls or texts: no connector has the lease {{ $labels.lease }}."
          action: Start `watchword connector voice` or `texts`; its log says why it ended. Codes of tokens work.
      - alert: WatchwordPhonesMissed
        # Of at least ten in this hour of the clock. Codes that are not typed yet do not count.
        expr: >-
          sum by (job, method) (max by (job, method, outcome) (watchword_phone_outcomes{outcome!~"PRESSED|REPLIED|APPROVED"}))
          / (sum by (job, method) (max by (job, method, outcome) (watchword_phone_outcomes)) >= 10) > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "In this hour, fewer than half of all sign-ins by {{ $labels.method }} were accepted."
          action: "`watchword phones status` says how they ended. Look at the provider, or for an attack with stolen passwords."
      - alert: WatchwordNoLineFree
        expr: max by (job) (watchword_phone_lines) > 0 and max by (job) (watchword_phone_lines_free) == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: All lines carry calls, and people wait.
          action: Raise `lines` of a trunk if the PBX or provider allows it, or add a trunk.
      - alert: WatchwordCountryClosed
        expr: max by (job) (watchword_phone_countries_closed) > 0
        labels: { severity: ticket }
        annotations:
          summary: A country has closed by itself, since hardly anybody there accepted calls or texts.
          action: "`watchword phones status` names it. Find out who signs in there, then open it with `watchword phones allow`."
      - alert: WatchwordFailureBudgetUsedUp
        expr: max by (job, application) (watchword_failure_budget_used_ratio) >= 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.application }} refuses codes from new addresses: too many sign-ins have failed in this hour."
          action: Find the source with `watchword events`, and block it. If it is no attack, raise `failure_budget_hour`.
