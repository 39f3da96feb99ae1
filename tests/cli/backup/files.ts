/**
 * This module writes backup files part by part, so that tests can imitate the files of any release.
 */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { patchBaseOffset, readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import type { SavedSharePartition } from "../../../lib/protocol/mod.ts";
import type { KeyValue } from "../../../lib/protocol/store_format.ts";
import { BackupWriter, type Part } from "../../../lib/cli/backup/backup_file.ts";
import { temporaryFile } from "../../support/surroundings.ts";

let files = 0;

/** Writes a file with these parts between its `cluster` and `end` parts, and returns its path. */
export function backupFile(...parts: readonly Part[]): string {
  const header = { clusterId: "c", takenAtMs: ++files, withData: true, brokers: [] };
  return writtenFile([{ kind: "cluster", ...header }, ...parts]);
}

/** Writes a file with these parts, and with an `end` part that counts them. */
export function writtenFile(parts: readonly Part[]): string {
  const file = temporaryFile("written.backup");
  const writer = new BackupWriter(file, false);
  let messages = 0;
  for (const part of parts) {
    if (part.kind !== "end") writer.add(part);
    if (part.kind === "batch") messages += readBatchHeader(part.bytes).count;
  }
  writer.add({
    kind: "end",
    topics: parts.filter(({ kind }) => kind === "topic").length,
    messages,
  });
  writer.finish();
  return file;
}

export function topicPart(topic: string): Extract<Part, { kind: "topic" }> {
  return { kind: "topic", topic, partitions: 1, retentionBytes: 0, retentionMs: 0, options: null };
}

export function batchPart(
  topic: string,
  offset: number,
  ...values: readonly string[]
): Extract<Part, { kind: "batch" }> {
  const builder = new BatchBuilder();
  for (const value of values) builder.add(null, utf8(value), 1_000);
  const bytes = builder.finish();
  patchBaseOffset(bytes, offset, 1);
  return { kind: "batch", topic, partition: 0, bytes };
}

export function partitionPart(topic: string, startOffset: number, endOffset: number): Part {
  return { kind: "partition", topic, partition: 0, startOffset, endOffset };
}

export function workGroupPart(group: string): Part {
  return { kind: "work_group", group, settings: { ...DEFAULT_WORK_SETTINGS, retries: 7 } };
}

export function jobsPart(
  group: string,
  topic: string,
  first: number,
  jobs: SavedSharePartition["jobs"],
): Extract<Part, { kind: "work_lane" }> {
  return {
    kind: "work_lane",
    group,
    topic,
    partition: 0,
    first,
    finished: first,
    lost: 0,
    jobs,
    totals: null,
  };
}

/** Returns an entry of the key-value store whose value is its key. */
export function keyEntry(key: string, revision = 1, expiresAtMs: number | null = null): KeyValue {
  return { key: utf8(key), value: utf8(key), revision, expiresAtMs };
}

/** Returns the parts of a key-value store with these pages of keys. */
export function keysParts(revision: number, ...pages: readonly KeyValue[][]): Part[] {
  const keys = pages.map((entries): Part => ({ kind: "keys", entries }));
  return [{ kind: "store", revision, keys: pages.flat().length }, ...keys];
}
