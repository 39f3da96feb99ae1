/**
 * The server and the library of 0.10.0 store all four kinds of queue. This build must finish their
 * jobs from that directory, also beside the workers of that release and after a rollback to them.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { copySync } from "@std/fs";
import { join, toFileUrl } from "@std/path";
import { NINTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { Client } from "../../lib/client/mod.ts";
import { eventually, freeAddress, type Harness, withHarness } from "../../tools/harness/harness.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { buildCurrent, buildReleased, hasSources, PREVIOUS_COMMIT, sourcesOf } from "./builds.ts";
import {
  declareReleased,
  effectsOf,
  jobsOf,
  type Kind,
  KINDS,
  REFUNDED,
  Shop,
  storedStateOf,
  storeJobs,
} from "./stored_queues.ts";

const ignore = !hasSources(PREVIOUS_COMMIT);
const AT_LEVEL_9 = ["--max-level", `${NINTH_LEVEL}`];

const released = () => buildReleased(temporaryDirectory(), PREVIOUS_COMMIT);
const present = () => buildCurrent(temporaryDirectory(), "present");

/** A harness without a build would compile the binary, which these tests do not use. */
async function withBuilds<Value>(test: (harness: Harness) => Promise<Value>): Promise<Value> {
  return await withHarness(test, await present());
}

async function serve(harness: Harness, build: string, address: string, data: string, flags = []) {
  const server = harness.startCommand(
    ...[build, "server", "--listen", address, "--data", data, ...flags],
  );
  await server.line("stderr", /registered/);
  return server;
}

async function run(harness: Harness, build: string, address: string, words: string[]) {
  const { code, stdout, stderr } = await harness.runWith(build, [...words, "--bootstrap", address]);
  assertEquals(code, 0, stderr);
  return stdout;
}

async function connect(harness: Harness, address: string, library = { Client }) {
  const client = await library.Client.connect({ bootstrap: [address] });
  harness.defer(() => client.close());
  return client;
}

async function connectReleased(harness: Harness, address: string) {
  const path = join(await sourcesOf(PREVIOUS_COMMIT), "lib/client/mod.ts");
  return await connect(harness, address, await import(toFileUrl(path).href));
}

async function keptSettingsOf(client): Promise<object[]> {
  return await Promise.all(KINDS.map(async ({ name }) => {
    const { timeoutMs, history, keepResultsMs } = (await client.jobs(name).describe()).settings;
    return { name, timeoutMs, history, keepResultsMs };
  }));
}

function storeAllKinds() {
  return withBuilds(async (harness) => {
    const [address, data, shop] = [freeAddress(), temporaryDirectory(), new Shop()];
    const server = await serve(harness, await released(), address, data);
    const client = await connectReleased(harness, address);
    shop.hasOutage = true;
    await Promise.all(KINDS.map((kind) => storeJobs(client, kind, shop)));
    const settings = await keptSettingsOf(client);
    await server.kill();
    return { address, data, effects: shop.effects, settings };
  });
}

let stored: ReturnType<typeof storeAllKinds> | undefined;

/** A server of this build on a copy of the stored directory, and the programs of both releases. */
class Upgrade {
  constructor(readonly client, readonly releasedClient, readonly shop: Shop) {}

  /** Starts a worker for each queue, and returns a function that stops them. */
  async deploy(declare: (kind: Kind) => unknown): Promise<() => Promise<unknown>> {
    const workers = await Promise.all(KINDS.map((kind) => this.shop.work(declare(kind))));
    return () => Promise.all(workers.map((worker) => worker.stop()));
  }

  /** The same program with the library of this build. */
  deployUpgraded() {
    return this.deploy((kind) => declareReleased(this.client, kind));
  }

  deployReleased() {
    return this.deploy((kind) => declareReleased(this.releasedClient, kind));
  }

  /** Lets the jobs go on that wait for an operator or a signal. */
  async wake(isChosen: (kind: Kind, id: string) => boolean): Promise<void> {
    await this.forEachJob(async (kind, id, queue) => {
      if (!isChosen(kind, id)) return;
      if (id.includes("suspended")) await queue.job({ id }).signal("go");
      if (/dead|delayed/.test(id)) assertEquals(await queue.retry({ id }), 1, id);
    });
  }

