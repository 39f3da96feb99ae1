/** Jobs that are taken while their messages are being committed. */

import { assertEquals } from "@std/assert";
import { encodeCommand } from "../../../lib/queue/partition/commands.ts";
import { PartitionMachine } from "../../../lib/queue/partition/machine.ts";
import type { WorkJob, WorkSettings } from "../../../lib/queue/protocol/work.ts";
import { Applier, batchOf, sentBy } from "../partition/support.ts";
import { ask, resultOf, WorkWorld } from "./work_world.ts";

const WAIT = { turn: 1, room: 9, maxWaitMs: 60_000 };

/** Gives the list that the answer's jobs come into. */
function wait(world: WorkWorld, worker: string, isGone = () => false): WorkJob[] {
  const given: WorkJob[] = [];
  world.leader.work(world.request(worker, WAIT), "host", isGone)
    .then(({ jobs }) => given.push(...jobs), () => {});
  return given;
}

/** A worker waits, and offset 0 is taken for it. */
async function takenEarly(settings: Partial<WorkSettings> = {}, isGone = () => false) {
  const world = new WorkWorld(settings);
  const given = wait(world, "a", isGone);
  await world.run(50);
  world.announce(0);
  await world.run(5);
  assertEquals([world.table().count("taken"), given], [1, []]);
  return { world, given };
}

const shown = (jobs: readonly WorkJob[]) => jobs.map(({ offset, attempt }) => [offset, attempt]);

Deno.test("a job that was taken early leaves without another entry, and is its worker's", async () => {
  const { world, given } = await takenEarly();
  const { index } = world;
  world.produce(0);
  await world.run(1_000);
  assertEquals([shown(given), given[0].delivery, world.index], [[[0, 1]], index, index]);
  await ask(world, "a", { results: [resultOf(given[0], "reject")] });
  assertEquals(world.table().count("dead"), 1);
});

Deno.test("delay, expiry and key count for a job that was taken early", async () => {
  const { world, given } = await takenEarly({ ordered: true });
  const next = async (...message: [string | null, Record<string, string>?]) => {
    world.announce(0);
    await world.run(5);
    world.produce(0, ...message);
    await world.run(300);
  };
  await next(null, { "trilog-not-before": "5000" });
  await next(null, { "trilog-expires": "1" });
  await next("k");
  const other = wait(world, "b");
  await world.run(50);
  await next("k");
  assertEquals([shown(given), other, world.table().count("taken")], [[[2, 1]], [], 1]);
  await ask(world, "a", { results: [resultOf(given[0], "done")] });
  await world.run(100);
  assertEquals(shown(other), [[3, 1]]);
  assertEquals([shown(await ask(world, "c", WAIT)), world.scheduler.nowMs >= 5_000], [
    [[0, 1]],
    true,
  ]);
});

Deno.test("an early take without a message, or without a worker, is given back uncounted", async () => {
  for (const isGone of [false, true]) {
    let hasGone = false;
    const { world, given } = await takenEarly({}, () => hasGone);
    hasGone = isGone;
    if (isGone) world.produce(0);
    await world.run(200);
    assertEquals([world.table().count("taken"), given], [0, []]);
    await world.run(5_000);
    const other = wait(world, "b");
    if (!isGone) world.produce(0);
    await world.run(200);
    assertEquals(shown([...given, ...other]), [[0, 1]]);
  }
});

Deno.test("the next leader gives an early take back where there is no message, and no other", async () => {
  const { world } = await takenEarly({ retries: 0 });
  world.newLeader();
  await world.run(100);
  assertEquals(world.table().count("taken"), 1, "the old leader may still hand it out");
  await world.run(200);
  assertEquals(world.table().count("taken"), 0);
  const given = wait(world, "b");
  await world.run(40_000);
  world.produce(0);
  await world.run(200);
  assertEquals(shown(given), [[0, 1]]);
  world.newLeader();
  await world.run(1_000);
  assertEquals(world.table().count("taken"), 1);
});

Deno.test("a leader that has slept hands out no early take without an entry", async () => {
  const { world, given } = await takenEarly();
  const { index } = world;
  world.process.pause();
  await world.run(150);
  world.produce(0);
  world.process.resume();
  await world.run(100);
  assertEquals([shown(given), given[0].delivery > index], [[[0, 1]], true]);
});

Deno.test("an early take that lapses without a message waits for it, with its delay and key", async () => {
  const { world } = await takenEarly({ leaseMs: 1_000, backoffMs: 10, ordered: true });
  world.hasNoEnd = true;
  world.newLeader();
  const given = wait(world, "b");
  await world.run(5_000);
  world.produce(0, "k", { "trilog-not-before": "9000" });
  world.produce(0, "k");
  await world.run(3_000);
  assertEquals(given, []);
  await world.run(2_000);
  assertEquals(shown(given), [[0, 2]]);
});

Deno.test("an early take is no orphan, whenever a new leader looks for those", async () => {
  for (let atMs = 950; atMs < 1_100; atMs += 30) {
    const world = new WorkWorld({ leaseMs: 1_000 });
    const given = wait(world, "a");
    await world.run(atMs);
    world.announce(0);
    await world.run(60);
    world.produce(0);
    await world.run(100);
    assertEquals(shown(given), [[0, 1]], `${atMs}`);
  }
});

Deno.test("new settings between two early takes lose neither", async () => {
  const { world, given } = await takenEarly();
  const { settings } = world.request("b");
  await ask(world, "b", { turn: 1, settings: { ...settings, retries: 3 } });
  world.produce(0);
  await world.run(30);
  world.announce(0);
  await world.run(5);
  world.produce(0);
  await world.run(300);
  const others = await ask(world, "c", { ...WAIT, maxWaitMs: 1_000 });
  assertEquals(shown([...given, ...others]).sort(), [[0, 1], [1, 1]]);
});

Deno.test("only a single message that is neither a repeat nor refused is announced", () => {
  const applier = new Applier(new PartitionMachine());
  applier.data(sentBy(7, 0));
  const entries = [batchOf(1), sentBy(7, 1), batchOf(2), sentBy(7, 0), sentBy(7, 5)];
  assertEquals(
    [...entries, encodeCommand({ kind: "stamp" })].map((data) =>
      applier.machine.addsOneMessage(data, 2_000)
    ),
    [true, true, false, false, false, false],
  );
});
