/** `add` with `singleton` keeps at most one active job for an id. */

import { assert, assertEquals } from "@std/assert";
import { WorkGroupCoordinator } from "../../../lib/coordinator/jobs/coordinator.ts";
import { IdTakeovers } from "../../../lib/broker/produce/id_takeovers.ts";
import { PartitionScan } from "../../../lib/coordinator/jobs/dispatch/partition_scan.ts";
import { PermanentError } from "../../../lib/client/mod.ts";
import { beforeRequests, ONE_SERVER, World } from "../../support/backup_world.ts";
import { failure, scenario } from "../jobs/results/scenario.ts";
import { QUIET, releaseScenario } from "./releases.ts";

const stateOf = async (job) => (await job.status()).state;

/** A job whose name begins with `long` ignores its signal for 20 seconds, and one with `bad` dies. */
function handlerOf({ effects, wait }) {
  return async (job) => {
    effects.push(`+${job.data}`);
    job.signal.addEventListener("abort", () => effects.push(`!${job.data}`));
    if (job.data.startsWith("long")) await wait(20_000);
    effects.push(`-${job.data}`);
    if (job.data.includes("bad") && !effects.includes("repaired")) throw new PermanentError("bad");
  };
}

function singletonScenario(run, settings = {}, options = {}) {
  return releaseScenario((world) =>
    run({
      ...world,
      start: () => world.deploy(1, handlerOf(world), { concurrency: 4 }),
      add: (data, singleton, more = {}) =>
        world.orders.add(data, { id: "x", singleton, ...options, ...more }),
    }), settings);
}

async function without(prototype, name, replacement, run) {
  const original = prototype[name];
  prototype[name] = replacement;
  try {
    return await run();
  } finally {
    prototype[name] = original;
  }
}

/** The partition's leader fails right after the append, so only the scan can act. */
const unannounced = (run) =>
  without(IdTakeovers.prototype, "announce", () => Promise.resolve(), run);

const EXPECTED = {
  skip: { unstarted: ["+a", "-a"], started: ["+long", "-long"] },
  replace: { unstarted: ["+c", "-c"], started: ["+long", "!long", "-long", "+c", "-c"] },
  follow: { unstarted: ["+c", "-c"], started: ["+long", "-long", "+c", "-c"] },
};
const VARIANTS = [
  ["", {}, {}, (run) => run()],
  [" in an ordered queue", { ordered: true }, { key: "k" }, (run) => run()],
  [" through the scan alone", {}, {}, unannounced],
];

for (const [mode, expected] of Object.entries(EXPECTED)) {
  for (const [variant, settings, options, within] of VARIANTS) {
    Deno.test(`${mode} treats unstarted, started, finished and dead holders${variant}`, () =>
      within(() =>
        singletonScenario(
          async ({ add, start, effects, reaches, orders }) => {
            const addAll = async (first) => {
              const jobs = [first, await add("b", mode), await add("c", mode)];
              assertEquals(jobs.map(({ duplicate }) => duplicate), [
                false,
                mode === "skip",
                mode === "skip",
              ]);
              assertEquals(
                new Set(jobs.map(({ address }) => address)).size,
                mode === "skip" ? 1 : 3,
              );
              return jobs[2];
            };
            const last = await addAll(await add("a", mode));
            await start();
            await last.result();
            assertEquals(effects.splice(0), expected.unstarted);

            const long = await add("long", mode);
            await reaches(long, "running");
            await (await addAll(long)).result();
            assertEquals(effects.splice(0), expected.started);

            const bad = await add("bad", mode);
            await reaches(bad, "dead");
            await (await add("d", mode)).result();
            assertEquals([await stateOf(bad), await orders.retry({ state: "dead" })], [
              "cancelled",
              0,
            ]);
          },
          settings,
          options,
        )
      ));
  }
}

Deno.test("an add without a conflict sends the requests of an ordinary add", () =>
  singletonScenario(async ({ world, orders }) => {
    await orders.add("first");
    const sent = [];
    beforeRequests(world, (method) => sent.push(method));
    const requestsOf = async (singleton) => {
      await orders.add(1, { id: `one ${singleton}`, singleton });
      await orders.addMany(
        [1, 2, 3].map((data) => ({ data, id: `${data} ${singleton}`, singleton })),
      );
      return sent.splice(0);
    };
    const ordinary = await requestsOf(undefined);
    assertEquals(ordinary, ["broker.append_unique", "broker.append_unique"]);
    for (const mode of Object.keys(EXPECTED)) assertEquals(await requestsOf(mode), ordinary);
  }));