  /** Waits until each refunded order has an obstacle of this kind, and returns the reasons. */
  async obstaclesOfRefunded(kind: string): Promise<string[]> {
    return await Promise.all(
      REFUNDED.map((id) =>
        eventually(`the job "${id}" to be ${kind}`, async () => {
          const { state, obstacle } = await this.client.queue("steps").get({ id });
          return state === "delayed" && obstacle?.kind === kind && obstacle.reason;
        })
      ),
    );
  }

  async assertRefundedAreHeld(): Promise<void> {
    await this.wake(lacksFailure);
    const [suspended, dead] = await this.obstaclesOfRefunded("held");
    assertMatch(suspended, /has reached wait "go".* branch on job\.waive/);
    assertMatch(dead, /newest step is "refund".* branch on job\.waive\("refund"\)/);
  }

  async retryRefunded(): Promise<void> {
    for (const id of REFUNDED) await this.client.queue("steps").retry({ id });
  }

  async assertDone(isChosen: (kind: Kind, id: string) => boolean): Promise<void> {
    await this.forEachJob(async (kind, id, queue) => {
      if (!isChosen(kind, id)) return;
      const result = await queue.job({ id }).result({ timeoutMs: 60_000 });
      assertEquals(result, effectsOf(kind, id).at(-1), `${kind.name}: ${id}`);
    });
  }

  async forEachJob(visit: (kind: Kind, id: string, queue) => Promise<void>): Promise<void> {
    await Promise.all(KINDS.flatMap((kind) => {
      const queue = this.client.queue(kind.name);
      return jobsOf(kind).map((id) => visit(kind, id, queue));
    }));
  }
}

/** A plain queue with steps has not stored the failure that its handler has caught. */
const lacksFailure = ({ name }: Kind, id: string) => name === "steps" && REFUNDED.includes(id);
const isOrdinary = (kind: Kind, id: string) => !lacksFailure(kind, id);
const isReady = (_: Kind, id: string) => id === "ready";

/** Each ends with workers that are running, and returns the function that stops them. */
const DEPLOYMENTS: Record<string, (upgrade: Upgrade) => Promise<() => Promise<unknown>>> = {
  async "new workers that declare no timeout, history or results"(upgrade) {
    const stop = await upgrade.deploy(({ name }) => upgrade.client.queue(name, { retries: 0 }));
    await upgrade.wake(isOrdinary);
    await upgrade.assertRefundedAreHeld();
    await upgrade.assertDone(isOrdinary);
    return stop;
  },

  async "workers of both releases"(upgrade) {
    let stopReleased = await upgrade.deployReleased();
    await upgrade.assertDone(isReady);
    const stopUpgraded = await upgrade.deployUpgraded();
    await upgrade.wake(isOrdinary);
    await upgrade.assertDone(isOrdinary);
    // A worker of 0.10.0 would run the failed step again, unless a new one has held the job before.
    await stopReleased();
    await upgrade.assertRefundedAreHeld();
    await stopUpgraded();
    stopReleased = await upgrade.deployReleased();
    await upgrade.retryRefunded();
    await upgrade.obstaclesOfRefunded("postponed");
    upgrade.shop.skipsRefunded = true;
    const stop = await upgrade.deployUpgraded();
    return () => Promise.all([stop(), stopReleased()]);
  },

  async "a rollback to the library of 0.10.0 with version 1"(upgrade) {
    const stopUpgraded = await upgrade.deployUpgraded();
    const late = await upgrade.client.queue("steps").add("suspended after the upgrade");
    await upgrade.assertRefundedAreHeld();
    await eventually("the late job", async () => (await late.status()).state === "suspended");
    await stopUpgraded();
    // That library holds no job of version 0, so only the advised branch protects the refunded orders.
    upgrade.shop.skipsRefunded = true;
    // Its `workflow` also declares an hour and a history, unless the code says otherwise.
    const options = { version: 1, retries: 0, timeoutMs: 0, history: false };
    const stop = await upgrade.deploy(({ name, settings }) =>
      upgrade.releasedClient.workflow(name, { ...options, ...settings })
    );
    await upgrade.wake(isOrdinary);
    await late.signal("go");
    assertEquals(await late.result(), "ship");
    const name = "steps: suspended after the upgrade";
    assertEquals(upgrade.shop.effects[name], ["charge", "reserve", "ship"]);
    delete upgrade.shop.effects[name];
    return stop;
  },
};

