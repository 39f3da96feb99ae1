/**
 * The main tests of each component are those that cover its ordinary behaviour as a whole. They are
 * part of `deno task test` however long they take, so that new, quicker tests cannot displace them.
 */

/** The paths are relative to the folder `tests`, and omit `_test.ts`. */
const BY_COMPONENT = {
  raft: ["consensus/raft/random", "consensus/multiraft/host", "consensus/multiraft/snapshots"],
  storage: ["consensus/storage/random", "consensus/storage/journal_crash"],
  partition: ["queue/partition/machine", "queue/partition/model", "queue/partition/producers"],
  broker: [
    "queue/broker/broker",
    "queue/broker/committed_offsets",
    "queue/broker/disk_refusals",
    "queue/broker/fetching",
    "queue/broker/hosting",
    "queue/broker/hosting_crash",
    "queue/broker/quarantine",
    "queue/broker/replicated_retention",
    "queue/broker/retention",
    "queue/broker/unclean_recovery",
  ],
  manager: [
    "queue/manager/manager",
    "queue/manager/replica_mover",
    "queue/metadata/machine",
    "queue/metadata/move_planner",
    "queue/metadata/topic_changes",
  ],
  producer: ["queue/client/producer"],
  consumer: [
    "queue/client/consume_partitions",
    "queue/consumer_groups/classic_coordinator",
    "queue/consumer_groups/consumer",
    "queue/consumer_groups/native_coordinator",
  ],
  transactions: ["queue/transactions/client", "queue/transactions/committed_reads"],
  jobs: [
    "queue/results/queue",
    "queue/steps/steps",
    "queue/work_groups/coordinator",
    "queue/work_groups/handlers",
    "queue/work_groups/work_table",
  ],
  gateways: ["queue/http/job_routes", "queue/kafka/gateway", "queue/sqs/queues"],
  applications: ["apps/bank/client", "apps/kv/machine"],
};

/** The paths are relative to the repository. */
export const MAIN_TESTS: ReadonlySet<string> = new Set(
  Object.values(BY_COMPONENT).flat().map((name) => `tests/${name}_test.ts`),
);