Deno.test("a job waits for a followed one although the follower was cancelled and freed the id", () =>
  singletonScenario(async ({ add, start, effects, reaches, orders, wait }) => {
    await start();
    const long = await add("long", "follow");
    await reaches(long, "running");
    await orders.cancel((await add("b", "follow")).address);
    const next = await add("c", "follow");
    await wait(2_000);
    assertEquals((await orders.get(next.address)).obstacle.awaits, long.address);
    await next.result();
    assertEquals(effects, ["+long", "-long", "+c", "-c"]);
  }));

Deno.test("a successor is due as soon as its predecessor has ended, but not before its own delay", () =>
  singletonScenario(async ({ add, client: { clock }, deploy, orders, reaches, wait }) => {
    const times = {};
    await deploy(1, async (job) => {
      if (job.data === "marked") await job.sleep("pause", 3_600_000);
      if (job.data === "old") await wait(3_000);
      times[job.data] = clock.monotonicMs();
    }, { concurrency: 4 });
    // Each marked job prolongs the postponements.
    const others = (more) =>
      orders.addMany(Array.from({ length: 200 }, (_, at) => ({ id: `${at}`, ...more })));
    await reaches((await others({ data: "marked" })).at(-1), "suspended");
    await others({ data: "later", singleton: "follow" });
    for (const [mode, delayMs] of [["follow", 0], ["replace", 0], ["follow", 10_000]]) {
      await reaches(await add("old", mode), "running");
      await (await add("new", mode, { delayMs })).result();
      const gapMs = times.new - times.old;
      assert(delayMs > 0 ? gapMs > 5_000 : gapMs >= 0 && gapMs < 300, `${mode}: ${gapMs} ms`);
    }
  }));

Deno.test("replace, and a cancellation by id, also reach the job that the holder follows", () =>
  singletonScenario(async ({ add, start, reaches, orders }) => {
    await start();
    for (const end of [() => orders.cancel({ id: "x" }), () => add("c", "replace")]) {
      const long = await add("long", "follow");
      await reaches(long, "running");
      const follower = await add("b", "follow");
      await orders.get(follower.address);
      await end();
      await reaches(long, "cancelled");
      assertEquals(await stateOf(follower), "cancelled");
    }
  }));

Deno.test("a followed job that dies stays dead, and its retry never runs beside its successor", () =>
  singletonScenario(async ({ add, start, effects, reaches, orders }) => {
    await start();
    const bad = await add("long bad", "follow");
    await reaches(bad, "running");
    await reaches(await add("long", "follow"), "running");
    assertEquals(await stateOf(bad), "dead");
    const warnings = [];
    assertEquals(
      await orders.retry({ state: "dead" }, { onWarning: (one) => warnings.push(one) }),
      0,
    );
    assert(warnings[0].includes("a later job with its id"));
    effects.splice(0, Infinity, "repaired");
    await orders.retry(bad.address);
    await bad.result();
    assertEquals(effects, ["repaired", "-long", "+long bad", "-long bad"]);
  }));

Deno.test("a follower waits through the waits and children of its predecessor", () =>
  singletonScenario(async ({ add, deploy, effects, reaches, orders }) => {
    await deploy(1, async (job) => {
      if (job.data === "parent") {
        await job.sleep("pause", 20_000);
        await job.children("label", [orders.child("child", { id: "x" })]);
      }
      effects.push(job.data);
    }, { concurrency: 4 });
    await reaches(await add("parent", "follow"), "suspended");
    await (await add("next", "follow")).result();
    assertEquals(effects, ["child", "parent", "next"]);
  }));

Deno.test("a job that the scan has not reached is cancelled before it can start", () =>
  singletonScenario(async ({ add, start, effects, wait }) => {
    await (await start()).stop();
    const last = await without(
      PartitionScan.prototype,
      "admit",
      () => {},
      () =>
        without(
          WorkGroupCoordinator.prototype,
          "catchUp",
          () => Promise.resolve(false),
          async () => {
            await add("a", "replace");
            await add("b", "follow");
            return await add("c", "replace");
          },
        ),
    );
    await start();
    await last.result();
    await wait(5_000);
    assertEquals(effects, ["+c", "-c"]);
  }));