for (const level of [NINTH_LEVEL, NINTH_LEVEL + 1]) {
  for (const [deployment, deploy] of Object.entries(DEPLOYMENTS)) {
    Deno.test(`at level ${level}, the jobs of all four kinds finish with ${deployment}`, {
      ignore,
    }, async () => {
      const { address, data, effects, settings } = await (stored ??= storeAllKinds());
      await withBuilds(async (harness) => {
        const [build, copy] = [harness.binary, harness.temporaryPath("data")];
        copySync(data, copy);
        await serve(harness, build, address, copy, ["--max-level", `${level}`]);
        const raise = level > NINTH_LEVEL ? ["--raise"] : [];
        await eventually(`level ${level}`, async () => {
          const printed = await run(harness, build, address, ["cluster", "level", ...raise]);
          return printed.startsWith(`level ${level};`);
        });
        const client = await connect(harness, address);
        const shop = new Shop(structuredClone(effects));
        const upgrade = new Upgrade(client, await connectReleased(harness, address), shop);
        await upgrade.forEachJob(async ({ name }, id, queue) => {
          const { state } = await queue.job({ id }).status();
          assertEquals(state, storedStateOf(id), `${name}: ${id}`);
        });

        const stop = await deploy(upgrade);
        shop.skipsRefunded = true;
        await upgrade.retryRefunded();
        await upgrade.assertDone(() => true);
        await stop();
        const expected = KINDS.flatMap((kind) =>
          jobsOf(kind).map((id) => [`${kind.name}: ${id}`, effectsOf(kind, id)])
        );
        assertEquals(shop.effects, Object.fromEntries(expected));
        assertEquals(await keptSettingsOf(client), settings);
        for (const name of ["steps", "versioned"]) {
          await eventually(`the history of ${name}`, async () => {
            const queue = client.queue(name);
            return await Promise.all(["done", "ready"].map((id) => queue.job({ id }).history()));
          });
        }
      });
    });
  }
}

/** Runs the order "suspended" of a queue until it has a state. */
async function workUntil(state: string, queue, shop: Shop): Promise<void> {
  const worker = await shop.work(queue);
  const job = queue.job({ id: "suspended" });
  await eventually(`a ${state} job`, async () => (await job.status()).state === state);
  await worker.stop();
}

Deno.test("this library creates and runs a queue with no option on a server of 0.10.0", {
  ignore,
}, () =>
  withBuilds(async (harness) => {
    const [address, shop] = [freeAddress(), new Shop()];
    await serve(harness, await released(), address, harness.temporaryDirectory());
    const queue = (await connect(harness, address)).queue("orders");
    const job = await queue.add("suspended", { id: "suspended" });
    await workUntil("suspended", queue, shop);
    await job.signal("go");
    await workUntil("done", queue, shop);
    assertEquals(await job.result(), "ship");
    assertEquals(shop.effects, { "orders: suspended": ["charge", "reserve", "ship"] });
    const { steps, timeoutMs, keepResultsMs, history } = (await queue.describe()).settings;
    assertEquals(
      [steps, timeoutMs, keepResultsMs, history.topic],
      [true, 3_600_000, 3_600_000, "orders.history"],
    );
  }));

Deno.test("a backup for level 9 of a declared queue and of one without results runs in 0.10.0", {
  ignore,
}, () =>
  withBuilds(async (harness) => {
    const [address, restored, shop] = [freeAddress(), freeAddress(), new Shop()];
    const [build, older, file] = [harness.binary, await released(), harness.temporaryPath("file")];
    await serve(harness, build, address, harness.temporaryDirectory());
    const client = await connect(harness, address);
    const declarations = { declared: { retries: 2 }, valueless: { keepResultsMs: 0 } };
    for (const [name, options] of Object.entries(declarations)) {
      const queue = client.queue(name, options);
      for (const id of ["done", "suspended"]) await queue.add(id, { id });
      await workUntil("suspended", queue, shop);
    }
    await client.jobs("declared").configure({ retries: 7 });
    assertEquals((await client.jobs("declared").describe()).overrides.length, 1);
    await run(harness, build, address, ["cluster", "backup", file, "--with-data", ...AT_LEVEL_9]);

    await serve(harness, older, restored, harness.temporaryDirectory());
    await run(harness, older, restored, ["cluster", "restore", file]);
    const releasedClient = await connectReleased(harness, restored);
    assertEquals((await releasedClient.jobs("declared").describe()).settings.retries, 7);
    for (const name of Object.keys(declarations)) {
      const queue = releasedClient.workflow(name, { version: 1 });
      await queue.job({ id: "suspended" }).signal("go");
      await workUntil("done", queue, shop);
    }
    assertEquals(Object.values(shop.effects), Array(4).fill(["charge", "reserve", "ship"]));
  }));
