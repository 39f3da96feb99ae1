/** These mutants affect the checks of Kafka's consumer groups and share groups. */

import type { Mutant } from "./mutant.ts";

const GROUPS = "tests/queue/kafka/groups/groups_test.ts";
const HEARTBEATS = "tests/queue/kafka/groups/heartbeats_test.ts";
const SHARE = "tests/queue/kafka/share_locks_test.ts";

export const kafkaGroupMutants: readonly Mutant[] = [
  {
    name: "share-fetch-ignores-headers",
    file: "lib/queue/coordinator/work_groups/dispatch/round.ts",
    find: "return contentBytesOf(record) + JOB_OVERHEAD_BYTES +",
    put: "return (record.value?.length ?? 0) + JOB_OVERHEAD_BYTES +",
    breaks: "Messages with large headers make a response larger than its client accepts.",
    killers: [SHARE],
  },
  {
    name: "share-fetch-exceeds-limit",
    file: "lib/queue/coordinator/work_groups/dispatch/job_picker.ts",
    find: "if (!fits(pending, record, stepBytes)) return;",
    put: "",
    breaks: "The last message of a response exceeds the client's size limit.",
    killers: [SHARE],
  },
  {
    name: "revoked-partition-kept-forever",
    file: "lib/queue/kafka/groups/consumers.ts",
    find: "return isLate ? null : {",
    put: "return false ? null : {",
    breaks: "A consumer that is stuck but sends heartbeats never gives up a revoked partition.",
    killers: [HEARTBEATS],
  },
  {
    name: "disconnected-member-joins-late",
    file: "lib/queue/kafka/groups/consumers.ts",
    find: "if (context.peer.signal.aborted) return",
    put: "if (false) return",
    breaks: "A join that its client has abandoned keeps partitions from the group for 45 seconds.",
    killers: [HEARTBEATS],
  },
  {
    name: "rejoining-member-keeps-partition",
    file: "lib/queue/coordinator/consumer_groups/classic_members.ts",
    find: "before?.get(raftGroupId) ?? nowMs",
    put: "nowMs",
    breaks: "A cooperative member that keeps joining never gives up a revoked partition.",
    killers: ["tests/queue/kafka/groups/migration_test.ts"],
  },
  {
    name: "revoked-partition-left-unassigned",
    file: "lib/queue/coordinator/consumer_groups/classic_rebalance.ts",
    find: "if (isRevoking(group, former)) return false;",
    put: "",
    breaks: "No member reads the partitions that a static member was revoking when it restarted.",
    killers: ["tests/queue/kafka/groups/classic_recovery_test.ts"],
  },
  {
    name: "unissued-epoch-recorded",
    file: "lib/queue/coordinator/consumer_groups/native_group_coordinator.ts",
    find:
      "if (generation > this.options.machine.state.groups.get(group)!.generation) return false;",
    put: "",
    breaks: "After one heartbeat with a wrong epoch, a member can no longer release partitions.",
    killers: [HEARTBEATS],
  },
  {
    name: "share-member-joins-consumer-group",
    file: "lib/queue/kafka/share_groups/share_heartbeats.ts",
    find: "if (refusal !== null) return refusal;",
    put: "",
    breaks: "A share consumer with the name of a consumer group waits without an error.",
    killers: [HEARTBEATS],
  },
  {
    name: "committed-topic-not-recorded",
    file: "lib/queue/coordinator/consumer_groups/membership_service.ts",
    find: "await this.run(addGroupTopic, { group, topic });",
    put: "",
    breaks: "Tools and backups miss an offset in a topic that the group does not read.",
    killers: [HEARTBEATS],
  },
  {
    name: "missing-sync-ignored",
    file: "lib/queue/coordinator/consumer_groups/pending_syncs.ts",
    find: "if (isCurrent && members.size > 0) late.set(name, [...members]);",
    put: "",
    breaks: "A group leader that never assigns the partitions blocks its group forever.",
    killers: [GROUPS],
  },
];
