/**
 * This module merges messages with new job ids into one log entry. The state machine appends all of
 * them or none, so the leader merges only what it expects to be accepted.
 */

import { concatBytes } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  type BatchHeader,
  FIRST_SINGLE_BATCH_PRODUCER_ID,
} from "../../protocol/batch/batch_header.ts";
import { recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";
import type { MergedRequests } from "../../protocol/batch/merged_batch.ts";
import type { CommandOf } from "../../partition/commands.ts";
import { ID_HASH_BYTES, keyOf } from "../../partition/id_table.ts";
import { MAX_UNIQUE_MESSAGES } from "../../protocol/mod.ts";
import type { ServedPartition } from "../served_partition.ts";

/** The differences between such timestamps fit into a varlong. */
const MAX_TIMESTAMP_MS = 2 ** 50;

/** A command whose batch has been validated. */
export interface CheckedCommand {
  readonly command: CommandOf<"append_unique">;
  readonly header: BatchHeader;
}

/** The ids that a partition's leader has proposed, and that the state machine may not know yet. */
export class ProposedIds {
  private readonly keys = new Set<string>();

  constructor(private readonly partition: ServedPartition) {}

  /** Counts these ids as proposed until `propose` has ended. */
  async during<T>(keys: readonly string[], propose: () => Promise<T>): Promise<T> {
    for (const key of keys) this.keys.add(key);
    try {
      return await propose();
    } finally {
      for (const key of keys) this.keys.delete(key);
    }
  }

  /** Returns whether the state machine will accept these ids and requests in one entry. */
  mayMerge(keys: readonly string[], producerIds: readonly number[]): boolean {
    const { machine, replica } = this.partition;
    // The ids in the unapplied entries of an earlier leader are unknown.
    if (replica.store.termAt(replica.appliedIndex) !== replica.raft.term) return false;
    const count = keys.length === 0 ? 0 : this.keys.size + keys.length;
    return !keys.some((key) => this.keys.has(key)) &&
      machine.acceptsNewIds(keys, producerIds, replica.logTimeMs(), count);
  }
}

/** Returns the keys of the messages that have ids. */
export function keysOfMessages(messages: readonly { readonly idHash: Uint8Array }[]): string[] {
  return messages.filter(({ idHash }) => idHash.length === ID_HASH_BYTES)
    .map(({ idHash }) => keyOf(idHash));
}

/** Throws `malformed` unless the lists of a merged request fit each other. */
export function requireConsistent(merged: MergedRequests): void {
  const { producerIds, idHashes, dueAtMs, uniqueForMs } = merged;
  const idCount = idHashes.length === 0 ? 0 : producerIds.length;
  const isConsistent = producerIds.length > 0 && producerIds.length <= MAX_UNIQUE_MESSAGES &&
    producerIds.every((id) => id >= FIRST_SINGLE_BATCH_PRODUCER_ID) &&
    idHashes.length === idCount * ID_HASH_BYTES &&
    dueAtMs.length === idCount && uniqueForMs.length === idCount;
  if (isConsistent) return;
  const reason = `they must be 1 to ${MAX_UNIQUE_MESSAGES} single-batch requests, and either ` +
    "all or none must have an id";
  throw new TrilogError("malformed", `Cannot decode merged requests: ${reason}`);
}

/** Returns whether a client's merged batch can be stored as it is. */
export function isStorable(header: BatchHeader, { producerIds }: MergedRequests): boolean {
  return header.count === producerIds.length && header.producerId === producerIds[0] &&
    isOfSingleRequest(header);
}

export function isMergeable(header: BatchHeader): boolean {
  return header.count === 1 && isOfSingleRequest(header);
}

function isOfSingleRequest(header: BatchHeader): boolean {
  return header.compression === "none" && !header.isTransactional &&
    header.producerId >= FIRST_SINGLE_BATCH_PRODUCER_ID && header.producerEpoch === 0 &&
    header.baseSequence === 0 && Math.abs(header.maxTimestampMs) <= MAX_TIMESTAMP_MS;
}

/** `bytes` is the total size of the batches, which the merged batch does not exceed. */
export function mergedCommand(
  checked: readonly CheckedCommand[],
  bytes: number,
): CommandOf<"append_new_ids"> {
  const builder = new BatchBuilder(bytes);
  for (const { command } of checked) {
    for (const { key, value, timestampMs, headers } of recordsAsStored(command.batch)) {
      builder.add(key, value, timestampMs, headers);
    }
  }
  const producerIds = checked.map(({ header }) => header.producerId);
  return {
    kind: "append_new_ids",
    batch: builder.finish({ producerId: producerIds[0], producerEpoch: 0, baseSequence: 0 }),
    idHashes: concatBytes(checked.map(({ command }) => command.idHash)),
    producerIds,
    dueAtMs: checked.map(({ command }) => command.dueAtMs),
    uniqueForMs: checked.map(({ command }) => command.uniqueForMs),
    isHeld: checked[0].command.isHeld,
  };
}
