/**
 * This module manages committed offsets on the leader of a coordinator partition. At feature level
 * 1, each topic partition stored its own committed offsets, so those offsets are imported before
 * the first request about that partition is answered. Until then an offset is unknown, which is
 * different from there being no offset.
 */

import { TrilogError } from "../../base/errors.ts";
import { Batcher } from "../../base/async/batcher.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { OffsetChange, PartitionRef } from "../../protocol/coordinators.ts";
import { type CoordinatorLeadership, replicate } from "../leadership.ts";

/** Committed offsets in the stored forms of `GroupOffsetTable` and `ConsumerTable`. */
export interface ExportedOffsets {
  readonly groups: readonly Packable[];
  readonly consumers: readonly Packable[];
}

export interface OffsetManagerOptions extends CoordinatorLeadership {
  /**
   * Fetches the offsets that a topic partition has stored for this coordinator partition's groups
   * and consumers. From then on the topic partition accepts no further commits from those groups
   * and consumers.
   */
  readonly exportedOffsets: (topicPartition: PartitionRef) => Promise<ExportedOffsets>;
}

/**
 * The maximum number of imported offsets per log entry. Each may carry a few kilobytes of metadata.
 */
const MAX_IMPORTED_PER_ENTRY = 100;
/** The approximate maximum size of the changes in one log entry. */
const CHUNK_BYTES = 256 * 1024;
const NOT_COORDINATOR =
  "Cannot store committed offsets: this broker is no longer the group's coordinator";

export class OffsetManager {
  private readonly importsInFlight = new Map<string, Promise<void>>();
  private readonly changes: Batcher<OffsetChange, Packable>;

  constructor(private readonly options: OffsetManagerOptions) {
    this.changes = new Batcher({
      clock: options.clock,
      sizeLimit: { max: CHUNK_BYTES, sizeOf: ({ command }) => command.length },
      run: async (batch) => {
        const changes = batch.map((change) => ({
          ...change,
          raftGroupId: change.partitionRef.raftGroupId,
        }));
        return await replicate(
          options,
          { kind: "move", changes },
          NOT_COORDINATOR,
        ) as readonly Packable[];
      },
    });
  }

  /**
   * Applies a change to committed offsets, in one log entry with all concurrent changes. Resolves
   * with the result in the format that topic partitions use, which may be a refusal.
   */
  async change(change: OffsetChange): Promise<Packable> {
    await this.ensureImported(change.partitionRef);
    return await this.changes.add(change);
  }

  /** Resolves when the offsets of the topic partition have been imported. */
  async ensureImported(topicPartition: PartitionRef): Promise<void> {
    const { topic, partition, raftGroupId } = topicPartition;
    const imported = this.options.machine.storedOffsets.get(raftGroupId);
    if (imported !== null) {
      if (imported.topic === topic && imported.partition === partition) return;
      const reason = "the request has the id of a different partition";
      throw new TrilogError("topic_replaced", `Cannot use ${topic}/${partition}: ${reason}`);
    }
    const inFlight = this.importsInFlight.get(raftGroupId);
    // Permissions are checked by topic name, so this request's name must be compared afterwards.
    if (inFlight !== undefined) {
      this.options.marks?.reach("offset_import_joined");
      return await inFlight.then(() => this.ensureImported(topicPartition));
    }
    const started = this.importOffsets(topicPartition).finally(() =>
      this.importsInFlight.delete(raftGroupId)
    );
    this.importsInFlight.set(raftGroupId, started);
    await started;
  }

  /** Deletes the committed offsets of partitions that no longer exist. */
  async forget(raftGroupIds: readonly string[]): Promise<void> {
    await replicate(this.options, { kind: "forget", raftGroupIds }, NOT_COORDINATOR);
  }

  private async importOffsets(topicPartition: PartitionRef): Promise<void> {
    const { groups, consumers } = await this.options.exportedOffsets(topicPartition);
    const last = Math.ceil(Math.max(1, groups.length, consumers.length) / MAX_IMPORTED_PER_ENTRY) -
      1;
    for (let part = 0; part <= last; part += 1) {
      const chunkOf = (list: readonly Packable[]) =>
        list.slice(part * MAX_IMPORTED_PER_ENTRY, (part + 1) * MAX_IMPORTED_PER_ENTRY);
      const exportedOffsets = {
        groups: chunkOf(groups),
        consumers: chunkOf(consumers),
        isLast: part === last,
      };
      await replicate(
        this.options,
        { kind: "adopt", ...topicPartition, part, ...exportedOffsets },
        NOT_COORDINATOR,
      );
    }
  }
}
