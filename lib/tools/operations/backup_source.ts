/** What a backup reads from a cluster, whatever the cluster's feature level is. */

import { toTrilogError } from "../../base/errors.ts";
import type { Client } from "../../queue/client/client.ts";
import type { SavedWork } from "../../queue/client/work_groups.ts";
import { type ClusterMetadata, PAGE_SPANS, type TopicMetadata } from "../../queue/protocol/mod.ts";
import type { Part } from "./backup_file.ts";

export type Position = Omit<Extract<Part, { kind: "position" }>, "kind">;

/** Sizes and times of a backup. Tests shrink them. */
export interface BackupLimits {
  readonly fetchBytes: number;
  /** Job spans or committed offsets in one response. */
  readonly pageItems: number;
  /** How long commits may be delayed, for each attempt to take the cut. */
  readonly leasesMs: readonly number[];
  /** How long a pin lasts without renewal. */
  readonly pinMs: number;
}

export const BACKUP_LIMITS: BackupLimits = {
  fetchBytes: 1024 * 1024,
  pageItems: PAGE_SPANS,
  leasesMs: [10_000, 10_000, 15_000, 20_000],
  pinMs: 5 * 60_000,
};

export interface BackupContext {
  readonly client: Client;
  readonly limits: BackupLimits;
  readonly writer: { add(part: Part): void };
  readonly progress: { add(messages: number, bytes: number): void };
  readonly warn: (text: string) => void;
}

/** The state of a cluster that goes into a backup, and the way to copy its messages. */
export interface BackupSource {
  readonly metadata: ClusterMetadata;
  readonly positions: readonly Position[];
  readonly works: readonly SavedWork[];
  /** Writes the `batch` and `partition` parts of a topic. */
  copyTopic(topic: TopicMetadata, isCompacted: boolean): Promise<void>;
}

/** The result of a request; null if its topic or group was deleted. */
export async function unlessDeleted<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request;
  } catch (thrown) {
    const codes = ["no_such_topic", "no_such_partition", "topic_replaced", "no_such_group"];
    if (codes.includes(toTrilogError(thrown).code)) return null;
    throw thrown;
  }
}
