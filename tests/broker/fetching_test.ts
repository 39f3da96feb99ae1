/**
 * These tests check what a fetch returns if the leader has been deposed without noticing, or cannot
 * read its log.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { FetchService } from "../../lib/broker/fetch/fetching.ts";
import { produce } from "../../lib/broker/produce/producing.ts";
import { ServedPartition } from "../../lib/broker/served_partition.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { type Node, TestCluster } from "../consensus/multiraft/cluster.ts";
import { sentBy } from "../partition/support.ts";
import { PartitionWorld } from "./partition_world.ts";
import { rejectsWith } from "../support/refusals.ts";

Deno.test("a leader that was deposed while it was suspended serves no linearizable fetch", async () => {
  const cluster = new TestCluster(3, ["g"], 1, { newMachine: () => new PartitionMachine() });
  const served = (node: Node) => {
    const replica = cluster.replica(node);
    const machine = replica.machine as unknown as PartitionMachine;
    const identity = { raftGroupId: "g", epoch: 0, topic: "t", partition: 0 };
    return new ServedPartition(identity, machine, replica, node.clock);
  };
  const send = (node: Node, first: number) => {
    const batch = sentBy(7, first, 5);
    return cluster.settle(
      produce(served(node), { raftGroupId: "g", epoch: 0, batch, acks: "quorum" }),
    );
  };
  const former = await cluster.elected();
  await send(former, 0);
  await cluster.untilCaughtUp();
  former.process.pause();
  const others = cluster.nodes.filter((node) => node !== former);
  const next = () => others.find((node) => cluster.replica(node).isLeader);
  await cluster.until("the others elect a leader", () => next() !== undefined);
  await send(next()!, 5);

  const fetch = (isolation: "committed" | "linearizable") => {
    const wanted = { raftGroupId: "g", epoch: 0, offset: 0, maxBytes: 10_000, minBytes: 0 };
    const request = { ...wanted, maxWaitMs: 0, isolation };
    return new FetchService(former.clock).fetch(served(former), request, () => AbortSignal.abort());
  };
  assertEquals((await fetch("committed")).endOffset, 5, "committed, but not the newest");
  const asked = fetch("linearizable");
  const refused = assertRejects(() => asked, TrilogError, "Cannot");
  former.process.resume();
  await cluster.settle(refused);
});

Deno.test("attack: hundreds of small concurrent requests fill the memory with messages", async () => {
  const world = new PartitionWorld();
  for (let at = 0; at < 20; at += 1) world.append(1_000);
  let answered = 0;
  const responses = Array.from({ length: 100 }, async () => {
    assertEquals((await world.fetch(0, 2 ** 30)).batches.length, 15);
    answered += 1;
  });
  for (let round = 0; round < 20; round += 1) await Promise.resolve();
  assert(answered < 12, `${answered} answers of 4 MiB in one turn`);
  await Promise.all(responses);
  const gone = Array.from({ length: 20 }, () => world.fetch(0, 2 ** 30, AbortSignal.abort()));
  const codes = (await Promise.allSettled(gone)).filter(({ status }) => status === "rejected");
  assert(codes.length > 5, "nothing is read for callers that have gone");
});

Deno.test("a fetch is empty only if there are no messages, not if a full disk lacks them", async () => {
  const world = new PartitionWorld();
  for (let at = 0; at < 3; at += 1) world.append(1_000);
  const fetch = async (offset: number) => {
    const fetched = await world.fetch(offset, 1);
    return [fetched.batches.length, fetched.endOffset];
  };
  world.writtenTo = 3;
  assertEquals(await fetch(1), [1, 3]);
  await rejectsWith("unavailable", () => fetch(2));
  world.writtenTo = Infinity;
  world.applier.command({ kind: "advance", offset: 10 });
  assertEquals(await fetch(2), [1, 10]);
  assertEquals(await fetch(3), [0, 10]);
});

Deno.test("messages before corrupt entries can be fetched while those entries are repaired", async () => {
  const world = new PartitionWorld();
  for (let at = 0; at < 4; at += 1) world.append(1_000);
  world.corruptFrom = 3;
  assertEquals((await world.fetch(0, 2 ** 30)).batches.length, 2);
  await rejectsWith("unavailable", () => world.fetch(2, 2 ** 30));
});
