# Each rule of docs/alerts.yml, on series that must set it off; checked by `promtool test rules`.
rule_files: [../docs/alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - { series: 'watchword_quorum{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_failure_tolerance{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_members{job="watchword",instance="a"}', values: "3x60" }
      - { series: 'up{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_fenced{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_serving{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_phone_connector{job="watchword",instance="a",lease="texts"}', values: "0x60" }
      - { series: 'watchword_phone_outcomes{job="watchword",instance="a",method="PHONE_CALL",outcome="PRESSED"}', values: "4x60" }
      - { series: 'watchword_phone_outcomes{job="watchword",instance="a",method="PHONE_CALL",outcome="BUSY"}', values: "9x60" }
      - { series: 'watchword_phone_lines{job="watchword",instance="a"}', values: "2x60" }
      - { series: 'watchword_phone_lines_free{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_phone_countries_closed{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_failure_budget_used_ratio{job="watchword",instance="a",application="portal"}', values: "1x60" }
      - { series: 'watchword_digest_disputed{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_calls_total{job="watchword",instance="a",method="/m",status="INTERNAL"}', values: "0+1x60" }
      - { series: 'watchword_unanswered_total{job="watchword",instance="a",cause="deadline"}', values: "0+10x60" }
      - { series: 'watchword_commit_seconds_bucket{job="watchword",instance="a",le="0.5"}', values: "0x60" }
      - { series: 'watchword_commit_seconds_bucket{job="watchword",instance="a",le="1.0"}', values: "0+10x60" }
      - { series: 'watchword_commit_seconds_bucket{job="watchword",instance="a",le="+Inf"}', values: "0+10x60" }
      - { series: 'watchword_sync_seconds_bucket{job="watchword",instance="a",le="0.125"}', values: "0x60" }
      - { series: 'watchword_sync_seconds_bucket{job="watchword",instance="a",le="0.25"}', values: "0+10x60" }
      - { series: 'watchword_sync_seconds_bucket{job="watchword",instance="a",le="+Inf"}', values: "0+10x60" }
      - { series: 'watchword_leader_changes_total{job="watchword",instance="a"}', values: "0+1x60" }
      - { series: 'watchword_peer_lag_entries{job="watchword",instance="a",peer="b"}', values: "20000x60" }
      - { series: 'watchword_table_records{job="watchword",instance="a",table="challenges"}', values: "37500x60" }
      - { series: 'watchword_table_records_max{job="watchword",instance="a",table="challenges"}', values: "50000x60" }
      - { series: 'watchword_commands_unanswered{job="watchword",instance="a"}', values: "6000x60" }
      - { series: 'watchword_request_ids{job="watchword",instance="a"}', values: "600x60" }
      - { series: 'watchword_request_ids_max{job="watchword",instance="a"}', values: "1000x60" }
      - { series: 'watchword_data_file_age_seconds{job="watchword",instance="a"}', values: "20000x60" }
      - { series: 'watchword_applied_index{job="watchword",instance="a"}', values: "5000x60" }
      - { series: 'watchword_data_file_index{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_clock_offset_seconds{job="watchword",instance="a"}', values: "-2x60" }
      - { series: 'watchword_certificate_days_left{job="watchword",instance="a"}', values: "2x60" }
      - { series: 'watchword_events_failing{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_recovery_point_seconds{job="watchword",instance="a"}', values: "60x60" }
      - { series: 'watchword_offsite_age_seconds{job="watchword",instance="a"}', values: "90x60" }
      - { series: 'watchword_archive_failing{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_backup_failing{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_key_rotation_waits{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_site_problems{job="watchword",name="drill_failed",severity="warning"}', values: "1x400" }
      - { series: 'watchword_problems{job="watchword",instance="a"}', values: "1x400" }
      - { series: 'watchword_damaged_files{job="watchword",instance="a"}', values: "1x400" }
      - { series: 'watchword_damage_found_total{job="watchword",instance="a",file="journal"}', values: "0x20 1x380" }
      - { series: 'watchword_read_back_age_seconds{job="watchword",instance="a"}', values: "100000x400" }
      - { series: 'process_resident_memory_bytes{job="watchword",instance="a"}', values: "2000000000x60" }
    # Each of these counts the alerts that fire by name, so that no label needs to be repeated here.
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="WatchwordArchiveFailing"}', value: 1 }
          - { labels: '{alertname="WatchwordBackupFailing"}', value: 1 }
          - { labels: '{alertname="WatchwordCannotLoseANode"}', value: 1 }
          - { labels: '{alertname="WatchwordCertificateEnds"}', value: 1 }
          - { labels: '{alertname="WatchwordCertificateEndsNow"}', value: 1 }
          - { labels: '{alertname="WatchwordClock"}', value: 1 }
          - { labels: '{alertname="WatchwordCountryClosed"}', value: 1 }
          - { labels: '{alertname="WatchwordDamageFound"}', value: 1 }
          - { labels: '{alertname="WatchwordDamageNotMended"}', value: 1 }
          - { labels: '{alertname="WatchwordDataFileOld"}', value: 1 }
          - { labels: '{alertname="WatchwordDigestMismatch"}', value: 1 }
          - { labels: '{alertname="WatchwordElections"}', value: 1 }
          - { labels: '{alertname="WatchwordEventsNotWritten"}', value: 1 }
          - { labels: '{alertname="WatchwordFailureBudgetUsedUp"}', value: 1 }
          - { labels: '{alertname="WatchwordInternalErrors"}', value: 1 }
          - { labels: '{alertname="WatchwordKeyRotationWaits"}', value: 1 }
          - { labels: '{alertname="WatchwordMemory"}', value: 1 }
          - { labels: '{alertname="WatchwordOffsiteCopyOld"}', value: 1 }
          - { labels: '{alertname="WatchwordNoLineFree"}', value: 1 }
          - { labels: '{alertname="WatchwordNoPhoneConnector"}', value: 1 }
          - { labels: '{alertname="WatchwordNoQuorum"}', value: 1 }
          - { labels: '{alertname="WatchwordNodeDown"}', value: 1 }
          - { labels: '{alertname="WatchwordNodeFenced"}', value: 1 }
          - { labels: '{alertname="WatchwordNodeNotServing"}', value: 1 }
          - { labels: '{alertname="WatchwordPeerLags"}', value: 1 }
          - { labels: '{alertname="WatchwordPhonesMissed"}', value: 1 }
          - { labels: '{alertname="WatchwordProblem"}', value: 1 }
          - { labels: '{alertname="WatchwordQueue"}', value: 1 }
          - { labels: '{alertname="WatchwordRecoveryPoint"}', value: 1 }
          - { labels: '{alertname="WatchwordRequestMemory"}', value: 1 }
          - { labels: '{alertname="WatchwordSiteProblem"}', value: 1 }
          - { labels: '{alertname="WatchwordSlowCommit"}', value: 1 }
          - { labels: '{alertname="WatchwordSlowDisk"}', value: 1 }
          - { labels: '{alertname="WatchwordTableFull"}', value: 1 }
          - { labels: '{alertname="WatchwordUnanswered"}', value: 1 }

      - expr: count by (alertname) (ALERTS{alertstate="firing",alertname="WatchwordNotReadBack"})
        eval_time: 90m
        exp_samples:
          - { labels: '{alertname="WatchwordNotReadBack"}', value: 1 }

  # A cluster that is well sets off none.
  - interval: 15s
    input_series:
      - { series: 'watchword_quorum{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_failure_tolerance{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_role{job="watchword",instance="a",role="leader"}', values: "1x60" }
      - { series: 'watchword_members{job="watchword",instance="a"}', values: "3x60" }
      - { series: 'up{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_serving{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_phone_outcomes{job="watchword",instance="a",method="PHONE_CALL",outcome="PRESSED"}', values: "9x60" }
      - { series: 'watchword_phone_outcomes{job="watchword",instance="a",method="PHONE_CALL",outcome="BUSY"}', values: "4x60" }
      - { series: 'watchword_phone_outcomes{job="watchword",instance="a",method="TEXT_MESSAGE",outcome="NO_ACTION"}', values: "9x60" }
      - { series: 'watchword_phone_lines{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_phone_lines_free{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_phone_countries_closed{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_failure_budget_used_ratio{job="watchword",instance="a",application="portal"}', values: "0.9x60" }
      - { series: 'watchword_digest_disputed{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_digest_mismatches_total{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_unanswered_total{job="watchword",instance="a",cause="deadline"}', values: "0x60" }
      - { series: 'watchword_commit_seconds_bucket{job="watchword",instance="a",le="0.008"}', values: "0+10x60" }
      - { series: 'watchword_commit_seconds_bucket{job="watchword",instance="a",le="+Inf"}', values: "0+10x60" }
      - { series: 'watchword_sync_seconds_bucket{job="watchword",instance="a",le="0.002"}', values: "0+10x60" }
      - { series: 'watchword_sync_seconds_bucket{job="watchword",instance="a",le="+Inf"}', values: "0+10x60" }
      - { series: 'watchword_leader_changes_total{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_data_file_age_seconds{job="watchword",instance="a"}', values: "3000x60" }
      - { series: 'watchword_applied_index{job="watchword",instance="a"}', values: "5000x60" }
      - { series: 'watchword_data_file_index{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_clock_offset_seconds{job="watchword",instance="a"}', values: "0.01x60" }
      - { series: 'watchword_clock_trusted{job="watchword",instance="a"}', values: "1x60" }
      - { series: 'watchword_certificate_days_left{job="watchword",instance="a"}', values: "80x60" }
      - { series: 'watchword_events_failing{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_events_waiting{job="watchword",instance="a"}', values: "30x60" }
      - { series: 'watchword_recovery_point_seconds{job="watchword",instance="a"}', values: "2x60" }
      - { series: 'watchword_offsite_age_seconds{job="watchword",instance="a"}', values: "25x60" }
      - { series: 'watchword_archive_failing{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_backup_failing{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_backup_age_seconds{job="watchword",instance="a"}', values: "3000x60" }
      - { series: 'watchword_damaged_files{job="watchword",instance="a"}', values: "0x60" }
      - { series: 'watchword_damage_found_total{job="watchword",instance="a",file="journal"}', values: "0x60" }
      - { series: 'watchword_read_back_age_seconds{job="watchword",instance="a"}', values: "3000x60" }
      - { series: 'process_resident_memory_bytes{job="watchword",instance="a"}', values: "150000000x60" }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 14m
        exp_samples: []

  # One of three hangs: it is scraped no more, the leader hears it no more, and the other follower, be it of an older
  # release, goes on as if nothing were. Then who leads is scraped no more either.
  - interval: 15s
    input_series:
      - { series: 'watchword_members{job="watchword",instance="a"}', values: "3x80" }
      - { series: 'watchword_members{job="watchword",instance="b"}', values: "3x120" }
      - { series: 'watchword_members{job="watchword",instance="c"}', values: "3x20 stale" }
      - { series: 'watchword_role{job="watchword",instance="a",role="leader"}', values: "1x80 stale" }
      - { series: 'watchword_role{job="watchword",instance="b",role="leader"}', values: "0x120" }
      - { series: 'watchword_role{job="watchword",instance="c",role="leader"}', values: "0x20 stale" }
      - { series: 'watchword_failure_tolerance{job="watchword",instance="a"}', values: "1x20 0x20 1x40 stale" }
      - { series: 'watchword_failure_tolerance{job="watchword",instance="b"}', values: "1x120" }
      - { series: 'watchword_quorum{job="watchword",instance="a"}', values: "1x80 stale" }
      - { series: 'watchword_quorum{job="watchword",instance="b"}', values: "1x120" }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 5m
        exp_samples: []
      - expr: ALERTS
        eval_time: 7m45s
        exp_samples:
          - labels: 'ALERTS{alertname="WatchwordCannotLoseANode",alertstate="firing",job="watchword",severity="page"}'
            value: 1
      - expr: ALERTS
        eval_time: 15m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="WatchwordCannotLoseANode"}', value: 1 }

  - name: a node in the east is offline for a while, so the loss of the west would stop sign-ins
    interval: 15s
    input_series:
      - { series: 'watchword_quorum{job="watchword",instance="a"}', values: "1x120" }
      - { series: 'watchword_location_loss_survived{job="watchword",location="east"}', values: "0x120" }
      - { series: 'watchword_location_loss_survived_when_healthy{job="watchword",location="east"}', values: "0x120" }
      - { series: 'watchword_location_loss_survived{job="watchword",location="west"}', values: "1x40 0x40 1x40" }
      - { series: 'watchword_location_loss_survived_when_healthy{job="watchword",location="west"}', values: "1x120" }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, location) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="WatchwordCannotLoseALocation",location="west"}', value: 1 }
      - expr: ALERTS
        eval_time: 25m
        exp_samples: []