Deno.test("a list keeps the order of one key, and its last job for an id wins", () =>
  singletonScenario(
    async ({ add, start, effects, orders }) => {
      await add("a", "replace");
      const replacing = { id: "x", key: "k", singleton: "replace" };
      const jobs = await orders.addMany([
        { data: "b", ...replacing },
        { data: "c", ...replacing },
        { data: "d", id: "y", key: "k" },
      ]);
      await start();
      await jobs[2].result();
      assertEquals(effects, ["+c", "-c", "+d", "-d"]);
    },
    { ordered: true },
    { key: "k" },
  ));

Deno.test("a large job can replace another", () =>
  singletonScenario(async ({ client, wait }) => {
    const files = client.queue("files");
    await client.createTopic("files", { maxMessageBytes: 4 * 1024 * 1024 });
    const sizes = [];
    await files.add("a", { id: "x" });
    const job = await files.add("b".repeat(2_000_000), { id: "x", singleton: "replace" });
    files.process(({ data }) => void sizes.push(data.length), QUIET);
    await job.result();
    await wait(2_000);
    assertEquals(sizes, [2_000_000]);
  }));

Deno.test("with uniqueForMs 0 an id ends with its job, but a holder's own lifetime counts", () =>
  singletonScenario(async ({ add, start, reaches }) => {
    await start();
    const briefly = (data) => add(data, undefined, { uniqueForMs: 0 });
    for (let at = 0; at < 5; at += 1) {
      const job = await briefly("a");
      assertEquals(job.duplicate, false);
      await job.result();
    }
    const long = await briefly("long");
    assertEquals((await briefly("b")).address, long.address);
    await long.result();
    await reaches(await add("c", "skip"), "done");
    assertEquals((await briefly("d")).duplicate, true);
  }));

Deno.test("the option needs an id, a known mode and a queue", () =>
  singletonScenario(async ({ add, client, orders }) => {
    await failure(orders.add(1, { singleton: "skip" }), "invalid_argument", "has no id");
    await failure(add("a", true), "invalid_argument", "singleton");
    const options = { id: "x", singleton: "replace" };
    await failure(client.event("paid").publish(1, options), "invalid_argument", "subscriptions");
    await client.createTopic("plain");
    await client.enqueue("plain", 1, { id: "x" });
    await failure(client.enqueue("plain", 1, options), "invalid_argument", "has no queue");
  }));

Deno.test("at level 9, a conflict names the level, and a forged header or uniqueForMs 0 does no harm", () =>
  scenario(
    async ({ client }) => {
      const orders = client.queue("orders");
      const first = await orders.add(1, { id: "x", uniqueForMs: 0 });
      assertEquals((await orders.add(2, { id: "x", uniqueForMs: 0 })).duplicate, true);
      await failure(
        orders.add(3, { id: "x", singleton: "skip" }),
        "unsupported_version",
        "level 10",
      );
      const headers = { "trilog-id": "x", "trilog-succeeds": "replace 0" };
      const forged = await orders.add(4, { headers });
      orders.process(({ data }) => data, QUIET);
      assertEquals([await first.result(), await forged.result()], [1, 4]);
    },
    9,
    ONE_SERVER,
  ));

for (const [name, within] of [["with", (run) => run()], ["without", unannounced]]) {
  Deno.test(`a restore ${name} the predecessor's mark keeps the jobs apart`, async () => {
    const world = await World.start(1, ONE_SERVER);
    const orders = world.client.queue("orders");
    orders.process(() => new Promise(() => {}), QUIET);
    await world.settle(orders.add("long", { id: "x" }));
    await world.cluster.run(2_000);
    const file = await without(
      PartitionScan.prototype,
      "admit",
      () => {},
      () =>
        within(async () => {
          await world.settle(orders.add("next", { id: "x", singleton: "follow" }));
          return await world.backUp();
        }),
    );
    const restored = await World.start(2, ONE_SERVER);
    await restored.restore(file);
    const { client, client: { clock } } = restored;
    const effects = [];
    const handler = handlerOf({
      effects,
      wait: (ms) => new Promise((end) => clock.after(ms, end)),
    });
    client.queue("orders").process(handler, { ...QUIET, concurrency: 2 });
    await restored.cluster.run(90_000);
    assertEquals(effects, ["+long", "-long", "+next", "-next"]);
  });
}
