# Generated from monitoring.toml by `.ci/generate monitoring`. Needs Prometheus 2.42 or later.
groups:
  - name: pingward-rounds
    rules:
      - alert: PingwardRoundsStalled
        expr: |-
          min by (cluster) (pingward_alerts{code="no_rounds"}) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardRoundsStalled", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="no_rounds"} == 0)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A majority of the supers answers, but the last round is older than three times the length of a round."
          description: "`pingward cluster members` shows who leads. Look for errors in the leader's log, and at its disk."
      - alert: PingwardSuspectRounds
        expr: |-
          max by (cluster, about) (pingward_alerts{code="rounds_suspect"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSuspectRounds", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardSuspectRounds", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="rounds_suspect"} or pingward_alerts{code="rounds_suspect", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="rounds_suspect"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The supers distrust their own results for too many rounds in a row, so nobody is judged."
          description: "The log of a super names the cause. If the missing nodes are really gone: `pingward rounds accept --reason TEXT`."
      - alert: PingwardLargeOutage
        expr: |-
          max by (cluster, rank) (pingward_alerts{code="large_outage"}) > 0
          or on (cluster, rank) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardLargeOutage", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="large_outage"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "At least ten nodes are down: over a tenth of the network, or over a quarter of a group. This is open outage number {{ $labels.rank }}; one that doubles gets a further number."
          description: "`pingward status` names the groups. See Large networks (in the manual: page \"monitoring\")."
      - alert: PingwardNetworkDegraded
        expr: |-
          max by (cluster) ((pingward_network_health{state="degraded"} and on (cluster, instance) pingward_leading == 1)) == 1
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardNetworkDegraded", alertstate="firing"})
            unless on (cluster) ((pingward_network_health{state=~"healthy|empty"} and on (cluster, instance) pingward_leading == 1) == 1)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Over a tenth of the nodes are down or banned, even by an operator. Or the pool is old, pay or records have stopped, or a group of supers tolerates no failure."
          description: "`pingward status` says why, and `pingward nodes --state not_up` lists the nodes."
      - alert: PingwardNetworkDown
        expr: |-
          max by (cluster) ((pingward_network_health{state="down"} and on (cluster, instance) pingward_leading == 1)) == 1
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardNetworkDown", alertstate="firing"})
            unless on (cluster) ((pingward_network_health{state=~"healthy|degraded|empty"} and on (cluster, instance) pingward_leading == 1) == 1)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The network is down: less than half of the nodes serve. Banned nodes count as down."
          description: "`pingward nodes --state not_up` lists the nodes, and `pingward outages` the causes."
      - alert: PingwardManyBans
        expr: |-
          max by (cluster) (increase(pingward_standing_changes_total{to="banned"}[1h]) and on (cluster, instance) pingward_leading == 1) >= 5
          # The average covers only the time with data, so a new Prometheus does not take missing hours for quiet ones.
          > 3 * 3600 * max by (cluster) (avg_over_time(rate(pingward_standing_changes_total{to="banned"}[5m])[1d:5m] offset 1h))
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardManyBans", alertstate="firing"})
            unless on (cluster) (pingward_leading == 1)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The last hour had at least 5 bans, and more than three times the hourly average of the day before."
          description: "See `pingward bans`. If the policy is wrong: `pingward policy rollback ban`, then `pingward bans lift`."
  - name: pingward-group-of-supers
    rules:
      - alert: PingwardAllSupersDown
        expr: |-
          group by (cluster) (last_over_time(pingward_build_info{role="super"}[1d]))
          unless on (cluster) pingward_build_info{role="super"}
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus reaches no super of a cluster that had one in the last day."
          description: "Start the supers again. If they run, check the network between them and Prometheus. For a cluster that you removed, silence this for a day."
      - alert: PingwardNoLeader
        expr: |-
          min by (cluster) (pingward_alerts{code="no_majority"}) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardNoLeader", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="no_majority"} == 0)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No super has a leader with a majority, so nothing is settled or changed."
          description: "Start a majority again, and check the network between them. If they are lost for good, restore the cluster (in the manual: page \"restore\")."
      - alert: PingwardSuperSilent
        expr: |-
          max by (cluster, name, node) (pingward_alerts{code="super_silent"}) > 0
          or on (cluster, name, node) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSuperSilent", alertstate="firing"})
            unless on (cluster, name, node) (
              ALERTS{alertname="PingwardSuperSilent", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="super_silent"} or pingward_alerts{code="super_silent", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="super_silent"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The super {{ $labels.name }} does not answer the leader."
          description: "If it is down, start it. If it runs, `pingward doctor` there tests the network. If it is lost, replace it (in the manual: page \"operations\", section \"replace a super\"); its key is {{ $labels.node }}."
      - alert: PingwardSuperBehind
        expr: |-
          max by (cluster, name, node) (pingward_alerts{code="super_behind"}) > 0
          or on (cluster, name, node) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSuperBehind", alertstate="firing"})
            unless on (cluster, name, node) (
              ALERTS{alertname="PingwardSuperBehind", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="super_behind"} or pingward_alerts{code="super_behind", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="super_behind"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The super {{ $labels.name }} answers, but lacks more than 1,000 log entries, takes no part in rounds, or is copying the leader's state."
          description: "Check its disk and its network. `pingward cluster members` shows whether it catches up; its key is {{ $labels.node }}."
      - alert: PingwardSuperFileGone
        expr: |-
          max without (code) (pingward_alerts{code="super_file_gone"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSuperFileGone", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardSuperFileGone", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="super_file_gone"} or pingward_alerts{code="super_file_gone", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="super_file_gone"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A data file of the super {{ $labels.instance }} was deleted or replaced while it runs, so it confirms no more changes."
          description: "Do not stop it before you have saved its data (in the manual: page \"operations\", section \"rescue deleted data\")."
      - alert: PingwardSuperDistant
        expr: |-
          max without (code) (pingward_alerts{code="super_distant"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSuperDistant", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardSuperDistant", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="super_distant"} or pingward_alerts{code="super_distant", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="super_distant"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The round trip from {{ $labels.instance }} to another super is too long for its election timeouts."
          description: "`pingward status` on that super names a value for `cluster.heartbeat_ms`. Set it on all supers, and restart them."
      - alert: PingwardSuperOverloaded
        expr: |-
          max without (code) (pingward_alerts{code="super_overloaded"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSuperOverloaded", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardSuperOverloaded", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="super_overloaded"} or pingward_alerts{code="super_overloaded", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="super_overloaded"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The super {{ $labels.instance }} is too slow for its rounds, so it cannot judge nodes."
          description: "Give its machine more processor time, or make the rounds longer: `pingward cluster set round.interval_ms DURATION`."
      - alert: PingwardSuperClosed
        expr: |-
          pingward_open == 0
          and on (cluster) pingward_has_leader == 1
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSuperClosed", alertstate="firing"})
            unless on (cluster, instance) (pingward_open == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 15m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The super {{ $labels.instance }} takes no part in rounds, although the cluster has a leader."
          description: "See its `/readyz` and its log. A new super must be added and promoted (in the manual: page \"operations\", section \"a group of supers\")."
      - alert: PingwardAlertsNotExported
        expr: |-
          pingward_has_leader == 1
          unless on (cluster, instance) pingward_alerts
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardAlertsNotExported", alertstate="firing"})
            unless on (cluster, instance) (pingward_alerts)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 15m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The super {{ $labels.instance }} does not export its alerts. The rules that read them cannot fire. Its release is older than these rules."
          description: "Finish the upgrade (in the manual: page \"upgrade\"), or load the rules of its release."
      - alert: PingwardLeaderFlapping
        expr: |-
          # A rolling restart can cause one change per voter.
          max by (cluster) (changes(pingward_leader_term[15m]) - pingward_group_voters) > 1
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardLeaderFlapping", alertstate="firing"})
            unless on (cluster) (pingward_leading == 1)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "In 15 minutes, the leader changed more often than a rolling restart explains."
          description: "Check the load and the disks of the supers. Also check the network between them."
      - alert: PingwardStateDiverged
        expr: |-
          max by (cluster, about) (pingward_alerts{code="state_diverged"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardStateDiverged", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardStateDiverged", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="state_diverged"} or pingward_alerts{code="state_diverged", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="state_diverged"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A super has computed another state than the others."
          description: "The leader's log names the super. Replace it (in the manual: page \"operations\", section \"replace a super\")."
      - alert: PingwardForgedCommand
        expr: |-
          max by (cluster, name, node) (pingward_alerts{code="forged_command"}) > 0
          or on (cluster, name, node) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardForgedCommand", alertstate="firing"})
            unless on (cluster, name, node) (
              ALERTS{alertname="PingwardForgedCommand", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="forged_command"} or pingward_alerts{code="forged_command", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="forged_command"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The super {{ $labels.name }} has proposed a request that its author had not signed. The others have refused it."
          description: "Treat its machine and key as stolen: `pingward cluster remove {{ $labels.node }}`."
      - alert: PingwardLinkDoubted
        expr: |-
          max without (code) (pingward_alerts{code="link_doubted"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardLinkDoubted", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardLinkDoubted", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="link_doubted"} or pingward_alerts{code="link_doubted", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="link_doubted"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The super {{ $labels.instance }} doubts its own link: nodes on IPv4 or IPv6 fall silent together, many packets are lost, names do not resolve, or no validator reaches it. These failures give no strike."
          description: "`pingward status` names the path. If the nodes are really down, run `pingward rounds accept`."
      - alert: PingwardMembersRefused
        expr: |-
          max by (cluster, about) (pingward_alerts{code="members_refused"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardMembersRefused", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardMembersRefused", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="members_refused"} or pingward_alerts{code="members_refused", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="members_refused"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Some nodes earn nothing, because the supers or the network are full, or because their routers change ports."
          description: "`pingward status` names them, the reason and the cure."
      - alert: PingwardRestoreUnconfirmed
        expr: |-
          max by (cluster, about) (pingward_alerts{code="restore_unconfirmed"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardRestoreUnconfirmed", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardRestoreUnconfirmed", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="restore_unconfirmed"} or pingward_alerts{code="restore_unconfirmed", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="restore_unconfirmed"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The cluster closes no payout, because it was restored or has lost history."
          description: "`pingward cluster confirm-restore --dry-run` says what to do. Lost history needs `pingward cluster restore --replace` first."
      - alert: PingwardOtherCluster
        expr: |-
          max without (code) (pingward_alerts{code="other_cluster"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardOtherCluster", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardOtherCluster", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="other_cluster"} or pingward_alerts{code="other_cluster", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="other_cluster"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has created a new cluster, and the nodes expect the old one."
          description: "Stop it, and mount its disk or restore a backup (in the manual: page \"restore\", section \"restore the cluster\")."
      - alert: PingwardSlowCommits
        expr: |-
          histogram_quantile(0.99, rate(pingward_commit_seconds_bucket[5m])) > 0.82
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardSlowCommits", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "More than 1 % of the commits on {{ $labels.instance }} take longer than 0.82 s."
          description: "Move its data folder to a faster disk, or other programs away from this disk."
      - alert: PingwardClockOff
        expr: |-
          max without (code) (pingward_alerts{code="clock_off"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardClockOff", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardClockOff", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="clock_off"} or pingward_alerts{code="clock_off", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="clock_off"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the cluster's time."
          description: "`pingward status` shows which time is wrong; correct it (in the manual: page \"operations\", section \"correct a clock\")."
      - alert: PingwardTimeJumped
        expr: |-
          max by (cluster, about) (pingward_alerts{code="time_jumped"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardTimeJumped", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardTimeJumped", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="time_jumped"} or pingward_alerts{code="time_jumped", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="time_jumped"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The time of a cluster with one super has jumped, after a downtime or a change of the super's clock."
          description: "If `date -u` shows the right time: `pingward cluster time confirm`. Otherwise correct the clock (in the manual: page \"operations\", section \"correct a clock\")."
      - alert: PingwardTokenExpiring
        expr: |-
          max by (cluster, about) (pingward_alerts{code="token_expiring"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardTokenExpiring", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardTokenExpiring", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="token_expiring"} or pingward_alerts{code="token_expiring", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="token_expiring"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The token of a named operator [expires soon](../security.md#renewals), or has expired."
          description: "`pingward operators list` shows whose it is. An admin renews their own token with `pingward operators add`. For another operator, revoke the name, and add it again if it is still needed."
      - alert: PingwardTokenExpired
        expr: |-
          max by (cluster, about) (pingward_alerts{code="token_expiring", validity="expired"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardTokenExpired", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardTokenExpired", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="token_expiring"} or pingward_alerts{code="token_expiring", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="token_expiring"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The token of a named operator has expired, so the supers refuse it."
          description: "`pingward operators list` shows whose it is. Revoke the name, and add it again if it is still needed."
  - name: pingward-policies
    rules:
      - alert: PingwardPolicyFaults
        expr: |-
          max by (cluster, slot) (pingward_alerts{code="policy_failing"}) > 0
          or on (cluster, slot) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardPolicyFaults", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="policy_failing"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.slot }} policy failed in the last 15 minutes or 10 rounds. It stays active, and its faulty rounds decide nothing."
          description: "`pingward status` names the fault and its rounds. Raise the limit that the policy exceeds, activate a corrected one, or run `pingward policy rollback {{ $labels.slot }}`. Then pay for unpaid rounds with `pingward compensate`."
      - alert: PingwardPolicyFuelHigh
        expr: |-
          max by (cluster, slot) (pingward_alerts{code="policy_fuel_high"}) > 0
          or on (cluster, slot) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardPolicyFuelHigh", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="policy_fuel_high"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.slot }} policy has needed 80 % of its fuel or more. Beyond the limit, it fails and decides nothing."
          description: "Make the policy cheaper, or raise `policy_limits.fuel_base` or `policy_limits.fuel_member` with `pingward cluster set`."
      - alert: PingwardLargeDeductions
        expr: |-
          max by (cluster, about) (pingward_alerts{code="large_deductions"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardLargeDeductions", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardLargeDeductions", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="large_deductions"} or pingward_alerts{code="large_deductions", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="large_deductions"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "In a round, the reward policy took more points than it paid, from more nodes than the guardrails would let a policy ban."
          description: "`pingward rewards` shows the deductions. If they are a mistake, `pingward status` has the command that gives them back. In either case, `pingward policy accept reward` ends the alert."
      - alert: PingwardPayStopped
        expr: |-
          max by (cluster, about) (pingward_alerts{code="pay_stopped"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardPayStopped", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardPayStopped", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="pay_stopped"} or pingward_alerts{code="pay_stopped", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="pay_stopped"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Nodes are up, but none has earned points for six rounds or more. That is over twice as long as any recent pause."
          description: "`pingward nodes` lists the nodes, and `pingward explain` with one of their names shows the policy's reason. Correct the labels or the policy, or run `pingward policy rollback reward`. If the pause is intended: `pingward policy accept reward`."
      - alert: PingwardPolicyNotPrepared
        expr: |-
          max by (cluster, name, slot) (pingward_alerts{code="policy_cannot_run"}) > 0
          or on (cluster, name, slot) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardPolicyNotPrepared", alertstate="firing"})
            unless on (cluster, name, slot) (
              ALERTS{alertname="PingwardPolicyNotPrepared", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="policy_cannot_run"} or pingward_alerts{code="policy_cannot_run", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="policy_cannot_run"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The active or scheduled {{ $labels.slot }} policy cannot run on {{ $labels.name }}."
          description: "Its log has the reason. Upgrade that node, or activate another policy."
      - alert: PingwardMovesHeld
        expr: |-
          max by (cluster, slot) (pingward_alerts{code="moves_held"}) > 0
          or on (cluster, slot) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardMovesHeld", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="moves_held"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.slot }} policy wants to suspend or ban more nodes than the guardrails allow."
          description: "`pingward policy accept {{ $labels.slot }}` if the policy is right, otherwise `pingward policy rollback {{ $labels.slot }}`."
      - alert: PingwardPolicyUnapproved
        expr: |-
          max by (cluster, slot) (pingward_alerts{code="policy_unapproved"}) > 0
          or on (cluster, slot) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardPolicyUnapproved", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="policy_unapproved"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1h
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.slot }} policy in a super's config file waits for approvers, supers or validators, so the previous one still decides."
          description: "`pingward status` on that super says what is missing. Approvers run `pingward policy approve`; nodes that are down must start."
      - alert: PingwardConfigNotApplied
        expr: |-
          max by (cluster, about) (pingward_alerts{code="config_not_applied"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardConfigNotApplied", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardConfigNotApplied", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="config_not_applied"} or pingward_alerts{code="config_not_applied", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="config_not_applied"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 15m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A super's config file has a policy or a cluster setting that the cluster has not applied."
          description: "`pingward status` says why, and what applies it; see Change a setting (in the manual: page \"operations\")."
      - alert: PingwardConfigNotLoaded
        expr: |-
          max without (code) (pingward_alerts{code="config_not_loaded"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardConfigNotLoaded", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardConfigNotLoaded", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="config_not_loaded"} or pingward_alerts{code="config_not_loaded", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="config_not_loaded"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 15m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The config file of {{ $labels.instance }} is invalid, or has an edit that needs a restart or an upgrade of all supers."
          description: "`pingward status` names the keys. Run `pingward config check` before you restart it."
      - alert: PingwardHookFailing
        expr: |-
          max without (code) (pingward_alerts{code="hook_failing"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardHookFailing", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardHookFailing", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="hook_failing"} or pingward_alerts{code="hook_failing", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="hook_failing"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The super {{ $labels.instance }} cannot deliver notifications to a hook. It drops them after an hour, or at once if the hook refuses them."
          description: "`pingward notify test` on that super shows the error."
  - name: pingward-checks
    rules:
      - alert: PingwardCheckMissing
        expr: |-
          max by (cluster, about) (pingward_alerts{code="check_missing"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardCheckMissing", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardCheckMissing", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="check_missing"} or pingward_alerts{code="check_missing", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="check_missing"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Checks are on, but the slot `check` has no component. Or checks are off, although the cluster has nodes from a list."
          description: "Activate a check (in the manual: page \"pool\", section \"turn checks on\"), and set `checks.mode` to `observe`. Without nodes from a list, you can also set it to `off`."
      - alert: PingwardChecksVoid
        expr: |-
          max by (cluster, about) (pingward_alerts{code="checks_void"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardChecksVoid", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardChecksVoid", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="checks_void"} or pingward_alerts{code="checks_void", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="checks_void"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A quarter or more of a super's checks give no result, because of its own trouble or inconclusive replies. Or a node is out of the pool, and no super can judge it."
          description: "`pingward status` names the super or the nodes, the reason and the cure."
      - alert: PingwardChecksDisagree
        expr: |-
          max by (cluster, about) (pingward_alerts{code="checks_disagree"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardChecksDisagree", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardChecksDisagree", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="checks_disagree"} or pingward_alerts{code="checks_disagree", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="checks_disagree"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Most services that pass at other supers fail at one super."
          description: "`pingward status` names it. The cause is its clock or firewall, or services that lack IPv4 or IPv6."
      - alert: PingwardChecksExcused
        expr: |-
          max by (cluster, about) (pingward_alerts{code="checks_excused"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardChecksExcused", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardChecksExcused", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="checks_excused"} or pingward_alerts{code="checks_excused", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="checks_excused"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Services fail without a strike, because most services changed in the same way."
          description: "If `pingward status` names a file, remove it from the check's config. Otherwise check their origin, and the supers. If the owners are at fault, run `pingward rounds accept`."
      - alert: PingwardCheckFaults
        expr: |-
          max by (cluster, about) (pingward_alerts{code="check_faults"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardCheckFaults", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardCheckFaults", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="check_faults"} or pingward_alerts{code="check_faults", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="check_faults"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The check component fails on the replies of some nodes, so those nodes are not judged."
          description: "The logs of the supers have the fault. Correct the component."
      - alert: PingwardPoolEmpty
        expr: |-
          max by (cluster, about) (pingward_alerts{code="pool_empty"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardPoolEmpty", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardPoolEmpty", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="pool_empty"} or pingward_alerts{code="pool_empty", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="pool_empty"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster has nodes and checks them, but the pool is empty."
          description: "`pingward nodes` lists the nodes, and `pingward explain` with one of their names shows why it is not in the pool."
      - alert: PingwardPoolOld
        expr: |-
          max by (cluster, about) (pingward_alerts{code="pool_old"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardPoolOld", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardPoolOld", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="pool_old"} or pingward_alerts{code="pool_old", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="pool_old"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The pool lists services that have not passed a recent check. They all fail, as when their origin stops, or nobody has checked them."
          description: "`pingward pool` shows since when and why, and marks the old entries."
      - alert: PingwardServiceCertificatesExpiring
        expr: |-
          max by (cluster) ((pingward_check_certificates_expiring and on (cluster, instance) pingward_leading == 1)) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardServiceCertificatesExpiring", alertstate="firing"})
            unless on (cluster) (pingward_leading == 1)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The services of some nodes have a TLS certificate that expires soon, or has expired."
          description: "The hooks of the supers have named each node, and `pingward explain` shows the date. Ask the owners to renew (in the manual: page \"checks\", section \"certificates that expire\")."
  - name: pingward-validators-and-statements
    rules:
      - alert: PingwardValidatorsMissing
        expr: |-
          max by (cluster) (pingward_alerts{code="validators_missing", quorum="safe"}) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorsMissing", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="validators_missing"} == 0)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 15m
        keep_firing_for: 1m
        labels:
          severity: info
        annotations:
          summary: "Validators of the set have no connection, but more than a quorum remains."
          description: "`pingward validators list` names them. Start those that are down; on the others, `pingward doctor` tests the network."
      - alert: PingwardQuorumAtRisk
        expr: |-
          max by (cluster) (pingward_alerts{code="validators_missing", quorum="at_risk"}) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardQuorumAtRisk", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="validators_missing", quorum!="lost"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Validators are missing. If one more fails, no record is signed."
          description: "`pingward validators list` names them. Start those that are down; on the others, `pingward doctor` tests the network. Until then, restart no other validator."
      - alert: PingwardQuorumLost
        expr: |-
          max by (cluster) (pingward_alerts{code="validators_missing", quorum="lost"}) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardQuorumLost", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="validators_missing"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Fewer validators than a quorum are connected and can write their records, so no record is signed."
          description: "`pingward validators list` names the missing ones. Start those that are down; on the others, `pingward doctor` tests the network and the disk. Remove only one that is lost for good."
      - alert: PingwardBatchStuck
        expr: |-
          max by (cluster) (pingward_alerts{code="batch_stuck"}) > 0
          unless on (cluster) pingward_alerts{code="validators_missing", quorum="lost"}
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardBatchStuck", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="batch_stuck"} == 0)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A batch of records does not get enough signatures, although a quorum can sign."
          description: "`pingward validators list` shows why. Correct it, then run `pingward record retry --all`."
      - alert: PingwardValidatorUnreachable
        expr: |-
          max by (cluster, name) (pingward_alerts{code="validator_unreachable"}) > 0
          or on (cluster, name) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorUnreachable", alertstate="firing"})
            unless on (cluster, name) (
              ALERTS{alertname="PingwardValidatorUnreachable", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="validator_unreachable"} or pingward_alerts{code="validator_unreachable", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="validator_unreachable"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The validator {{ $labels.name }} is connected to the supers, but other validators cannot reach it, or it reaches none of them."
          description: "Check the firewalls and routes between the validators, and its address. `pingward doctor` on a validator shows which others it cannot reach."
      - alert: PingwardValidatorFileGone
        expr: |-
          max by (cluster, name) (pingward_alerts{code="validator_file_gone"}) > 0
          or on (cluster, name) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorFileGone", alertstate="firing"})
            unless on (cluster, name) (
              ALERTS{alertname="PingwardValidatorFileGone", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="validator_file_gone"} or pingward_alerts{code="validator_file_gone", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="validator_file_gone"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The file of records of the validator {{ $labels.name }} was deleted or replaced while it runs."
          description: "First run `pingward cluster backup FILE` on a super, because the validator may have the last copy of some records. If the file was only moved, put it back. Otherwise restart the validator, and run `pingward record import FILE` there if no other validator has them."
      - alert: PingwardValidatorClockOff
        expr: |-
          max by (cluster, name) (pingward_alerts{code="validator_clock_off"}) > 0
          or on (cluster, name) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorClockOff", alertstate="firing"})
            unless on (cluster, name) (
              ALERTS{alertname="PingwardValidatorClockOff", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="validator_clock_off"} or pingward_alerts{code="validator_clock_off", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="validator_clock_off"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The clock of the validator {{ $labels.name }} differs from the cluster's time by more than 30 s. It signs that time into certificates."
          description: "Set that machine's clock, and synchronise it with NTP. If `date -u` shows the right time there, correct the supers' clocks (in the manual: page \"operations\", section \"correct a clock\")."
      - alert: PingwardValidatorDiskLow
        expr: |-
          max by (cluster, about) (pingward_alerts{code="validator_disk_low"}) > 0
          or on (cluster, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorDiskLow", alertstate="firing"})
            unless on (cluster, about) (
              ALERTS{alertname="PingwardValidatorDiskLow", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="validator_disk_low"} or pingward_alerts{code="validator_disk_low", about=""} == 0)
              unless on (cluster, about) label_replace(pingward_alerts_unknown{code="validator_disk_low"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A validator has less free space than a follower's [reserve](record-storage.md#which-records-a-node-keeps). Or its records grow, and the free space is under a tenth of their size."
          description: "Add space. Or make a backup, lower its `records.keep_bytes` and restart it."
      - alert: PingwardRecordsFewCopies
        expr: |-
          max by (cluster) (pingward_alerts{code="records_few_copies", copies="few"}) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardRecordsFewCopies", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="records_few_copies", copies!="none"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Fewer validators than a quorum store some sealed records."
          description: "`pingward validators list` shows which validators lack records. Do not stop or remove any validator until the records are copied."
      - alert: PingwardRecordsLost
        expr: |-
          max by (cluster) (pingward_alerts{code="records_few_copies", copies="none"}) > 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardRecordsLost", alertstate="firing"})
            unless on (cluster) (pingward_alerts{code="records_few_copies"})
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No validator stores some sealed records."
          description: "Add a validator that has them, or run `pingward record import FILE` on a validator, with a backup or the export of a follower."
      - alert: PingwardStatementRefused
        expr: |-
          max by (cluster, name) (pingward_alerts{code="statement_refused"}) > 0
          or on (cluster, name) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardStatementRefused", alertstate="firing"})
            unless on (cluster, name) (
              ALERTS{alertname="PingwardStatementRefused", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="statement_refused"} or pingward_alerts{code="statement_refused", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="statement_refused"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The validator {{ $labels.name }} derives other results than the leader."
          description: "Run `pingward audit`; see When validators do not sign (in the manual: page \"payouts\")."
      - alert: PingwardStatementUnchecked
        expr: |-
          max by (cluster, name) (pingward_alerts{code="statement_unchecked"}) > 0
          or on (cluster, name) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardStatementUnchecked", alertstate="firing"})
            unless on (cluster, name) (
              ALERTS{alertname="PingwardStatementUnchecked", alertstate="firing"}
              and on (cluster) (pingward_alerts_unknown{code="statement_unchecked"} or pingward_alerts{code="statement_unchecked", name=""} == 0)
              unless on (cluster, name) label_replace(pingward_alerts_unknown{code="statement_unchecked"} > 0, "name", "$1", "subject", "(.*)")
            )
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The validator {{ $labels.name }} cannot check the rounds."
          description: "`pingward statement status` shows why."
      - alert: PingwardStatementOverdue
        expr: |-
          max by (cluster) ((pingward_statement_age_rounds and on (cluster, instance) pingward_leading == 1) - 2 * pingward_statement_interval_rounds) > 10
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardStatementOverdue", alertstate="firing"})
            unless on (cluster) (pingward_leading == 1)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Two statements in a row are more than 10 rounds overdue."
          description: "`pingward statement status` shows how far each validator has checked the rounds."
  - name: pingward-history
    rules:
      - alert: PingwardHistoryShort
        expr: |-
          max without (code) (pingward_alerts{code="history_short"}) > 0
          or on (cluster, instance, about) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardHistoryShort", alertstate="firing"})
            unless on (cluster, instance, about) (
              ALERTS{alertname="PingwardHistoryShort", alertstate="firing"}
              and on (cluster, instance) (pingward_alerts_unknown{code="history_short"} or pingward_alerts{code="history_short", about=""} == 0)
              unless on (cluster, instance, about) label_replace(pingward_alerts_unknown{code="history_short"} > 0, "about", "$1", "subject", "(.*)")
            )
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "At the present rate, `history.max_bytes` of {{ $labels.instance }} holds fewer rounds than a payout period, a statement or an audit needs."
          description: "`pingward status` on that super names a sufficient value; see Disk space (in the manual: page \"operations\")."
      - alert: PingwardBackupOld
        expr: |-
          min by (cluster) (pingward_backup_age_seconds) > 26 * 3600 or max by (cluster) (pingward_has_backup) == 0
          or on (cluster) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardBackupOld", alertstate="firing"})
            unless on (cluster) (pingward_leading == 1)
            and on (cluster) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The last backup is more than 26 hours old, or there was none since the cluster was created or restored."
          description: "Run `pingward cluster backup FILE`, and check the timer of the daily backup (in the manual: page \"production\", section \"backups\")."
  - name: pingward-follower
    rules:
      - alert: PingwardFollowerBanned
        expr: |-
          pingward_follower_standing{standing="banned"} == 1
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerBanned", alertstate="firing"})
            unless on (cluster, instance) ((
              pingward_follower_attached == 1
              and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
              unless on (cluster, instance) pingward_follower_healthy == 0
              unless on (cluster, instance) (
                pingward_follower_check_result{result="failed"} == 1
                and on (cluster, instance) pingward_follower_checks_enforced == 1
              )
            ))
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The follower {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} is banned."
          description: "`pingward explain {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `node` }}{{ else }}NODE{{ end }}` shows why. Leave the node running, so that it returns after the ban, or object (in the manual: page \"owners\", section \"object to a ban\")."
      - alert: PingwardFollowerSuspended
        expr: |-
          pingward_follower_standing{standing="suspended"} == 1
          unless on (cluster, instance) ALERTS{alertname=~"PingwardFollowerBanned|PingwardFollowerUnhealthy|PingwardFollowerNotAttached", alertstate="firing"}
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerSuspended", alertstate="firing"})
            unless on (cluster, instance) ((
              pingward_follower_attached == 1
              and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
              unless on (cluster, instance) pingward_follower_healthy == 0
              unless on (cluster, instance) (
                pingward_follower_check_result{result="failed"} == 1
                and on (cluster, instance) pingward_follower_checks_enforced == 1
              )
            ))
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The follower {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} is suspended and earns nothing."
          description: "`pingward explain {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `node` }}{{ else }}NODE{{ end }}` shows why. Correct the cause and leave the node running."
      - alert: PingwardFollowerUnhealthy
        expr: |-
          pingward_follower_healthy == 0
          unless on (cluster, instance) ALERTS{alertname=~"PingwardFollowerBanned|PingwardFollowerSuspended|PingwardFollowerNotAttached", alertstate="firing"}
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerUnhealthy", alertstate="firing"})
            unless on (cluster, instance) ((
              pingward_follower_attached == 1
              and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
              unless on (cluster, instance) pingward_follower_healthy == 0
              unless on (cluster, instance) (
                pingward_follower_check_result{result="failed"} == 1
                and on (cluster, instance) pingward_follower_checks_enforced == 1
              )
            ))
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The health command of {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} fails, so the node answers no pings."
          description: "Its log has the reason. Repair the service, or correct `follower.health_command`."
      - alert: PingwardFollowerNotAttached
        expr: |-
          pingward_follower_attached == 0
          unless on (cluster, instance) ALERTS{alertname=~"PingwardFollowerBanned|PingwardFollowerSuspended|PingwardFollowerUnhealthy", alertstate="firing"}
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerNotAttached", alertstate="firing"})
            unless on (cluster, instance) ((
              pingward_follower_attached == 1
              and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
              unless on (cluster, instance) pingward_follower_healthy == 0
              unless on (cluster, instance) (
                pingward_follower_check_result{result="failed"} == 1
                and on (cluster, instance) pingward_follower_checks_enforced == 1
              )
            ))
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The follower {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} was attached to no super, and has not recovered since."
          description: "Its log names the reason, what to do, and the time of the next attempt. If it has attached again, `pingward explain {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `node` }}{{ else }}NODE{{ end }}` shows what it still lacks."
      - alert: PingwardFollowerServiceFails
        expr: |-
          pingward_follower_check_result{result="failed"} == 1
          unless on (cluster, instance) ALERTS{alertname=~"PingwardFollowerBanned|PingwardFollowerSuspended|PingwardFollowerUnhealthy|PingwardFollowerNotAttached|PingwardFollowerWarned|PingwardFollowerNotPinged", alertstate="firing"}
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerServiceFails", alertstate="firing"})
            unless on (cluster, instance) ((
              pingward_follower_attached == 1
              and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
              unless on (cluster, instance) pingward_follower_healthy == 0
              unless on (cluster, instance) (
                pingward_follower_check_result{result="failed"} == 1
                and on (cluster, instance) pingward_follower_checks_enforced == 1
              )
            ) unless on (cluster, instance) pingward_follower_check_result{result!="passed"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The service of {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} fails the checks of the supers."
          description: "`pingward explain {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `node` }}{{ else }}NODE{{ end }}` shows the reason. After a repair, `pingward doctor` asks for a check."
      - alert: PingwardFollowerWarned
        expr: |-
          pingward_follower_standing{standing="warned"} == 1
          unless on (cluster, instance) ALERTS{alertname=~"PingwardFollowerBanned|PingwardFollowerSuspended|PingwardFollowerUnhealthy|PingwardFollowerNotAttached|PingwardFollowerServiceFails|PingwardFollowerNotPinged", alertstate="firing"}
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerWarned", alertstate="firing"})
            unless on (cluster, instance) ((
              pingward_follower_attached == 1
              and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
              unless on (cluster, instance) pingward_follower_healthy == 0
              unless on (cluster, instance) (
                pingward_follower_check_result{result="failed"} == 1
                and on (cluster, instance) pingward_follower_checks_enforced == 1
              )
            ))
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The follower {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} is warned. It is still paid."
          description: "`pingward explain {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `node` }}{{ else }}NODE{{ end }}` shows why, and what comes next."
      - alert: PingwardFollowerNotPinged
        expr: |-
          pingward_follower_rounds_since_ping > 3 and pingward_follower_attached == 1
          unless on (cluster, instance) ALERTS{alertname=~"PingwardFollowerBanned|PingwardFollowerSuspended|PingwardFollowerUnhealthy|PingwardFollowerNotAttached|PingwardFollowerServiceFails|PingwardFollowerWarned", alertstate="firing"}
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerNotPinged", alertstate="firing"})
            unless on (cluster, instance) (pingward_follower_rounds_since_ping <= 3)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The follower {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} is attached, but got no ping for more than three rounds."
          description: "Run `pingward status --api URL` for a super. If rounds stand still, contact its operator."
      - alert: PingwardFollowerMissesRounds
        expr: |-
          increase(pingward_follower_rounds_missed_total[15m]) > 0
          # The misses of an outage that had its own alert are no news after the repair.
          unless on (cluster, instance)
            last_over_time(ALERTS{alertname=~"PingwardFollower.+", severity!="info", alertstate="firing"}[15m])
          unless on (cluster, instance) ALERTS{alertname=~"PingwardFollowerBanned|PingwardFollowerSuspended|PingwardFollowerUnhealthy|PingwardFollowerNotAttached|PingwardFollowerServiceFails|PingwardFollowerWarned|PingwardFollowerNotPinged", alertstate="firing"}
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardFollowerMissesRounds", alertstate="firing"})
            unless on (cluster, instance) ((
              pingward_follower_attached == 1
              and on (cluster, instance) pingward_follower_standing{standing=~"good|probation"} == 1
              unless on (cluster, instance) pingward_follower_healthy == 0
              unless on (cluster, instance) (
                pingward_follower_check_result{result="failed"} == 1
                and on (cluster, instance) pingward_follower_checks_enforced == 1
              )
            ))
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 3m
        keep_firing_for: 1m
        labels:
          severity: info
        annotations:
          summary: "In the last 15 minutes, {{ with printf `last_over_time(pingward_identity{cluster=%q, instance=%q}[1h])` $labels.cluster $labels.instance | query }}{{ . | first | label `name` }}{{ else }}NAME{{ end }} at {{ $labels.instance }} was attached, but the supers got no answer. Strikes follow."
          description: "Check the load and the network of its machine."
      - alert: PingwardRecordsBehind
        expr: |-
          pingward_records_behind_seconds > 60
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardRecordsBehind", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The follower {{ $labels.instance }} is more than 60 s behind the validator that it reads records from."
          description: "Check its log, its disk, and its connection to the validators."
  - name: pingward-validator
    rules:
      - alert: PingwardValidatorNotInSet
        expr: |-
          pingward_validator_in_set == 0
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorNotInSet", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 15m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The validator {{ $labels.instance }} is not in the set, so it signs nothing."
          description: "An operator of the supers must add it (in the manual: page \"records\", section \"add validators\"). If it was removed, `/v1/changes` of a super says why."
      - alert: PingwardValidatorDisconnected
        expr: |-
          pingward_validator_supers_connected == 0
          or pingward_validator_supers_connected
            < on (cluster) group_left () max by (cluster) ((pingward_group_voters_answering and on (cluster, instance) pingward_leading == 1))
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorDisconnected", alertstate="firing"})
            unless on (cluster, instance) (pingward_validator_supers_connected
            unless on (cluster) max by (cluster) (pingward_leading) == 0)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 15m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The validator {{ $labels.instance }} is connected to no super, or to fewer supers than answer the leader."
          description: "Check its log, `cluster.supers` in its config, and the network."
      - alert: PingwardValidatorPolicyFailed
        expr: |-
          pingward_validator_failed_policies > 0
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorPolicyFailed", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 2m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A signing policy cannot run on {{ $labels.instance }}."
          description: "Its log has the reason."
      - alert: PingwardValidatorSignsNoStatements
        expr: |-
          pingward_validator_statement_problem > 0
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorSignsNoStatements", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The validator {{ $labels.instance }} signs no statements."
          description: "`pingward status` on it says why."
      - alert: PingwardValidatorMissingRecords
        expr: |-
          pingward_validator_missing_entries > 0
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardValidatorMissingRecords", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The validator {{ $labels.instance }} lacks sealed records."
          description: "Check its log and its connection to the other validators."
  - name: pingward-stored-records
    rules:
      - alert: PingwardRecordsNotWritable
        expr: |-
          pingward_records_writable == 0
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardRecordsNotWritable", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The node {{ $labels.instance }} cannot write records: its disk is full or broken."
          description: "Free some space, or replace the disk. The log has the error."
  - name: pingward-directory
    rules:
      - alert: PingwardDirectoryStale
        expr: |-
          max by (cluster, instance) (
            pingward_bootstrap_directory_age_seconds > 3600
            or (pingward_bootstrap_directory_requests_total unless pingward_bootstrap_directory_age_seconds)
          )
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardDirectoryStale", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The node {{ $labels.instance }} has no directory, or one that is older than an hour. After 7 days it is invalid."
          description: "Check `cluster.supers` in its config, and its connection to the supers."
  - name: pingward-process-and-disk
    rules:
      - alert: PingwardNoTargets
        expr: |-
          absent(up{job=~".*pingward.*"})
        for: 10m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus has no target in a job whose name contains `pingward`."
          description: "Add the nodes to its config, or rename the job."
      - alert: PingwardNodeDown
        expr: |-
          up{job=~".*pingward.*"} == 0
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot read the metrics of {{ $labels.instance }}."
          description: "Start the node again. If it runs, check `listen.rest` in its config, and the network."
      - alert: PingwardNodeGone
        expr: |-
          group by (cluster, job, instance) (last_over_time(up{job=~".*pingward.*"}[6h]))
          unless on (cluster, job, instance) up{job=~".*pingward.*"}
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus had the target {{ $labels.instance }} in the last six hours, and no longer has it."
          description: "In Kubernetes, see why its pod does not start. For a node that you removed, silence this for six hours."
      - alert: PingwardRestartLoop
        expr: |-
          changes(process_start_time_seconds{job=~".*pingward.*"}[30m]) >= 3
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardRestartLoop", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The node {{ $labels.instance }} restarted three times or more in 30 minutes."
          description: "Read what it logged before each restart, and check whether the system ended it for lack of memory."
      - alert: PingwardVersionSkew
        expr: |-
          count by (cluster) (group by (cluster, version) (pingward_build_info)) > 1
        for: 1h
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The nodes of a cluster run different releases."
          description: "Finish the upgrade (in the manual: page \"upgrade\")."
      - alert: PingwardCertificateExpiring
        expr: |-
          pingward_certificate_expiring == 1
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardCertificateExpiring", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires soon, or has expired."
          description: "Renew its files, and send the node `SIGHUP`; see Renewals (in the manual: page \"security\")."
      - alert: PingwardCertificateExpired
        expr: |-
          pingward_certificate_expired == 1
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardCertificateExpired", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} has expired, so clients refuse it."
          description: "Renew its files, and send the node `SIGHUP`; see Renewals (in the manual: page \"security\")."
      - alert: PingwardDiskFillingUp
        expr: |-
          # The short range prevents an alert after one large write, such as a backup.
          predict_linear(pingward_disk_free_bytes[1h], 4 * 3600) < 0
          and predict_linear(pingward_disk_free_bytes[15m], 4 * 3600) < 0
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardDiskFillingUp", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 20m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "At the current rate, the disk of {{ $labels.instance }} is full within four hours."
          description: "If `pingward_data_bytes` grows, lower `history.max_bytes` or `records.keep_bytes`. Otherwise another program fills the disk."
      - alert: PingwardDiskAlmostFull
        expr: |-
          pingward_disk_free_bytes < clamp_max(0.05 * pingward_disk_size_bytes, 5 * 1024 ^ 3)
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardDiskAlmostFull", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has less than 5 % and less than 5 GiB free."
          description: "Free some space, or enlarge the disk. Do not delete files in the data folder."
      - alert: PingwardOpenFilesHigh
        expr: |-
          process_open_fds{job=~".*pingward.*"} / process_max_fds{job=~".*pingward.*"} > 0.8
          or on (cluster, instance) (
            max without (alertname, alertstate, severity) (ALERTS{alertname="PingwardOpenFilesHigh", alertstate="firing"})
            unless on (cluster, instance) (up{job=~".*pingward.*"} == 1)
            and on (cluster, instance) (up{job=~".*pingward.*"} or ALERTS{alertname="PingwardNodeGone"})
          )
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The node {{ $labels.instance }} uses more than 80 % of its limit of open files."
          description: "Raise the hard limit (`LimitNOFILE` with systemd), then restart the node."
