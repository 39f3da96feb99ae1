/**
 * These tests check which messages are deleted from a topic with `--until-done`, and what prevents
 * their deletion.
 */

import { assertEquals } from "@std/assert";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { ClusterTime } from "../../lib/consensus/multiraft/time/cluster_time.ts";
import { FinishedMessages } from "../../lib/broker/retention/finished_messages.ts";
import type { ServedPartition } from "../../lib/broker/served_partition.ts";
import { type CoordinatorCommand, encodeCommand } from "../../lib/coordinator/commands.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { DEFAULT_WORK_SETTINGS } from "../../lib/coordinator/jobs/work_rules.ts";
import {
  decodeCommand,
  encodeCommand as encodePosition,
  type OffsetCommand,
} from "../../lib/partition/commands.ts";
import { Applier, batchOf, kafkaCommit } from "../partition/support.ts";

/**
 * Writes batches of five messages, one per segment, and returns the entries to which the log is
 * trimmed.
 */
async function trimsWith(finished: () => Promise<number | null>, lastIndex = 4): Promise<number[]> {
  const applier = new Applier();
  const { machine } = applier;
  for (let count = 0; count < 4; count += 1) applier.data(batchOf(5));
  const trims: number[] = [];
  const replica = {
    isLeader: true,
    appliedIndex: 4,
    raft: { lastIndex },
    time: new ClusterTime(systemClock),
    checkpoints: {
      list: () => [1, 2, 3].map((index) => ({ last: { index, term: 1 }, timeMs: 0 })),
    },
    store: {
      bytes: () => 400,
      segmentLimits: { rollAfterMs: 0, retainedBytes: 0 },
      limitSegments: () => {},
      segmentStarts: () => [1, 2, 3, 4].map((first) => ({ first, bytes: 100 })),
    },
    propose: (data: Uint8Array) => {
      const command = decodeCommand(data);
      if (command.kind === "trim") trims.push(command.index);
      return Promise.resolve();
    },
  };
  const settings = { compaction: () => null, isUntilDone: () => true };
  const partition = { machine, replica, label: "t/0", ...settings } as unknown as ServedPartition;
  const coordinators = {
    finishedIn: finished,
    finishedRangesIn: () => Promise.resolve(null),
    prepare: () => Promise.resolve(),
  };
  new FinishedMessages(coordinators, systemClock, silentLogger).maintain(partition);
  await new Promise((resolve) => setTimeout(resolve));
  return trims;
}

Deno.test("a segment is deleted when all groups have finished it, but the active segment never is", async () => {
  assertEquals(await trimsWith(() => Promise.resolve(4)), []);
  assertEquals(await trimsWith(() => Promise.resolve(12)), [3]);
  assertEquals(await trimsWith(() => Promise.resolve(20)), [4]);
});

Deno.test("a segment is kept while the next one may start within a batch that is not applied", async () => {
  assertEquals(await trimsWith(() => Promise.resolve(20), 5), []);
});

Deno.test("nothing is deleted if there is no group, or if a coordinator does not respond", async () => {
  assertEquals(await trimsWith(() => Promise.resolve(null)), []);
  assertEquals(await trimsWith(() => Promise.reject(new Error("no answer"))), []);
});

Deno.test("groups and consumers that have started on a topic prevent deletion in all its partitions", () => {
  const machine = new GroupMachine();
  let index = 0;
  const run = (command: CoordinatorCommand) => {
    index += 1;
    machine.apply(encodeCommand(command, 1), { index, term: 1, timeMs: 0, level: 2 });
  };
  const offsets = { startOffset: 0, endOffset: 10, missing: [] };
  const change = (raftGroupId: string, command: OffsetCommand) =>
    run({ kind: "move", changes: [{ raftGroupId, command: encodePosition(command), offsets }] });
  for (const [topic, partition] of [[1, 0], [1, 1], [11, 0]]) {
    const partitionRef = { topic: `t${topic}`, partition, raftGroupId: `p/${topic}/${partition}` };
    run({ kind: "adopt", ...partitionRef, part: 0, isLast: true, groups: [], consumers: [] });
  }
  const finished = () => ["p/1/0", "p/1/1", "p/11/0"].map((id) => machine.finishedOffset(id));
  assertEquals(finished(), [null, null, null]);
  const offsetOf = (raftGroupId: string, offset: number) =>
    change(raftGroupId, kafkaCommit("mail", offset, { born: 1, generation: 2, metadata: "" }));
  offsetOf("p/1/0", 7);
  assertEquals(finished(), [7, 0, null]);
  offsetOf("p/1/1", 9);
  run({ kind: "set_group", group: "work", settings: DEFAULT_WORK_SETTINGS });
  const sharePartition = { topic: "t1", partition: 1, raftGroupId: "p/1/1", offset: 3 };
  run({ kind: "begin", group: "work", partitions: [sharePartition] });
  assertEquals(finished(), [0, 3, null]);
  run({ kind: "delete_group", group: "work" });
  change("p/11/0", { kind: "dequeue", consumer: 4, requestId: null, turn: null });
  assertEquals(finished(), [7, 9, 1]);
});
