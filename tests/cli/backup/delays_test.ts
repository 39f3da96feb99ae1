/** These tests check that an application does not notice a backup, whatever happens to the backup. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { BackupLeases } from "../../../lib/coordinator/backup_leases.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { beforeRequests, EAGER_COMPACTION, World } from "../../support/backup_world.ts";

const PROMISED_MS = 2_000;

/** Commits transactions and sends signals until it is stopped, and returns the longest of each. */
async function startLoad(world: World) {
  const { client } = world;
  await world.createTopic("out");
  const job = await world.settle(client.queue("jobs", { history: false }).add("job"));
  let isStopped = false;
  const repeat = async (request: (count: number) => Promise<unknown>) => {
    let longestMs = 0;
    for (let count = 0; !isStopped; count += 1) {
      const startMs = client.clock.monotonicMs();
      await request(count);
      longestMs = Math.max(longestMs, client.clock.monotonicMs() - startMs);
      await sleep(client.clock, 300);
    }
    return longestMs;
  };
  const commit = () => client.transaction((one) => one.produce("out", { value: "v" }), { id: "t" });
  await world.settle(Promise.all([commit(), job.signal("first")]));
  const loops = Promise.all([repeat(commit), repeat((count) => job.signal(`s${count}`))]);
  return () => {
    isStopped = true;
    return world.settle(loops);
  };
}

/** Starts a backup that calls `inCut` before it reads an end offset under its leases. */
function startBackup(world: World, inCut: (backup) => unknown, limits = {}) {
  const backup = world.startBackup({ limits });
  let hasLeases = false;
  beforeRequests(backup, (method) => {
    hasLeases ||= method === protocol.delayCommitsMethod.name;
    return hasLeases && method === protocol.cutPartitionMethod.name && inCut(backup);
  });
  return backup;
}

Deno.test("a backup that is slow, stopped or killed delays no commit or signal for over 2 s", async () => {
  const world = await World.start(1);
  const stopLoad = await startLoad(world);

  const slow = startBackup(world, ({ clock }) => sleep(clock, 2_500));
  await rejectsWith("unavailable", () => world.settle(slow.done), "--max-delay");

  let hasStopped = false;
  const stopped = startBackup(world, ({ process }) => {
    if (!hasStopped) process.pause();
    hasStopped = true;
  });
  await world.cluster.run(4_000);
  stopped.process.resume();
  assertEquals((await world.settle(stopped.done)).topics, 2);

  const killed = startBackup(world, ({ process }) => process.kill());
  await world.cluster.run(4_000);
  killed.writer.abandon();
  for (const longestMs of await stopLoad()) {
    assert(longestMs > 1_000 && longestMs <= PROMISED_MS, `a request took ${longestMs} ms`);
  }
});

Deno.test("a slow cut succeeds if it delays no request, or with --max-delay", async () => {
  const world = await World.start(2);
  await world.createTopic("idle");
  const slowly = ({ clock }) => sleep(clock, 4_000);
  assertEquals((await world.settle(startBackup(world, slowly).done)).topics, 1);
  const stopLoad = await startLoad(world);
  const patient = startBackup(world, slowly, { maxDelayMs: 6_000 });
  assertEquals((await world.settle(patient.done)).topics, 3);
  for (const longestMs of await stopLoad()) assert(longestMs > PROMISED_MS);
});

Deno.test("the pins of a killed backup end within 40 s", async () => {
  const world = await World.start(3, { managers: 1 });
  await world.createTopic("table", { options: EAGER_COMPACTION });
  await world.produce("table", "a=1", "b=1");
  const backup = world.startBackup({
    limits: { fetchBytes: 1 },
    onBatch: ({ process }) => process.pause(),
  });
  await world.cluster.until("the backup copies", () => backup.process.paused);
  backup.process.kill();
  backup.writer.abandon();
  const { backups } = world.leaderOf("table")!.served.machine;
  await world.produce("table", "a=2");
  assert(backups.isPinned);
  await world.cluster.run(40_000);
  assert(!backups.isPinned);
  await world.cluster.run(15_000);
  assertEquals(await world.values("table"), ["b=1", "a=2"]);
});

Deno.test("leases that overlap, or follow each other without a gap, delay a request only once", async () => {
  const clock = new VirtualClock();
  const leases = new BackupLeases({ clock, term: 1 });
  const terms = { leaseMs: 10_000, maxDelayMs: null };
  const passed = [];
  leases.acquire("a", terms);
  void leases.whenResumed(() => passed.push("first"));
  leases.release("a");
  leases.acquire("b", terms);
  assertEquals(passed, ["first"]);
  void leases.whenResumed(() => passed.push("second"));
  await clock.run(1_000);
  leases.acquire("c", terms);
  await clock.run(protocol.BACKUP_DELAY_MS - 1_000);
  assertEquals([passed, leases.release("b"), leases.release("c")], [
    ["first", "second"],
    null,
    null,
  ]);
});
