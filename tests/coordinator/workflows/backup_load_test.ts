/**
 * This property test backs up jobs with steps under load and crashes, and restores them with random
 * kills. `TRILOG_BACKUP_SEEDS=100-200` runs other seeds.
 */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { readSummary } from "../../../lib/cli/backup/restore_summary.ts";
import { World } from "../../support/backup_world.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { aroundRequests, leaderOf, stepPagesOf, wait } from "./backup_world.ts";
import { messagesIn } from "./observations.ts";

const DEFAULT_SEEDS = `1-${sweepSize({ sample: 1, full: 12 })}`;
const [FIRST_SEED, LAST_SEED] = (Deno.env.get("TRILOG_BACKUP_SEEDS") ?? DEFAULT_SEEDS).split("-")
  .map(Number);
const GROUPS = ["orders", "parts"];
const SETTINGS = { steps: true, leaseMs: 2_000, retries: 100, backoffMs: 10 };

/** The workers of orders, each of which has two parts, of which the first has a part of its own. */
class Shop {
  /** The steps whose functions have run, and those that are known to be stored. */
  readonly ran = new Set<string>();
  readonly stored = new Set<string>();
  readonly approved = new Set<string>();
  readonly orders;
  private readonly workers;

  constructor(private readonly world: World, private readonly random: Prng) {
    const { client } = world;
    this.orders = client.queue("orders", { ...SETTINGS, partitions: 1, outcomes: "outcomes" });
    const parts = client.queue("parts", { ...SETTINGS, partitions: 2 });
    const options = { concurrency: 20, onError() {} };
    this.workers = [
      this.orders.process(async (job) => {
        await this.step(job, "charge");
        await job.sleep("nap", random.below(300));
        await job.waitFor("review", { signals: ["approved"] });
        const ended = await job.children("pack", [..."ab"].map((x) => parts.child(job.data + x)));
        job.send("events", `${job.data} done`);
        return ended.map(({ result }) => result);
      }, options),
      parts.process(async (job) => {
        await this.step(job, "pack");
        if (job.data.endsWith("a")) await job.children("wrap", [parts.child(`${job.data}c`)]);
        job.send("events", `${job.data} done`, { key: job.data });
        return job.data;
      }, options),
    ];
  }

  async approve(id: string): Promise<void> {
    await this.orders.job({ id }).signal("approved").then(() => this.approved.add(id), () => {});
  }

  stop() {
    return Promise.all(this.workers.map((worker) => worker.stop()));
  }

  private async step(job, name: string): Promise<void> {
    const label = `${job.data} ${name}`;
    await job.step(name, () => {
      this.ran.add(label);
      job.send("events", label);
      return wait(this.world, this.random.below(60));
    });
    this.stored.add(label);
  }
}

function eventsOf(id: string): string[] {
  const parts = ["a", "ac", "b"].flatMap((part) => [`${id}${part} pack`, `${id}${part} done`]);
  return [`${id} charge`, `${id} done`, ...parts];
}

function crashCoordinator(world: World, random: Prng): void {
  const { deployment } = world.cluster;
  if (!deployment.machines.every(({ running }) => running)) return;
  const server = leaderOf(world, random.pick(GROUPS))?.server;
  deployment.crash(server ?? random.pick(deployment.machines), "kill", random.between(100, 1_500));
}

async function backUpUnderLoad(world: World, random: Prng) {
  for (const name of ["events", "outcomes"]) await world.createTopic(name, { partitions: 2 });
  const shop = new Shop(world, random.fork());
  let isLoaded = true;
  const load = (async () => {
    for (let n = 0; isLoaded; n += 1) {
      const id = `${n}`;
      await shop.orders.add(id, { id });
      void wait(world, random.below(400)).then(() => shop.approve(id));
      await wait(world, random.below(50));
    }
  })();
  await world.cluster.until("orders are finished", () => shop.stored.size > 40);
  const before = { stored: new Set(shop.stored), approved: new Set(shop.approved) };
  const backup = world.startBackup({ limits: { pageItems: random.between(2, 20) } });
  let crashes = 1;
  aroundRequests(backup, async ({ method }, send) => {
    if (!/outbox|view|broker.cut/.test(method)) return await send();
    await wait(world, random.below(80));
    if (random.chance(0.01) && crashes-- > 0) crashCoordinator(world, random);
    return await send();
  });
  await world.settle(backup.done);
  isLoaded = false;
  await world.settle(load.then(() => shop.stop()));
  return { file: backup.file, before };
}

async function restoreWithKills(world: World, file: string, random: Prng): Promise<void> {
  const { cluster } = world;
  for (let kills = 0;; kills += 1) {
    const restore = world.startRestore(file);
    let isOver = false;
    restore.done.then(() => isOver = true, () => isOver = true);
    let isStopped = false;
    aroundRequests(restore, async ({ method }, send) => {
      const response = await send();
      isStopped ||= kills < 3 && method === "groups.restore_steps" && random.chance(0.3);
      return response;
    });
    await cluster.until("the restore ends", () => isOver || isStopped);
    if (isOver) return await world.settle(restore.done.then(() => restore.restore.endRestore()));
    restore.process.kill();
    if (random.chance(0.3)) crashCoordinator(world, random);
    await cluster.run(random.below(600));
  }
}

for (let seed = FIRST_SEED; seed <= LAST_SEED; seed += 1) {
  Deno.test(`jobs with steps continue exactly once after a restore, seed ${seed}`, async () => {
    const random = new Prng(seed);
    const { file, before } = await backUpUnderLoad(await World.start(seed), random);
    const records = stepPagesOf(file).flatMap(({ records }) => records);
    assert(records.some(({ steps }) => steps.some(({ children }) => children)), "it has parents");
    const world = await World.start(seed + 1_000);
    await restoreWithKills(world, file, random);
    const shop = new Shop(world, random.fork());
    const ids = Array.from(
      { length: readSummary(file).offsets.get("orders/0")!.end },
      (_, n) => `${n}`,
    );
    const results = ids.map(async (id) => {
      if (!before.approved.has(id)) await shop.approve(id);
      return await shop.orders.job({ id }).result({ timeoutMs: 30_000 });
    });
    assertEquals(await world.settle(Promise.all(results)), ids.map((id) => [`${id}a`, `${id}b`]));
    await world.cluster.run(2_000);
    assertEquals([...shop.ran.intersection(before.stored)], []);
    const events = await world.settle(messagesIn(world.client, "events"));
    assertEquals(events.sort(), ids.flatMap(eventsOf).sort());
    const outcomes = await world.settle(messagesIn(world.client, "outcomes"));
    assertEquals(outcomes.map((text) => JSON.parse(text).id).sort(), ids.toSorted());
    const left = GROUPS.map((group) => leaderOf(world, group).machine)
      .flatMap(({ records, outbox }) => [records.bytes, outbox.bytes, outbox.withheld.topics.size]);
    assertEquals(new Set(left), new Set([0]));
    await world.settle(shop.stop());
  });
}
