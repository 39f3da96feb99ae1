/** These tests check unclean recovery on real disks, including crashes during the recovery. */

import { assert, assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { basename, join } from "@std/path";
import { displayText } from "../../lib/base/encoding/bytes.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import type { TrilogError } from "../../lib/base/errors.ts";
import { lostOffsetsMethod, planSalvageMethod, surveyMethod } from "../../lib/protocol/mod.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { codeOf, TARGET, TestBrokers } from "./cluster.ts";
import { sentBy } from "../partition/support.ts";

/** Abandons epoch 1 of `g`, so that the log of `b1` continues in epoch 2. */
function recover({ managers }: TestBrokers, endOffset: number): void {
  const { replicas } = managers.assigned.get("g")!;
  managers.assign("g", { replicas, initialMembers: [], epoch: 2, recovery: { endOffset } });
}

async function inEpoch(cluster: TestBrokers, name: string, epoch: number): Promise<void> {
  await cluster.until(`${name} in epoch ${epoch}`, () => cluster.partition(name)?.epoch === epoch);
}

function setAsides(cluster: TestBrokers, name: string): string[] {
  return [...Deno.readDirSync(cluster.directory(name))].map((item) => item.name)
    .filter((item) => item.startsWith("set-aside-"));
}

/** Starts a partition with three messages, and kills all its brokers except `b1`. */
async function withOneSurvivor(): Promise<TestBrokers> {
  const cluster = await TestBrokers.hosting(3);
  for (let batch = 0; batch < 3; batch += 1) await cluster.deliver(sentBy(7, batch));
  await cluster.waitForLeader("b1");
  await cluster.messages("b1");
  await cluster.kill("b2");
  await cluster.kill("b3");
  return cluster;
}

Deno.test("a survivor's log continues in the next epoch, with offsets above all known ones", async () => {
  await using cluster = await withOneSurvivor();
  recover(cluster, 10);
  await inEpoch(cluster, "b1", 2);
  await cluster.waitForLeader("b1");
  await cluster.level(10, "b1");
  const { ranges } = await cluster.call("b1", lostOffsetsMethod, { raftGroupId: "g", epoch: 2 });
  assertEquals(ranges, [{ from: 3, to: 10 }]);
  assertEquals(await codeOf(cluster.fetch("b1", 0)), "unknown_group", "the old epoch is over");
  assertEquals(await codeOf(cluster.fetch("b1", 0, { epoch: 2 })), "no refusal");
  // The other brokers return. Their replicas are set aside, and they copy the whole log again.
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

Deno.test("a corrupt survivor is salvaged, and new replicas get the same offsets", async () => {
  await using cluster = await TestBrokers.hosting(3, 4096);
  for (let batch = 0; batch < 20; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  const before = await cluster.messages("b1");
  await cluster.kill("b2");
  await cluster.kill("b3");
  const root = join(cluster.directory("b1"), cluster.hosted("b1")!.directory);
  const path = join(root, "00000001-0000000000000001.segment");
  Deno.writeFileSync(path, Deno.readFileSync(path).map((byte, at) => at === 2_000 ? ~byte : byte));
  const { lostOffsets: [lost, ...others], isCut } = await cluster.call(
    "b1",
    planSalvageMethod,
    TARGET,
  );
  assertEquals([lost.to - lost.from, others, isCut], [50, [], false]);
  recover(cluster, 2_000);
  for (const { id, address } of [...cluster.managers.registered.values()]) {
    if (id !== "b1") cluster.start(id, address);
  }
  await cluster.until("three voters", () => {
    return cluster.partition("b1")?.epoch === 2 &&
      cluster.partition("b1")!.replica.raft.membership.voters.length === 3;
  });
  await cluster.level(2_000, "b2", "b3");
  await cluster.kill("b1");
  const leader = await cluster.until("another replica leads", () => cluster.leaders()[0]);
  const { batches } = await cluster.fetch(leader, 0, { epoch: 2 });
  const after = batches.flatMap((batch) => [...recordsOf(batch)])
    .map(({ offset, value }) => `${offset}:${displayText(value!)}`);
  assertEquals(after, before.toSpliced(lost.from, 50));
  assertEquals(cluster.partition(leader)!.lostRanges, [lost, { from: 1_000, to: 2_000 }]);
  assertEquals(setAsides(cluster, "b1").length, 1);
});

Deno.test("terms after a recovery are above those that the survivor missed", async () => {
  await using cluster = await withOneSurvivor();
  const termOf = () => cluster.partition("b1")!.replica.raft.term;
  const missedTerm = termOf() + 50;
  recover(cluster, 10);
  await inEpoch(cluster, "b1", 2);
  await cluster.waitForLeader("b1");
  assert(termOf() > missedTerm, `the term is ${termOf()}`);
});

Deno.test("the broker stops if its disk fails while the replica of the old epoch is closed", async () => {
  await using cluster = await withOneSurvivor();
  const running = cluster.get("b1");
  running.disk.syncsFail = true;
  recover(cluster, 10);
  const reason = await cluster.until("the end of b1", () => running.fatal);
  assertEquals((reason as TrilogError).code, "disk_failed");
  running.disk.syncsFail = false;
  running.fatal = null;
});

Deno.test("a replica of the next epoch does not start if the disk is too full to list it", async () => {
  await using cluster = await withOneSurvivor();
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
  assertEquals(cluster.hosted("b1")!.manifest.epoch, 2);
});

Deno.test("a log is not copied to a disk that has no space for it", async () => {
  await using cluster = await withOneSurvivor();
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

Deno.test("a survey describes a replica's log although its group has no leader", async () => {
  await using cluster = await withOneSurvivor();
  const surveyed = await cluster.call("b1", surveyMethod, { raftGroupId: "g", epoch: 1 }, 2_000);
  const { committedOffset, endOffset, lastTerm } = surveyed;
  assertEquals([committedOffset, endOffset, lastTerm > 0], [3, 3, true]);
});

Deno.test("a recovery is completed after a crash, whether or not its copy was complete", async () => {
  await using cluster = await withOneSurvivor();
  const directory = cluster.directory("b1");
  const unfinished = join(directory, "groups", "00000009.tmp");
  const old = join(directory, cluster.hosted("b1")!.directory);
  await cluster.kill("b1");
  Deno.mkdirSync(unfinished);
  cluster.start("b1");
  assertEquals([existsSync(unfinished), cluster.hosted("b1")!.manifest.epoch], [false, 1]);
  recover(cluster, 5);
  await inEpoch(cluster, "b1", 2);
  // This simulates a crash before the old replica was set aside.
  await cluster.kill("b1");
  const [aside] = setAsides(cluster, "b1");
  const moved = join(directory, aside, "groups", basename(old));
  Deno.renameSync(moved, old);
  cluster.start("b1");
  assertEquals(cluster.hosted("b1")!.manifest.epoch, 2);
  assertEquals(existsSync(old), false);
  await cluster.waitForLeader("b1");
  await cluster.level(5, "b1");
});

Deno.test("a survivor whose base names messages that it lacks reports them as lost", async () => {
  await using cluster = await withOneSurvivor();
  const { replica: { store, applied: { meta } }, machine } = cluster.partition("b1")!;
  // This is the base of a replica that is catching up with a salvaged log.
  const ahead = new PartitionMachine();
  ahead.restore(machine.snapshot());
  ahead.apply(sentBy(7, 3), { index: meta.last.index + 50, term: 1, timeMs: 0, level: 1 });
  const writer = store.beginSnapshot(meta);
  writer.write(ahead.snapshot());
  writer.commit();
  store.recordBase(meta);
  recover(cluster, 10);
  await inEpoch(cluster, "b1", 2);
  await cluster.level(10, "b1");
  assertEquals(cluster.partition("b1")!.lostRanges, [{ from: 3, to: 4 }, { from: 4, to: 10 }]);
});
