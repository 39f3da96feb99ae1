/**
 * Plain `.ci/run` must end well within 90 minutes on two slow cores, so it leaves out the extended
 * tests. `.ci/run all` and `.ci/run PART` run them, and GitHub therefore does at every push.
 */

/** The limit for all other files, in the CPU seconds of `tests/durations.txt`. */
export const PLAIN_BUDGET_SECONDS = 3_000;

/**
 * Each key is a test of the plain run, which covers a part of what its values, the extended tests,
 * check. The paths of test files are relative to the folder `tests`, and omit `_test.ts`.
 */
const BY_SUBJECT: Readonly<Record<string, readonly string[]>> = {
  "broker/compaction": ["e2e/core/compaction"],
  "broker/disk_space_slow": ["broker/disk_margin_slow", "e2e/core/full_disk"],
  "cli/backup/round_trip_slow": [
    "cli/backup/cut_slow",
    "cli/backup/lost_attempts_slow",
    "cli/backup/reading_order_slow",
  ],
  "client/congestion": ["client/append_window_slow"],
  "client/failover_slow": ["client/living_cluster_slow"],
  "consensus/multiraft/starved": ["e2e/cluster_life/starved"],
  "coordinator/consumer_groups/consumer": ["coordinator/consumer_groups/many_members_slow"],
  "coordinator/jobs/model/model": ["coordinator/jobs/model/model_slow"],
  "coordinator/workflows/large_values_slow": ["integration/workflows/large_agents"],
  "coordinator/workflows/singleton_race": ["integration/core/singletons"],
  "course/grade/grade_slow": ["course/grade/exceptions_slow"],
  "course/languages/class_slow": [
    "course/languages/go_slow",
    "course/languages/python_slow",
    "course/student/marks_slow",
  ],
  "docs/bank.md": ["integration/docs/laptops"],
  "docs/jobs/managing.md": ["integration/docs/incident"],
  "docs/operations/backup-and-restore.md": ["e2e/cluster_life/queue_life_backup"],
  "docs/operations/managers-and-brokers.md": [
    "e2e/cluster_life/queue_life_managers",
    "e2e/cluster_life/up",
  ],
  "docs/operations/recovery.md": ["e2e/cluster_life/queue_life_recovery"],
  "e2e/applications/kv_recovery": ["e2e/applications/node_recovery"],
  "e2e/cluster_life/http_reference": ["e2e/cluster_life/http_faults"],
  "e2e/cluster_life/queue_life_brokers": ["e2e/cluster_life/queue_placement"],
  "e2e/core/group": ["e2e/cluster_life/group_crowd"],
  "e2e/core/job": ["e2e/core/work"],
  "e2e/core/queue_failures": ["integration/cluster_life/restart_load"],
  "e2e/packaging/compile": ["e2e/packaging/single_file"],
  "gateways/http/api": ["e2e/core/http_api"],
  "gateways/http/floods": ["e2e/cluster_life/http_floods"],
  "gateways/kafka/administration": ["integration/kafka/kafka_administration"],
  "gateways/kafka/gateway": [
    "integration/kafka/kafka_differential",
    "integration/kafka/kafka_gaps",
    "integration/kafka/kafka_tools",
  ],
  "gateways/kafka/groups/groups": [
    "integration/kafka/kafka_groups",
    "integration/kafka/kafka_java",
  ],
  "gateways/kafka/kafkajs_slow": ["integration/kafka/kafka_transactions"],
  "gateways/sqs/dead_letters": ["gateways/sqs/letter_backlog_slow"],
  "integration/browsers/dashboard": ["integration/browsers/keyboard"],
  "integration/browsers/jobs_page": [
    "integration/browsers/results_page",
    "integration/browsers/truthful_pages",
  ],
  "integration/core/six_workflows": ["integration/core/five_releases"],
  "integration/packaging/npm_package": ["integration/packaging/library_package"],
  "integration/packaging/raft_package": [
    "integration/packaging/raft_full_disk",
    "integration/packaging/raft_history",
  ],
  "integration/python/python": [
    "integration/python/python_handlers",
    "integration/python/python_locks",
    "integration/python/python_releases",
    "integration/python/python_restart_load",
  ],
  "monitor/explain/explain": ["server/broken_link_slow"],
  "promises/chaos": ["chaos/app", "chaos/smoke"],
  "promises/queue": ["integration/kafka/kafka_producers"],
  "releases/stored": ["releases/stopped_clusters"],
  "releases/transactions_upgrade": ["releases/upgrade"],
  "server/addresses": ["integration/packaging/port_mapping"],
  "server/clock_jumps": ["server/clock_jumps_slow"],
  "server/copies/jump": ["integration/copies/cores", "server/copies/seeds_slow"],
  "server/damage/only_copy": ["server/damage/one_byte_slow"],
  "server/leader_rack_slow": ["server/near_rack_slow"],
  "server/racks_slow": ["integration/cluster_life/zones"],
  "server/slow_syncs_slow": ["server/unfit_disk_slow"],
  "server/wiped_founder_slow": ["e2e/core/wiped_founder"],
  "site/pages": ["integration/docs/site"],
  "verify/sim/cluster": ["verify/sim/cluster_slow"],
  "verify/sim/mix/plans_slow": [
    "verify/sim/lock_losses_slow",
    "verify/sim/locks_slow",
    "verify/sim/lost_files_slow",
    "verify/sim/mix/agents_slow",
    "verify/sim/mix/approvals_slow",
    "verify/sim/mix/carts_slow",
    "verify/sim/mix/early_checkpoints_slow",
    "verify/sim/mix/seeds_slow",
    "verify/sim/mix/versions_slow",
    "verify/sim/steps_slow",
    "verify/sim/transactions_slow",
  ],
  "verify/sim/seeds": ["verify/sim/seeds_slow"],
  "verify/year/growth": ["verify/year/sample_slow"],
};

const pathOf = (name: string) => name.endsWith(".md") ? name : `tests/${name}_test.ts`;

/** Maps the path of each extended test to that of the plain run's test of its subject. */
export const EXTENDED: ReadonlyMap<string, string> = new Map([
  ...Object.entries(BY_SUBJECT)
    .flatMap(([plain, extended]) => extended.map((name) => [pathOf(name), pathOf(plain)] as const)),
  ["tests/platforms/wine/run.ts", pathOf("verify/sim/windows_slow")],
]);
