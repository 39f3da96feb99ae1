/** PURE. The partitions refuse batches, and commands about their logs and offsets. */

import type { RefusalTable } from "./templates.ts";

export const PARTITION_REFUSALS = {
  extra_bytes: {
    code: "invalid_batch",
    text: "Cannot append batch: the entry has extra bytes after the batch",
  },
  invalid_batch_with_id: {
    code: "invalid_batch",
    text:
      "Cannot append batch: a batch with an id must hold one message, outside any transaction or sequence",
  },
  ids_miscounted: {
    code: "invalid_batch",
    text: "Cannot append batch: each message must have one id",
  },
  ids_conflict: {
    code: "overloaded",
    text: "Cannot append batch: it conflicts with a concurrent request. Try again",
  },
  too_many_ids: {
    code: "storage_full",
    text:
      "Cannot enqueue job: its partition remembers {max|grouped} job ids, which is the limit. Wait until ids expire, keep ids for a shorter time, or use more partitions",
  },
  too_many_held_ids: {
    code: "storage_full",
    text:
      "Cannot enqueue job: its partition remembers {max|grouped} job ids, which is the limit. Most belong to unfinished jobs. Finish or cancel some, or use more partitions",
  },
  producer_epoch_ended: {
    code: "producer_fenced",
    text:
      "Cannot append batch of producer {producer}: its epoch {epoch} was fenced by epoch {current}",
  },
  transaction_epoch_ended: {
    code: "producer_fenced",
    text:
      "Cannot append batch of producer {producer}: its epoch {epoch} was fenced by epoch {current}",
  },
  too_many_producers: {
    code: "overloaded",
    text:
      "Cannot append batch of producer {producer}: the partition has reached its limit of {max} producers in {minutes} minutes",
  },
  earlier_batch_missing: {
    code: "unavailable",
    text:
      "Cannot append batch of producer {producer}: a batch before sequence {sequence} may be missing; send the oldest unacknowledged batch again",
  },
  unexpected_sequence: {
    code: "out_of_order_sequence",
    text:
      "Cannot append batch of producer {producer}: its sequence number is {sequence}, but {expected} was expected",
  },
  too_many_appends: {
    code: "overloaded",
    text:
      "Cannot append message: the limit of {max} requests with ids in {seconds} seconds was reached; try again later",
  },
  // Retention, compaction and backups.
  trim_beyond_log: {
    code: "invalid_argument",
    text: "Cannot trim partition to entry {index}: the log ends at entry {last}",
  },
  trim_after_compaction: {
    code: "invalid_argument",
    text:
      "Cannot trim partition to entry {index}: compaction has moved its first messages to later entries",
  },
  deletion_beyond_end: {
    code: "offset_out_of_range",
    text: "Cannot delete messages of partition before {offset}: the partition ends at offset {end}",
  },
  boundaries_changed: {
    code: "invalid_argument",
    text:
      "Cannot compact offsets {from} to {to} of partition: the batch boundaries in that range have changed",
  },
  invalid_advance: {
    code: "invalid_argument",
    text: "Cannot advance partition to offset {offset}: the partition ends at offset {end}",
  },
  restore_overtaken: {
    code: "invalid_argument",
    text:
      "Cannot restore offset {offset} of partition: the partition ends at offset {end}, and another client has written to the partition",
  },
  restore_among_other_messages: {
    code: "invalid_argument",
    text:
      "Cannot restore partition: it has messages that are not from the backup. Abandon the restore and repeat it",
  },
  restore_ahead: {
    code: "unavailable",
    text: "Cannot restore offset {offset} of partition: the partition ends at offset {end}",
  },
  restore_misplaced: {
    code: "invalid_argument",
    text: "Cannot restore offset {offset} of partition: the partition ends at offset {end}",
  },
  invalid_ages: {
    code: "invalid_argument",
    text:
      "Cannot restore the ages of messages: they do not match the partition. Restore without --keep-ages",
  },
  too_many_pins: {
    code: "overloaded",
    text: "Cannot pin partition: {max} other backups have pinned it",
  },
  // Committed offsets.
  too_many_readers: {
    code: "too_many_groups",
    text: "Cannot claim partition for {group|group}: {count} groups have an offset in it",
  },
  commit_beyond_end: {
    code: "offset_out_of_range",
    text: "Cannot commit offset {offset}: the partition ends at {end}",
  },
  partition_unclaimed: {
    code: "fenced",
    text:
      "Cannot use partition for {group|group} as {member} in generation {generation}: no member claimed it",
  },
  partition_claimed: {
    code: "fenced",
    text:
      "Cannot use partition for {group|group} as {member} in generation {generation}: it was claimed by {owner} in generation {ownerGeneration}",
  },
  too_many_consumers: {
    code: "overloaded",
    text: "Cannot consume as consumer {consumer}: too many consumers are registered",
  },
  stale_turn: {
    code: "stale_sequence",
    text:
      "Cannot consume as consumer {consumer}: the request is for turn {turn} and {taken} were taken",
  },
} as const satisfies RefusalTable;
