/** Partitions that were recovered with loss, on real disks, and what a crash leaves of it. */

import { assert, assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import type { TrilogError } from "../../../lib/base/errors.ts";
import { lostOffsetsMethod, surveyMethod } from "../../../lib/queue/protocol/mod.ts";
import { codeOf, TestBrokers } from "./cluster.ts";
import { sentBy } from "../partition/support.ts";

/** Gives up epoch 1 of `g`: the log of `b1` goes on in epoch 2. */
function recover({ managers }: TestBrokers, endOffset: number): void {
  const { replicas } = managers.wanted.get("g")!;
  managers.want("g", { replicas, founders: [], epoch: 2, recovery: { endOffset } });
}

async function inEpoch(cluster: TestBrokers, name: string, epoch: number): Promise<void> {
  await cluster.until(`${name} in epoch ${epoch}`, () => cluster.partition(name)?.epoch === epoch);
}

function setAsides(cluster: TestBrokers, name: string): string[] {
  return [...Deno.readDirSync(cluster.directory(name))].map((item) => item.name)
    .filter((item) => item.startsWith("set-aside-"));
}

/** One partition with three messages, of whose brokers only `b1` is left. */
async function left(): Promise<TestBrokers> {
  const cluster = await TestBrokers.hosting(3);
  for (let batch = 0; batch < 3; batch += 1) await cluster.deliver(sentBy(7, batch));
  await cluster.led("b1");
  await cluster.messages("b1");
  await cluster.kill("b2");
  await cluster.kill("b3");
  return cluster;
}

Deno.test("a survivor's log goes on in the next epoch, its offsets above all that were known", async () => {
  await using cluster = await left();
  recover(cluster, 10);
  await inEpoch(cluster, "b1", 2);
  await cluster.led("b1");
  await cluster.level(10, "b1");
  const { ranges } = await cluster.call("b1", lostOffsetsMethod, { groupId: "g", epoch: 2 });
  assertEquals(ranges, [{ from: 3, to: 10 }]);
  assertEquals(await codeOf(cluster.fetch("b1", 0)), "unknown_group", "the old epoch is over");
  assertEquals(await codeOf(cluster.fetch("b1", 0, { epoch: 2 })), "no refusal");
  // The others return: what they have is set aside, and they learn all of it again.
  for (const { id, address } of [...cluster.managers.registered.values()]) {
    if (id !== "b1") cluster.start(id, address);
  }
  for (const name of ["b2", "b3"]) {
    await inEpoch(cluster, name, 2);
    await cluster.level(10, name);
    assertEquals(setAsides(cluster, name).length, 1);
  }
  await cluster.until("three voters", () => {
    return cluster.partition("b1")!.replica.raft.membership.voters.length === 3;
  });
});

Deno.test("terms after a recovery are above those that the survivor missed", async () => {
  await using cluster = await left();
  const termOf = () => cluster.partition("b1")!.replica.raft.term;
  const missedTerm = termOf() + 50;
  recover(cluster, 10);
  await inEpoch(cluster, "b1", 2);
  await cluster.led("b1");
  assert(termOf() > missedTerm, `the term is ${termOf()}`);
});

Deno.test("a disk that fails while the replica of the old epoch is closed ends the broker", async () => {
  await using cluster = await left();
  const running = cluster.get("b1");
  running.disk.syncsFail = true;
  recover(cluster, 10);
  const reason = await cluster.until("the end of b1", () => running.fatal);
  assertEquals((reason as TrilogError).code, "disk_failed");
  running.disk.syncsFail = false;
  running.fatal = null;
});

Deno.test("a replica of the next epoch that cannot be named for want of room takes no part", async () => {
  await using cluster = await left();
  const { disk } = cluster.get("b1");
  disk.fullFor = "identity";
  recover(cluster, 10);
  await cluster.until("a second attempt", () => disk.foundFull > 1);
  assertEquals(cluster.partition("b1"), null);
  disk.fullFor = "";
  await inEpoch(cluster, "b1", 2);
  const { address } = cluster.get("b1").broker;
  await cluster.kill("b1");
  cluster.start("b1", address);
  assertEquals(cluster.hosted("b1")!.notes.epoch, 2);
});

Deno.test("a log is not copied to a disk that has no room for it", async () => {
  await using cluster = await left();
  const { disk } = cluster.get("b1");
  const { freeBytes } = disk;
  let asked = 0;
  disk.freeBytes = () => (asked += 1, 10);
  recover(cluster, 10);
  await cluster.until("a second attempt", () => asked > 6);
  assertEquals(cluster.partition("b1"), null);
  disk.freeBytes = freeBytes;
  await inEpoch(cluster, "b1", 2);
});

Deno.test("a survey shows what a replica has although its group has no leader", async () => {
  await using cluster = await left();
  const surveyed = await cluster.call("b1", surveyMethod, { groupId: "g", epoch: 1 }, 2_000);
  const { committedOffset, endOffset, lastTerm } = surveyed;
  assertEquals([committedOffset, endOffset, lastTerm > 0], [3, 3, true]);
});

Deno.test("a crash before the copy is whole leaves the old epoch, one after it both: either is finished", async () => {
  await using cluster = await left();
  const directory = cluster.directory("b1");
  const unfinished = join(directory, "groups", "00000009.tmp");
  const old = join(directory, cluster.hosted("b1")!.directory);
  await cluster.kill("b1");
  Deno.mkdirSync(unfinished);
  cluster.start("b1");
  assertEquals([existsSync(unfinished), cluster.hosted("b1")!.notes.epoch], [false, 1]);
  recover(cluster, 5);
  await inEpoch(cluster, "b1", 2);
  // As if it had died before the old one was set aside.
  await cluster.kill("b1");
  const [aside] = setAsides(cluster, "b1");
  const moved = join(directory, aside, "groups", old.slice(old.lastIndexOf("/") + 1));
  Deno.renameSync(moved, old);
  cluster.start("b1");
  assertEquals(cluster.hosted("b1")!.notes.epoch, 2);
  assertEquals(existsSync(old), false);
  await cluster.led("b1");
  await cluster.level(5, "b1");
});
