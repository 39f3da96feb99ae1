/**
 * These tests check the order in which a backup reads the cluster. In every restored state,
 * progress implies the key that was written before it, and a key implies the message before it.
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { deleteBefore } from "../../../lib/broker/retention/retention.ts";
import { saveWork } from "../../../lib/client/jobs/work_groups.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { beforeRequests, type Program, World } from "../../support/backup_world.ts";

const INPUTS = 1_000;
/** Two values of this size do not share a page, so the copy of the store can be interrupted. */
const LARGE = "x".repeat(300_000);

/** Starts a worker and a consumer. Each sends a message, writes a key, and reports its progress. */
function startWriters(world: World) {
  const write = async ({ client }: Program, name: string) => {
    await client.enqueue("output", name);
    await client.kv.set(name, "written");
  };
  const [working, consuming] = [world.newProgram(), world.newProgram()];
  const worker = working.client.process(
    "input",
    { group: "workers", concurrency: 2 },
    (job) => write(working, `job/${job.offset}`),
  );
  let isStopping = false;
  const consumed = (async () => {
    const consumer = consuming.client.consumer("readers", ["input"]);
    for await (const { offset } of consumer) {
      if (isStopping) break;
      await write(consuming, `offset/${offset}`);
      await consumer.commit();
    }
  })();
  return () => {
    isStopping = true;
    return world.settle(Promise.all([worker.stop(), consumed]));
  };
}

/** Returns the names of the keys that the restored progress of both groups implies. */
async function impliedKeys(world: World) {
  const [{ first, jobs }] =
    (await world.settle(saveWork(world.client, "workers")))!.sharePartitions;
  const states = [{ count: first, state: "finished" }, ...jobs]
    .flatMap(({ count, state }) => Array(count).fill(state));
  const { offset } = await world.committed("readers", "input");
  assert(first > 0 && first < INPUTS && offset! > 0 && offset! < INPUTS, "both groups were busy");
  return [
    ...states.flatMap((state, at) => state === "finished" ? [`job/${at}`] : []),
    ...Array.from({ length: offset! }, (_, at) => `offset/${at}`),
  ];
}

// The leader of this partition is killed when the backup has copied its first page of keys.
const VICTIMS = [
  null,
  [protocol.COORDINATOR_TOPIC, protocol.STORE_PARTITION],
  ["output", 0],
] as const;

for (const [at, victim] of VICTIMS.entries()) {
  Deno.test(`restored progress implies its key, and a key its message (seed ${at + 1})`, async () => {
    const world = await World.start(at + 1, { managers: 1 });
    const { client, cluster: { deployment, random } } = world;
    for (const topic of ["input", "output"]) await world.createTopic(topic);
    await world.settle(
      Promise.all(Array.from({ length: INPUTS }, () => client.enqueue("input", "x"))),
    );
    for (const key of ["~a", "~b"]) await world.settle(client.kv.set(key, LARGE));
    const stopWriters = startWriters(world);
    await world.cluster.until(
      "both groups have begun",
      () => (world.leaderOf("output")?.served.machine.endOffset ?? 0) > 20,
    );
    await world.cluster.run(500);
    let pages = 0;
    const backup = world.startBackup({
      onBatch() {
        if (++pages > 1 || victim === null) return;
        const leader = deployment.brokers.find(({ broker }) =>
          broker!.servedReplica(victim[0], victim[1])?.replica.isLeader
        )!;
        deployment.crash(leader, "kill", random.between(500, 1_500));
      },
    });
    // The writers make progress between any two steps of the backup.
    beforeRequests(backup, () => sleep(backup.clock, random.between(40, 80)));
    await world.settle(backup.done);
    await stopWriters();

    const restored = await World.restored(backup.file);
    const { entries } = await restored.settle(restored.client.kv.list("", { limit: 10_000 }));
    const keys = new Set(entries.map(({ key }) => key).filter((key) => !key.startsWith("~")));
    assertEquals((await impliedKeys(restored)).filter((key) => !keys.has(key)), []);
    assertEquals([...keys.difference(new Set(await restored.values("output")))], []);
  });
}

Deno.test("a job whose topic is created during the cut is in the backup, or its key is", async () => {
  const world = await World.start(1, { managers: 1 });
  const { client } = world;
  await world.settle(client.kv.set("earlier", "1"));
  const runJob = async () => {
    await client.createTopic("late", { partitions: 1, untilDone: true });
    await client.enqueue("late", "job");
    const worker = client.process("late", { group: "workers" }, () => client.kv.set("done", "1"));
    while (await client.kv.get("done") === null) await sleep(client.clock, 100);
    await worker.stop();
    // Retention would wait for a full segment.
    await deleteBefore(world.leaderOf("late")!.served, 1);
  };
  const backup = world.startBackup({ limits: { leasesMs: [20_000, 20_000] } });
  const send = backup.client.partitionRequest.bind(backup.client);
  let hasRun = false;
  backup.client.partitionRequest = async (topic, partition, method, request, options) => {
    const response = await send(topic, partition, method, request, options);
    if (request.first === 0 && "viewId" in request && !hasRun) {
      hasRun = true;
      await runJob();
    }
    return response;
  };
  await world.settle(backup.done);
  const restored = await World.restored(backup.file);
  assertEquals(await restored.values("late"), []);
  assertEquals((await restored.settle(restored.client.kv.get("done")))?.text(), "1");
});
