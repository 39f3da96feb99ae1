/** These tests check large messages on a simulated cluster whose leaders fail between pieces. */

import { assert, assertEquals } from "@std/assert";
import { equalBytes } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { codeOf, NAMES, TestBrokers } from "./cluster.ts";

const MIB = 1024 * 1024;
const LIMIT = 3 * MIB;

/** Returns a value in which every piece differs from the other pieces and from other values. */
function valueOf(number: number, bytes: number): Uint8Array {
  const value = new Uint8Array(bytes);
  for (let at = 0; at < bytes; at += 4_096) value[at] = number + 7 * Math.floor(at / MIB) + 1;
  return value;
}

function batchOf(number: number, bytes: number, compression: "none" | "lz4" = "none"): Uint8Array {
  const builder = new BatchBuilder();
  builder.add(null, valueOf(number, bytes), 1);
  return builder.finish({ producerId: 5, producerEpoch: 0, baseSequence: number, compression });
}

async function start(count: number, maxMessageBytes: number) {
  const cluster = await TestBrokers.start(count);
  cluster.assign(NAMES.slice(0, count), { maxMessageBytes });
  await cluster.waitForLeader("b1");
  return cluster;
}

async function hasValue(cluster: TestBrokers, offset: number, bytes: number): Promise<boolean> {
  const leader = await cluster.until("a broker leads", () => cluster.leaders()[0]);
  const [record] = recordsOf((await cluster.fetch(leader, offset)).batches[0]);
  return record.offset === offset && equalBytes(record.value!, valueOf(offset, bytes));
}

Deno.test("the limit of a topic counts a batch as it is sent", async () => {
  await using cluster = await start(1, 0);
  assertEquals(await codeOf(cluster.produce("b1", batchOf(0, MIB + 1))), "message_too_large");
  assertEquals(await cluster.deliver(batchOf(0, 2 * MIB, "lz4")), 0);
  assert(await hasValue(cluster, 0, 2 * MIB));
});

Deno.test("the size limit keeps the newest message although a segment starts within it", async () => {
  await using cluster = await start(3, LIMIT);
  // A follower that catches up writes one piece at a time, so its segments roll between pieces.
  const { address } = cluster.get("b2").broker;
  await cluster.kill("b2");
  for (let number = 0; number < 2; number += 1) await cluster.deliver(batchOf(number, LIMIT));
  cluster.start("b2", address);
  await cluster.level(2, "b2");
  const initialMembers = cluster.ids(...NAMES);
  const order = ["b2", "b1", "b3"];
  cluster.assign(order, { maxMessageBytes: LIMIT, initialMembers });
  await cluster.waitForLeader("b2");
  const settings = { retentionBytes: MIB, retentionMs: 0 };
  cluster.assign(order, { maxMessageBytes: LIMIT, initialMembers, settings });
  await cluster.until("retention runs", () => cluster.partition("b2")!.machine.startOffset > 0);
  await cluster.run(500);
  assert(await hasValue(cluster, 1, LIMIT));
});

Deno.test("large messages are stored once when leaders die during their replication", async () => {
  const random = new Prng(1);
  await using cluster = await start(3, LIMIT);
  await cluster.deliver(batchOf(0, LIMIT));
  for (let number = 1; number < 5; number += 1) {
    const leader = await cluster.until("a broker leads", () => cluster.leaders()[0]);
    const { address } = cluster.get(leader).broker;
    const { raft } = cluster.partition(leader)!.replica;
    const { lastIndex } = raft;
    const first = cluster.produce(leader, batchOf(number, LIMIT)).catch((thrown) => {
      assert(thrown instanceof TrilogError);
    });
    for (let step = 0; raft.lastIndex === lastIndex && step < 10_000; step += 1) {
      await cluster.run(0.1);
    }
    await cluster.run(random.below(10) / 10);
    await cluster.kill(leader);
    await first;
    cluster.start(leader, address);
    assertEquals(await cluster.deliver(batchOf(number, LIMIT)), number);
  }
  await cluster.level(5, ...NAMES);
  for (let offset = 0; offset < 5; offset += 1) assert(await hasValue(cluster, offset, LIMIT));
});
