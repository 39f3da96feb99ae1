/** Topics that keep messages until they are done: what goes, and what holds it back. */

import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logger.ts";
import { FinishedMessages } from "../../../lib/queue/broker/finished_messages.ts";
import type { ServedPartition } from "../../../lib/queue/broker/served_partition.ts";
import { encodeCommand, type HomeCommand } from "../../../lib/queue/groups/commands.ts";
import { GroupMachine } from "../../../lib/queue/groups/machine.ts";
import { USUAL_SETTINGS } from "../../../lib/queue/groups/work_rules.ts";
import {
  decodeCommand,
  encodeCommand as encodePosition,
  type PositionCommand,
} from "../../../lib/queue/partition/commands.ts";
import { Applier, batchOf, keeping } from "../partition/support.ts";

/** Batches of five messages, each in a segment of its own; gives the entries that the log is trimmed to. */
async function trimsWith(finished: () => Promise<number | null>): Promise<number[]> {
  const applier = new Applier();
  const { machine } = applier;
  for (let count = 0; count < 4; count += 1) applier.data(batchOf(5));
  const trims: number[] = [];
  const replica = {
    isLeader: true,
    checkpoints: {
      list: () => [1, 2, 3].map((index) => ({ last: { index, term: 1 }, timeMs: 0 })),
    },
    store: {
      segmentSize: { retainedBytes: 0 },
      segmentStarts: () => [1, 2, 3, 4].map((first) => ({ first, bytes: 100 })),
    },
    propose: (data: Uint8Array) => {
      const command = decodeCommand(data);
      if (command.kind === "trim") trims.push(command.index);
      return Promise.resolve();
    },
  };
  const partition = { machine, replica, label: "t/0" } as unknown as ServedPartition;
  new FinishedMessages({ finishedIn: finished }, silentLogger).lookAfter(partition);
  await new Promise((resolve) => setTimeout(resolve));
  return trims;
}

Deno.test("a segment goes when all groups are through with it, and never the one being written", async () => {
  assertEquals(await trimsWith(() => Promise.resolve(4)), []);
  assertEquals(await trimsWith(() => Promise.resolve(12)), [3]);
  assertEquals(await trimsWith(() => Promise.resolve(20)), [4]);
});

Deno.test("without a group, or without the word of a home, all is kept", async () => {
  assertEquals(await trimsWith(() => Promise.resolve(null)), []);
  assertEquals(await trimsWith(() => Promise.reject(new Error("no answer"))), []);
});

Deno.test("groups and consumers that have come to the topic hold back each of its partitions", () => {
  const machine = new GroupMachine();
  let index = 0;
  const run = (command: HomeCommand) => {
    index += 1;
    machine.apply(encodeCommand(command, 1), { index, term: 1, timeMs: 0, level: 2 });
  };
  const offsets = { startOffset: 0, endOffset: 10, missing: [] };
  const change = (groupId: string, command: PositionCommand) =>
    run({ kind: "move", changes: [{ groupId, command: encodePosition(command), offsets }] });
  for (const [topic, partition] of [[1, 0], [1, 1], [11, 0]]) {
    const place = { topic: `t${topic}`, partition, groupId: `p/${topic}/${partition}` };
    run({ kind: "adopt", ...place, part: 0, isLast: true, groups: [], consumers: [] });
  }
  const finished = () => ["p/1/0", "p/1/1", "p/11/0"].map((id) => machine.finishedIn(id));
  assertEquals(finished(), [null, null, null]);
  const offsetOf = (groupId: string, offset: number) =>
    change(groupId, keeping("mail", offset, { born: 1, generation: 2, metadata: "" }));
  offsetOf("p/1/0", 7);
  assertEquals(finished(), [7, 0, null]);
  offsetOf("p/1/1", 9);
  run({ kind: "set_group", group: "work", settings: USUAL_SETTINGS });
  const lane = { topic: "t1", partition: 1, groupId: "p/1/1", offset: 3 };
  run({ kind: "begin", group: "work", partitions: [lane] });
  assertEquals(finished(), [0, 3, null]);
  run({ kind: "delete_group", group: "work" });
  change("p/11/0", { kind: "dequeue", consumer: 4, requestId: null, turn: null });
  assertEquals(finished(), [7, 9, 1]);
});
