/** PURE. This module defines the findings about servers, partitions and Raft groups. */

import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";
import { BEHIND_ENTRIES, GROUP_SEVERITIES } from "../../../consensus/diagnosis/catalog.ts";

const SLOW_COMMIT_SECONDS = 1;

export const CLUSTER_FINDINGS = {
  healthy: { level: GROUP_SEVERITIES.healthy, meaning: "Nothing is wrong with the subject." },
  outage: {
    level: "trouble",
    meaning: "Clients cannot write to some partitions. The findings after it give the causes.",
  },
  server_down: {
    level: GROUP_SEVERITIES.server_down,
    meaning: "A server is dead, or it does not answer and a majority depends on it.",
    alert: {
      name: "TrilogServerDown",
      expression: ["max by (job, server, role) (trilog_up) == 0"],
      duration: "1m",
      severity: "warning",
      summary: "Server {{ $labels.server }} does not answer",
      description: "A server does not answer. Start it again. The cluster may not survive a " +
        "second failure.",
    },
  },
  server_unresponsive: {
    level: GROUP_SEVERITIES.server_unresponsive,
    meaning: "A server does not answer or its heartbeats are late, but it does not count as dead.",
  },
  server_slow: {
    level: "suspect",
    meaning: `Commits on a server take more than ${SLOW_COMMIT_SECONDS} s.`,
    threshold: SLOW_COMMIT_SECONDS,
    alert: {
      name: "TrilogCommitsAreSlow",
      expression: [
        "histogram_quantile(",
        "  0.99,",
        "  sum by (job, server, le) (rate(trilog_commit_seconds_bucket[5m]))",
        `) > ${SLOW_COMMIT_SECONDS}`,
      ],
      duration: "10m",
      severity: "warning",
      summary: "Commits on {{ $labels.server }} are slow",
      description: `More than 1 % of a server's writes take over ${SLOW_COMMIT_SECONDS} s. Check ` +
        "its disk (`trilog_disk_sync_seconds`), its CPU and the network.",
    },
  },
  link_broken: {
    level: "trouble",
    meaning: "Two running servers cannot reach each other, in one direction or in both.",
    alert: {
      name: "TrilogLinkIsBroken",
      expression: ["max by (job, server, peer) (trilog_link_broken) == 1"],
      duration: "1m",
      severity: "warning",
      summary: "The link between {{ $labels.server }} and {{ $labels.peer }} is broken",
      description: "Two running servers cannot reach each other, so other servers do their work " +
        "as leaders. The cluster may not survive a second failure. Check the routes and " +
        "firewalls between the two, in both directions.",
    },
  },
  replica_out_of_sync: {
    level: "trouble",
    meaning: "The first of two servers acknowledges writes alone, because the second is behind.",
    alert: {
      name: "TrilogSecondServerIsOutOfSync",
      expression: ['max by (job, server) (trilog_groups_unprotected{cause="out_of_sync"}) > 0'],
      duration: "1m",
      severity: "warning",
      summary: "{{ $labels.server }} acknowledges writes alone",
      description:
        "The second of two servers does not store new writes, so the loss of the first " +
        "disk would lose them. Check that the second server is running and has disk space.",
    },
  },
  cluster_conflict: {
    level: "trouble",
    meaning: "Two clusters claim the same server, and both may acknowledge writes.",
    alert: {
      name: "TrilogClustersConflict",
      expression: ["max by (job, server) (trilog_cluster_conflict) == 1"],
      duration: "1m",
      severity: "critical",
      summary: "Server {{ $labels.server }} has met a second cluster",
      description: "Two clusters claim the same server, and both may acknowledge writes. The " +
        "server's log names the other side. Stop the side that you no longer need.",
    },
  },
  no_majority: {
    level: GROUP_SEVERITIES.no_majority,
    meaning: "The managers, or the nodes of a bank or a key-value store, have no majority.",
    alert: {
      name: "TrilogManagersHaveNoLeader",
      expression: ["max by (job) (trilog_manager_has_leader) == 0"],
      duration: "1m",
      severity: "critical",
      summary: "The managers of {{ $labels.job }} have no leader",
      description: "A majority of the managers is down or cut off, so topics cannot change and " +
        "failed brokers are not replaced. Partitions may be unavailable too, without an alert of " +
        "their own. Run `trilog explain`, and start the missing servers.",
    },
  },
  too_few_brokers: { level: "trouble", meaning: "Fewer brokers are registered than topics need." },
  cluster_growing: {
    level: "busy",
    meaning: "The cluster is growing to three servers, and its first server must not fail yet.",
  },
  rack_must_not_fail: {
    level: "warning",
    meaning: "The loss of one rack would leave the managers or a partition without a majority.",
  },
  replicas_lack_space: {
    level: "warning",
    meaning:
      "The disks have no room for missing replicas, or would have none after a server's loss.",
  },
  replicas_not_raised: {
    level: "warning",
    meaning: "Some partitions do not have the five replicas of `cluster replicas` yet.",
  },
  join_lists_differ: {
    level: "warning",
    meaning: "The lists of `--join` or `--peers` could not bootstrap a cluster after a total loss.",
  },
  restore_unfinished: {
    level: "busy",
    meaning: "Topics are closed until a restore from a backup has finished.",
  },
  partition_unavailable: {
    level: "trouble",
    meaning: "A partition has no leader or no majority.",
    alert: {
      name: "TrilogPartitionsHaveNoLeader",
      expression: [
        "max by (job) (trilog_partitions_leaderless + trilog_internal_partitions_leaderless) > 0",
      ],
      duration: "1m",
      severity: "critical",
      summary: "Partitions of {{ $labels.job }} have no leader",
      description: "Some partitions can be neither read nor written. Run `trilog explain`, and " +
        "start the brokers that it names.",
    },
  },
  partition_under_replicated: {
    level: "trouble",
    meaning: "A partition has a majority, but one of its replicas is missing.",
    alert: {
      name: "TrilogPartitionsUnderReplicated",
      expression: [
        "max by (job) (",
        "  trilog_partitions_underreplicated + trilog_internal_partitions_underreplicated",
        ") > 0",
      ],
      duration: "5m",
      severity: "warning",
      summary: "Partitions of {{ $labels.job }} lack a replica",
      description: "Some partitions have too few replicas, or one that is quarantined or on a " +
        "dead broker. Run `trilog explain`, and start the broker that it names, or add another one.",
    },
  },
  partition_changing: {
    level: "busy",
    meaning: "The replicas of a partition are being created or moved.",
  },
  log_damaged: { level: "trouble", meaning: "A damaged log contributes to an outage." },
  replica_behind: {
    level: "suspect",
    meaning: `A replica of a partition lacks more than ${BEHIND_ENTRIES} log entries.`,
    threshold: BEHIND_ENTRIES,
  },
  node_behind: {
    level: GROUP_SEVERITIES.node_behind,
    meaning: `A bank or key-value node lacks more than ${BEHIND_ENTRIES} log entries.`,
    threshold: BEHIND_ENTRIES,
  },
  node_not_joined: {
    level: GROUP_SEVERITIES.node_not_joined,
    meaning: "A bank or key-value node does not belong to a cluster yet.",
  },
  no_leader: {
    level: GROUP_SEVERITIES.no_leader,
    meaning: "The nodes of a bank or a key-value store have a majority, but no leader.",
  },
  would_lose_majority: {
    level: "trouble",
    meaning: "Without the servers of `--if-down`, the managers or some partitions would stop.",
  },
  would_change_leader: {
    level: "busy",
    meaning: "Without the servers of `--if-down`, some partitions would elect another leader.",
  },
} as const satisfies FindingDefinitions;
