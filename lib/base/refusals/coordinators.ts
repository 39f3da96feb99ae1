/** PURE. The coordinators refuse commands about consumer groups, transactions and schedules. */

import type { RefusalTable } from "./templates.ts";

export const COORDINATOR_REFUSALS = {
  group_moved: {
    code: "unavailable",
    text: "Cannot change group: the group has moved to a coordinator partition",
  },
  group_missing: {
    code: "no_such_group",
    text: "Cannot {action}: there is no such group",
  },
  group_has_members: {
    code: "group_not_empty",
    text: "Cannot {action}: it has {count} active member{count|s}",
  },
  cluster_has_too_many_groups: {
    code: "too_many_groups",
    text: "Cannot create {group|group}: the cluster has {max} groups; delete one first",
  },
  too_many_groups: {
    code: "too_many_groups",
    text: "Cannot create {group|group}: its coordinator has {max} groups; delete one first",
  },
  instance_in_use: {
    code: "fenced",
    text:
      "Cannot join {group|group}: member {member} still uses instance {instance}; stop that process first",
  },
  group_is_classic: {
    code: "invalid_argument",
    text: "Cannot join {group|group}: Kafka clients use it",
  },
  group_is_native: {
    code: "group_not_empty",
    text: "Cannot join {group|group} as a Kafka client: the group's members are trilog clients",
  },
  other_strategy: {
    code: "invalid_argument",
    text: "Cannot join {group|group}: its members divide partitions by {strategy}",
  },
  too_many_members: {
    code: "invalid_argument",
    text: "Cannot join {group|group}: it has {count} members",
  },
  group_too_large: {
    code: "invalid_argument",
    text: "Cannot join {group|group}: it would have {partitions} partitions, more than {max}",
  },
  groups_too_large: {
    code: "too_many_groups",
    text:
      "Cannot join {group|group}: all groups together would consume {sum} partitions, more than {max}",
  },
  invalid_topic_count: {
    code: "invalid_argument",
    text: "Cannot join {group|group}: a member must subscribe to between {min} and {max} topics",
  },
  subscription_too_large: {
    code: "invalid_argument",
    text: "Cannot join {group|group}: the names of a member's topics exceed {maxBytes} bytes",
  },
  invalid_session_timeout: {
    code: "invalid_argument",
    text: "Cannot join {group|group}: a session timeout is from {minMs} to {maxMs} milliseconds",
  },
  subscribed_topic_missing: {
    code: "no_such_topic",
    text: "Cannot join {group|group}: there is no {topic|topic}",
  },
  assignor_not_replaceable: {
    code: "invalid_argument",
    text:
      "Cannot join {group|group}: its members use Kafka's classic protocol with an assignor that the coordinator cannot replace; stop them first, or use another group",
  },
  member_id_too_long: {
    code: "invalid_argument",
    text:
      "Cannot join {group|group}: the id or the instance id of a member is too long; stop that member first",
  },
  group_is_assigning: {
    code: "unavailable",
    text: "Cannot join {group|group}: its members are assigning the partitions; try again",
  },
  no_room_to_assign: {
    code: "too_many_groups",
    text:
      "Cannot join {group|group}: the coordinator has no room to assign its {partitions} partitions",
  },
  partition_reassigned: {
    code: "fenced",
    text:
      "Cannot continue as member {member} of {group|group} in generation {generation}: member {owner} has the partition in generation {ownerGeneration}",
  },
  member_left: {
    code: "fenced",
    text: "Cannot commit offsets of {group|group}: {member} is no longer a member",
  },
  // Transactions.
  no_open_transaction: {
    code: "no_transaction",
    text:
      "Cannot end transaction of {id}: no transaction is open, or it has already ended with the opposite outcome",
  },
  transactional_id_missing: {
    code: "no_such_producer",
    text:
      "Cannot continue as {id}: the transactional id is unknown or has expired; initialise the producer again",
  },
  too_many_transactions: {
    code: "overloaded",
    text:
      "Cannot begin transactions with a new transactional id: its coordinator has reached the limit of {max} open transactions",
  },
  stale_ticket: {
    code: "stale_sequence",
    text:
      "Cannot continue as {id}: the request may belong to an earlier transaction; send it again",
  },
  stale_offsets_ticket: {
    code: "stale_sequence",
    text:
      "Cannot continue as producer {producer}: the request may belong to an earlier transaction; send it again",
  },
  transactional_id_fenced: {
    code: "producer_fenced",
    text:
      "Cannot continue as {id}: epoch {epoch} was fenced: another program has taken the id, or its transaction was open for too long and was aborted",
  },
  transaction_not_closed: {
    code: "unavailable",
    text:
      "Cannot continue as {id}: its last transaction has not been completed in all its partitions yet",
  },
  offsets_after_transaction: {
    code: "no_transaction",
    text: "Cannot commit offsets for a producer: its transaction has already ended",
  },
  // Schedules.
  too_many_schedules: {
    code: "storage_full",
    text:
      "Cannot set schedule {name}: the topics of its coordinator have {max|grouped} schedules, which is the limit. Delete schedules, or use delayed jobs",
  },
} as const satisfies RefusalTable;
