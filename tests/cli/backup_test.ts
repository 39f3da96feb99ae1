/** These tests check backups of a cluster that changes during the backup, and their restores. */

import { assertEquals } from "@std/assert";
import { allCommittedOffsets, copyTopic } from "../../lib/cli/backup/compat/backup_direct.ts";
import { DirectRestore } from "../../lib/cli/backup/compat/restore_direct.ts";
import type { Part } from "../../lib/cli/backup/backup_file.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { patchBaseOffset } from "../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import type { Client } from "../../lib/client/client.ts";
import { refusalAfterLostAttempt } from "../../lib/client/connection/unknown_outcomes.ts";
import { listGroupsMethod, type Method } from "../../lib/protocol/mod.ts";

const progress = { add: () => {} };

function batchAt(offset: number): Uint8Array {
  const builder = new BatchBuilder();
  for (let at = 0; at < 3; at += 1) builder.add(null, new Uint8Array(8), 1_000);
  const bytes = builder.finish();
  patchBaseOffset(bytes, offset, 1);
  return bytes;
}

Deno.test("a topic that is deleted while it is backed up does not fail the backup", async () => {
  const parts: Part[] = [];
  let messages = 0;
  const client = {
    offset: (_topic: string, _partition: number, at: string) =>
      Promise.resolve(at === "latest" ? 6 : 0),
    partitionRequest: (_topic: string, _at: number, _: unknown, { offset }: { offset: number }) =>
      offset === 0
        ? Promise.resolve({ batches: [batchAt(0)] })
        : Promise.reject(new TrilogError("no_such_topic", "Cannot use topic t: it is gone")),
  } as unknown as Client;
  const topic = { name: "t", partitions: [{ partition: 0 }, { partition: 1 }] } as never;
  const writer = { add: (part: Part) => void parts.push(part) };
  await copyTopic(client, writer, { add: (count) => messages += count }, topic);
  assertEquals([parts.map(({ kind }) => kind), messages], [["batch"], 3]);
});

Deno.test("groups and topics that are deleted while offsets are read do not fail the backup", async () => {
  const topics = new Set(["kept", "deleted"]);
  const request = ({ name }: NamedMethod, { group }: { group: string }) => {
    if (name === listGroupsMethod.name) {
      return Promise.resolve({ groups: [{ name: "gone" }, { name: "g" }] });
    }
    return group === "gone"
      ? Promise.reject(new TrilogError("no_such_group", "Cannot describe group: there is none"))
      : Promise.resolve({ group: { name: "g", born: 1, topics: [...topics] }, partitions: [] });
  };
  const client = {
    managers: { request },
    refresh: () => Promise.resolve({ topics: [...topics].map((name) => ({ name })) }),
    topic: (name: string) => Promise.resolve({ name, partitions: [{ partition: 0 }] }),
    partitionRequest: (topic: string) => {
      if (topic === "kept") return Promise.resolve({ offset: 7, startOffset: 0, endOffset: 9 });
      topics.delete(topic);
      return Promise.reject(new TrilogError("no_such_topic", `Cannot use topic ${topic}: gone`));
    },
  } as unknown as Client;
  const kept = { group: "g", topic: "kept", partition: 0, offset: 7 };
  assertEquals(await allCommittedOffsets(client), [kept]);
});

Deno.test("a group that a Kafka client has put beyond the end is restored at the end", async () => {
  const committed: unknown[] = [];
  const client = {
    producer: () => ({ flush: () => Promise.resolve() }),
    newRequestId: () => "r",
    managers: { request: () => Promise.resolve({ generation: 1, born: 1 }) },
    partitionRequest: (_topic: string, _at: number, { name }: NamedMethod, request: object) => {
      if (name === "broker.commit") committed.push(request);
      return Promise.resolve({});
    },
  } as unknown as Client;
  const restoring = new DirectRestore(client, progress);
  const partitionRef = { topic: "t", partition: 0 };
  const parts: Part[] = [
    { kind: "topic", topic: "t", partitions: 1, retentionBytes: 0, retentionMs: 0, options: null },
    { kind: "partition", ...partitionRef, startOffset: 5, endOffset: 5 },
    { kind: "position", group: "g", ...partitionRef, offset: 9, metadata: null },
    { kind: "end", topics: 1, messages: 0 },
  ];
  for (const part of parts) await restoring.applyPart(part);
  assertEquals(committed, [{ group: "g", generation: 1, member: "reset", offset: 5 }]);
});

Deno.test("a restore waits for a partition's feature level, also after a lost attempt", async () => {
  const refusal = new TrilogError("malformed", "Cannot decode command: its kind is unknown");
  const errors = [refusalAfterLostAttempt(refusal), refusal];
  const requests: string[] = [];
  const client = {
    clock: { monotonicMs: () => 0, after: (_ms: number, run: () => void) => queueMicrotask(run) },
    producer: () => ({}),
    managers: { request: () => Promise.resolve({}) },
    partitionRequest: (_topic: string, _at: number, { name }: NamedMethod) => {
      requests.push(name);
      return errors.length > 0 ? Promise.reject(errors.shift()) : Promise.resolve({ endOffset: 3 });
    },
  } as unknown as Client;
  const restoring = new DirectRestore(client, progress);
  const partitionRef = { topic: "t", partition: 0 };
  const options = [{ name: "cleanup.policy", value: "compact" }];
  const parts: Part[] = [
    { kind: "topic", topic: "t", partitions: 1, retentionBytes: 0, retentionMs: 0, options },
    { kind: "batch", ...partitionRef, bytes: batchAt(0) },
    { kind: "partition", ...partitionRef, startOffset: 0, endOffset: 3 },
  ];
  for (const part of parts) await restoring.applyPart(part);
  assertEquals(requests, ["broker.restore", "broker.restore", "broker.restore"]);
});

type NamedMethod = Pick<Method<unknown, unknown>, "name">;
