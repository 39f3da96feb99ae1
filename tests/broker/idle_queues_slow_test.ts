/** An idle queue costs little, however often it is backed up and however long its backlog waits. */

import { assert, assertEquals } from "@std/assert";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { encodeCommand } from "../../lib/partition/commands.ts";
import { COORDINATOR_PARTITIONS } from "../../lib/protocol/mod.ts";
import { ONE_SERVER, World } from "../support/backup_world.ts";

const WEEK_MINUTES = 7 * 24 * 60;
const DAY_MS = 86_400_000;
/** The backups of this many minutes are written between two rounds of maintenance. */
const MINUTES_PER_ROUND = 120;

async function addIdleQueues(world: World): Promise<void> {
  const done = world.client.queue("done");
  const worker = done.process(() => "sent");
  await world.settle(done.add(1).then((job) => job.result()));
  await world.settle(worker.stop());
  await world.settle(world.client.queue("waiting").add("later", { delayMs: 30 * DAY_MS }));
}

Deno.test("after a week of backups every minute, a start replays under 1,000 entries of an idle queue", async () => {
  const world = await World.start(1, ONE_SERVER);
  await addIdleQueues(world);
  const replicas = ["done", "waiting"].map((topic) => world.leaderOf(topic).served.replica);
  const before = replicas.map(({ appliedIndex }) => appliedIndex);
  await world.backUp();
  // A real backup for each minute would take too long, so the test writes its two entries itself.
  assertEquals(replicas.map(({ appliedIndex }, at) => appliedIndex - before[at]), [2, 2]);
  for (let minute = 0; minute < WEEK_MINUTES;) {
    const entries = Array.from({ length: MINUTES_PER_ROUND }, () => {
      const backupId = String(minute++).padStart(32, "0");
      return [30_000, 0]
        .map((pinMs) => encodeCommand({ kind: "pin", backupId, pinMs, isRenewal: pinMs === 0 }));
    }).flat();
    await world.settle(
      Promise.all(replicas.flatMap((replica) => entries.map((entry) => replica.propose(entry)))),
    );
    for (const { appliedIndex, checkpoints } of replicas) {
      assert(appliedIndex - checkpoints.newestIndex < 1_000, `at minute ${minute}`);
    }
    await world.cluster.run(6_000);
  }
  await world.cluster.run(70_000);
  for (const { store } of replicas) {
    assert(store.segmentStarts().length < 8, `${store.segmentStarts().length} segments are left`);
  }
  const waiting = world.client.queue("waiting");
  waiting.process((job) => job.data);
  await world.settle(world.client.jobs("waiting").retry("waiting/0/0"));
  assertEquals(await world.settle(waiting.job("waiting/0/0").result()), "later");
});

Deno.test("an idle backlog asks the coordinators about once a minute, and is still deleted", async () => {
  const world = await World.start(2, ONE_SERVER);
  const queue = world.client.queue("backlog");
  for (let count = 0; count < 6; count += 1) await world.settle(queue.add("x".repeat(1_000_000)));
  await world.cluster.run(300_000);
  const { finishedOffset } = GroupMachine.prototype;
  let answers = 0;
  GroupMachine.prototype.finishedOffset = function (raftGroupId) {
    answers += 1;
    return finishedOffset.call(this, raftGroupId);
  };
  try {
    await world.cluster.run(180_000);
  } finally {
    GroupMachine.prototype.finishedOffset = finishedOffset;
  }
  assert(answers > 0 && answers <= 4 * COORDINATOR_PARTITIONS, `${answers} answers`);
  queue.process(() => {});
  await world.cluster.run(90_000);
  assert(world.leaderOf("backlog").served.startOffset > 0);
});
