/**
 * The main tests of each component are those that cover its ordinary behaviour as a whole. They are
 * part of `deno task test` however long they take, so that new, quicker tests cannot displace them.
 */

/** The paths are relative to the folder `tests`, and omit `_test.ts`. */
const BY_COMPONENT = {
  raft: ["consensus/raft/random", "consensus/multiraft/host", "consensus/multiraft/snapshots"],
  storage: ["consensus/storage/random", "consensus/storage/journal_crash"],
  partition: ["partition/machine", "partition/model", "partition/producers"],
  broker: [
    "broker/broker",
    "broker/committed_offsets",
    "broker/disk_refusals",
    "broker/fetching",
    "broker/hosting",
    "broker/hosting_crash",
    "broker/quarantine",
    "broker/replicated_retention",
    "broker/retention",
    "broker/unclean_recovery",
  ],
  manager: [
    "manager/manager",
    "manager/replica_mover",
    "manager/metadata/machine",
    "manager/metadata/move_planner",
    "manager/metadata/topic_changes",
  ],
  producer: ["client/producer"],
  consumer: [
    "client/consume_partitions",
    "coordinator/consumer_groups/classic_coordinator",
    "coordinator/consumer_groups/consumer",
    "coordinator/consumer_groups/native_coordinator",
  ],
  transactions: ["coordinator/transactions/client", "coordinator/transactions/committed_reads"],
  jobs: [
    "coordinator/jobs/results/queue",
    "coordinator/workflows/steps",
    "coordinator/jobs/coordinator",
    "coordinator/jobs/handlers",
    "coordinator/jobs/work_table",
  ],
  gateways: ["gateways/http/job_routes", "gateways/kafka/gateway", "gateways/sqs/queues"],
  applications: ["apps/bank/client", "apps/kv/machine"],
};

/** The paths are relative to the repository. */
export const MAIN_TESTS: ReadonlySet<string> = new Set(
  Object.values(BY_COMPONENT).flat().map((name) => `tests/${name}_test.ts`),
);
