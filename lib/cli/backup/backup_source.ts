/** This module defines the interface through which a backup reads a cluster. */

import { toTrilogError } from "../../base/errors.ts";
import type { Client } from "../../client/client.ts";
import type { SavedWork } from "../../client/jobs/work_groups.ts";
import {
  type ClusterMetadata,
  PAGE_SPANS,
  type SavedJob,
  type StepsPage,
  type TopicMetadata,
  type ValueReference,
} from "../../protocol/mod.ts";
import type { BatchHeader } from "../../protocol/batch/batch_header.ts";
import type { Part } from "./backup_file.ts";
import { MERGED_BYTES } from "./batch_merger.ts";

/** A committed offset of a consumer group, which a backup stores as a `position` part. */
export type SavedOffset = Omit<Extract<Part, { kind: "position" }>, "kind">;

/** A large value of a saved record. */
export interface SavedValue {
  readonly job: SavedJob;
  readonly name: string;
  readonly reference: ValueReference;
}

/** The size and time limits of a backup. Tests use smaller values. */
export interface BackupLimits {
  readonly fetchBytes: number;
  /** The size up to which small batches are merged, or 0 to leave them as they are. */
  readonly mergedBytes: number;
  /**
   * The maximum number of job spans, ids or committed offsets in one response. A job span is a
   * range of consecutive jobs that have the same state.
   */
  readonly pageItems: number;
  /** How long the cut may take if it delays no request. There is one value per attempt. */
  readonly leasesMs: readonly number[];
  /** How long the cut may delay a request, or null for the servers' default. */
  readonly maxDelayMs: number | null;
  /**
   * How long a pin lasts without renewal. A pin stops a partition from compacting messages, and
   * from deleting messages that all groups have finished, until the backup has copied the
   * partition.
   */
  readonly pinMs: number;
}

export const BACKUP_LIMITS: BackupLimits = {
  fetchBytes: 1024 * 1024,
  mergedBytes: MERGED_BYTES,
  pageItems: PAGE_SPANS,
  leasesMs: [10_000, 10_000, 15_000, 20_000],
  maxDelayMs: null,
  pinMs: 30_000,
};

export interface BackupContext {
  readonly client: Client;
  readonly limits: BackupLimits;
  /** A caller that has read the header of a batch passes it on. */
  readonly writer: { add(part: Part, header?: BatchHeader): void };
  /** Passes the added parts to a direct stream's reader, and waits for it. Other outputs have none. */
  readonly drain: (() => Promise<void>) | null;
  /** The topics that are saved as empty. */
  readonly withoutMessages: ReadonlySet<string>;
  readonly progress: { add(messages: number, bytes: number): void };
  readonly warn: (text: string) => void;
}

/** The cluster state that goes into a backup, and a function that copies its messages. */
export interface BackupSource {
  readonly metadata: ClusterMetadata;
  readonly committedOffsets: readonly SavedOffset[];
  readonly workGroupStates: readonly SavedWork[];
  /** The records of jobs and the outboxes, if they were read. */
  readonly stepPages?: readonly StepsPage[] | undefined;
  /** The large values of those records, and a function that writes their `value` parts. */
  readonly values?: { readonly saved: readonly SavedValue[]; copy(): Promise<void> } | undefined;
  /** Writes the `batch` and `partition` parts of a topic. */
  copyTopic(topic: TopicMetadata): Promise<void>;
}

/** Returns the result of a request, or null if its topic or group was deleted. */
export async function unlessDeleted<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request;
  } catch (thrown) {
    const codes = ["no_such_topic", "no_such_partition", "topic_replaced", "no_such_group"];
    if (codes.includes(toTrilogError(thrown).code)) return null;
    throw thrown;
  }
}
