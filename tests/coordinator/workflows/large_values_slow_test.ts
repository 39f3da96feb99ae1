/** These tests check that large values are stored once, replayed whole, and deleted with their job. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { Client } from "../../../lib/client/client.ts";
import { replayJobs } from "../../../lib/client/testing/mod.ts";
import { encodeCommand } from "../../../lib/partition/commands.ts";
import { COORDINATOR_TOPIC, fetchMethod } from "../../../lib/protocol/mod.ts";
import { identityFrom } from "../../../lib/verify/sim/deployment/machine.ts";
import { ONE_SERVER } from "../../support/backup_world.ts";
import { SlowLink } from "../../support/slow_link.ts";
import { failure, scenario } from "../jobs/results/scenario.ts";
import { aroundRequests, leaderOf } from "./backup_world.ts";
import { agentOf, MIB, pageOf, recordsOf, valueLeaderOf } from "./large_values.ts";
import { QUIET, releaseScenario } from "./releases.ts";

const PAGES = Array(30).fill(50_000);

async function reaches({ wait }, job, state) {
  while ((await job.status()).state !== state) await wait(100);
}

Deno.test("an agent with many pages and one of 4 MiB keeps a small record, and runs each step once", () =>
  releaseScenario(async ({ world, orders, deploy, reaches, wait }) => {
    const [sizes, runs] = [[...PAGES, 4 * MIB, 10, 300_000], []];
    await deploy(1, agentOf(sizes, runs));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await wait(500);
    assert(recordsOf(world, "orders")[0].bytes < 140_000);
    const report = await replayJobs(orders, agentOf(sizes, runs));
    assertEquals(report.jobs.map(({ outcome }) => outcome), ["continues"]);
    await job.signal("go");
    assertEquals(await job.result(), true);
    assertEquals(runs, sizes.map((_, at) => `page ${at}`));
    assertEquals((await job.history()).details, "shortened");
  }));

Deno.test("a job within the limits of a record needs no value partition", () =>
  releaseScenario(async ({ world, orders, deploy, reaches }) => {
    await deploy(1, agentOf([256 * 1024, 250_000]));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    assertEquals(valueLeaderOf(world, "orders"), undefined);
    await job.signal("go");
    assertEquals(await job.result(), true);
  }));

for (const pages of [2, 8, 10, 12]) {
  Deno.test(`a parent with ${pages} pages of 50 KB receives the results of its children`, () =>
    releaseScenario(async ({ world, orders, deploy }) => {
      await deploy(1, async (job) => {
        if (job.data > 0) return pageOf(job.data, 30_000);
        for (let at = 0; at < pages; at += 1) await job.step(`${at}`, () => pageOf(at, 50_000));
        const outcomes = await job.children("parts", [1, 2, 3].map((one) => orders.child(one)));
        return outcomes.map(({ result }, at) => result === pageOf(at + 1, 30_000));
      });
      assertEquals(await (await orders.add(0)).result(), [true, true, true]);
      assertEquals(valueLeaderOf(world, "orders") !== undefined, pages > 2);
    }));
}

Deno.test("values that run in parallel, or fill the record before a cursor, still fit", () =>
  releaseScenario(async ({ orders, deploy }) => {
    await deploy(1, async (job) => {
      for (const at of [0, 1]) await job.step(`first ${at}`, () => pageOf(at, 250_000));
      await job.step("cursor", () => job.save("position", pageOf(2, 100_000)));
      const pages = await Promise.all(
        Array.from({ length: 12 }, (_, at) => job.step(`page ${at}`, () => pageOf(at, 200_000))),
      );
      await job.sleep("replay", 1_000);
      return pages.every((page, at) => page === pageOf(at, 200_000));
    });
    assertEquals(await (await orders.add(1)).result(), true);
  }));

Deno.test("a timeline has the newest large values that fit into 1 MiB, and the sizes of the others", () =>
  releaseScenario(async ({ orders, deploy, reaches }) => {
    const sizes = [400_000, 400_000, 2 * MIB, 400_000];
    await deploy(1, agentOf(sizes));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    const steps = (await job.timeline()).steps.slice(0, -1);
    assertEquals(steps.map(({ omittedBytes }) => omittedBytes), [
      400_000,
      undefined,
      2 * MIB,
      undefined,
    ]);
    assert(steps[1].value === pageOf(1, 400_000) && steps[3].value === pageOf(3, 400_000));
  }));

Deno.test("a value past a limit makes its job dead, with an error that names the step and the limit", () =>
  scenario(
    async ({ client }) => {
      const orders = client.workflow("orders", { version: 1 });
      orders.process((job) => agentOf(job.data)(job), QUIET);
      const errorOf = async (sizes) =>
        (await failure((await orders.add(sizes)).result(), "job_failed")).message;
      assertStringIncludes(
        await errorOf([4 * MIB + 1]),
        'step "page 0": its JSON is larger than the limit of 4194304 bytes. Store it elsewhere',
      );
      assertStringIncludes(
        await errorOf([MIB, MIB, 10]),
        'step "page 2": the steps of a job have at most 2,097,152 bytes',
      );
      assertStringIncludes(
        await errorOf([100, 2 * MIB]),
        'step "page 1": the steps of a job have at most 2,097,152 bytes',
      );
    },
    undefined,
    { ...ONE_SERVER, limits: { valueBytesPerJob: 2 * MIB } },
  ));

Deno.test("a worker that does not know large values never receives a job that has any", () =>
  releaseScenario(async ({ world, orders, deploy, reaches, wait, printed }) => {
    const worker = await deploy(1, agentOf([MIB]));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await worker.stop();
    const older = world.newProgram();
    aroundRequests(older, ({ request }, send) => {
      if ("knowsLargeValues" in request) request.knowsLargeValues = false;
      return send();
    });
    older.client.workflow("orders", { version: 1 }).process((one) => one.data, QUIET);
    await job.signal("go");
    assertEquals(await (await orders.add(2)).result(), 2);
    await wait(15_000);
    assertEquals((await job.status()).attempts, 0);
    assertStringIncludes(printed.join(), "have large values, which this worker cannot read");
    await deploy(1, agentOf([MIB]));
    assertEquals(await job.result(), true);
  }));

Deno.test("the values of ended and restarted jobs are deleted around those of a waiting job", () =>
  releaseScenario(async ({ world, orders, deploy, reaches, wait }) => {
    await deploy(1, async (job) => {
      const isWhole = await agentOf(job.data)(job);
      return job.data.length === 3 ? await job.restart([10]) : isWhole;
    });
    const waiting = await orders.add([300_000]);
    await reaches(waiting, "suspended");
    const others = [await orders.add([MIB, MIB]), await orders.add([MIB, MIB, MIB])];
    for (const job of others) await reaches(job, "suspended");
    const diskBytes = () => valueLeaderOf(world, "orders").served.replica.store.bytes();
    assert(diskBytes() > 5 * MIB);
    for (const job of others) await job.signal("go");
    await wait(60_000);
    assert(diskBytes() < 1.5 * MIB, `${diskBytes()} bytes are left`);
    await waiting.signal("go");
    assertEquals(await waiting.result(), true);
    await wait(10_000);
    assert(diskBytes() < 600_000, `${diskBytes()} bytes are left`);
  }));

Deno.test("a job whose value is gone becomes dead, and its step does not run again", () =>
  releaseScenario(async ({ world, orders, deploy, reaches }) => {
    const runs = [];
    await deploy(1, agentOf([MIB], runs));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await valueLeaderOf(world, "orders").served.replica.propose(
      encodeCommand({ kind: "delete_before", offset: 3 }),
    );
    assertEquals((await job.timeline()).steps[0].omittedBytes, MIB);
    await job.signal("go");
    await failure(
      job.result(),
      "job_failed",
      'Cannot read the value of step "page 0": the servers have lost it',
    );
    assertEquals(runs, ["page 0"]);
  }));

Deno.test("no client can read a value partition as a topic", () =>
  releaseScenario(async ({ world, client, orders, deploy, reaches }) => {
    await deploy(1, agentOf([MIB]));
    await reaches(await orders.add(1), "suspended");
    const { partition } = valueLeaderOf(world, "orders").served;
    const request = { offset: 0, maxBytes: MIB, minBytes: 1, maxWaitMs: 0, isolation: "committed" };
    const fetch = client.partitionRequest(COORDINATOR_TOPIC, partition, fetchMethod, request, {
      deadlineMs: 5_000,
    });
    await failure(fetch, "invalid_topic", "internal topic");
  }));

function slowClient({ cluster }) {
  const { clock, sockets, random } = cluster.program;
  const link = new SlowLink(clock, sockets);
  for (const way of [link.up, link.down]) Object.assign(way, { bytesPerMs: 62.5, delayMs: 20 });
  const client = Client.unconnected({
    bootstrap: cluster.deployment.peers.map(({ address }) => address),
    clock,
    random: random.fork(),
    newRequestId: () => identityFrom(random),
    sockets: link,
  });
  return { link, client };
}

Deno.test("at 0.5 Mbit/s, 4 MiB travel once in each direction, while another job keeps its lease", () =>
  scenario(
    async (context) => {
      const { link, client } = slowClient(context.world);
      const options = { version: 1, leaseMs: 5_000, timeoutMs: 30_000 };
      const orders = context.client.workflow("orders", options);
      const runs = [];
      let isOver = false;
      client.workflow("orders", options).process(async (job) => {
        runs.push(job.data);
        if (job.data === "large") return await agentOf([4 * MIB], runs)(job);
        for (let at = 0; !isOver; at += 1) await job.step(`tick ${at}`, () => context.wait(10_000));
      }, { ...QUIET, concurrency: 2 });
      const [other, large] = [await orders.add("other"), await orders.add("large")];
      await reaches(context, large, "suspended");
      await large.signal("go");
      await reaches(context, large, "done");
      isOver = true;
      await other.result();
      assertEquals(await large.result(), true);
      assertEquals(runs, ["other", "large", "page 0", "large"]);
      for (const { bytes } of [link.up, link.down]) {
        assert(bytes < 1.05 * 4 * MIB, `${bytes} bytes`);
      }
    },
    undefined,
    ONE_SERVER,
  ));

for (const [role, leader] of [["coordinator", leaderOf], ["value partition", valueLeaderOf]]) {
  Deno.test(`an upload and a read outlast the leader of their ${role}, and retention`, () =>
    scenario(async (context) => {
      const { world, wait } = context;
      const { client } = slowClient(world);
      const orders = context.client.workflow("orders", { version: 1 });
      const runs = [];
      client.workflow("orders", { version: 1 }).process(agentOf([MIB], runs), QUIET);
      const failOver = async () => {
        await wait(8_000);
        const { server } = leader(world, "orders");
        server.stop("kill");
        await wait(3_000);
        server.start();
      };
      const job = await orders.add(1);
      await failOver();
      await reaches(context, job, "suspended");
      await job.signal("go");
      await failOver();
      assertEquals(await job.result(), true);
      assertEquals(runs, ["page 0"]);
    }));
}

Deno.test("a job does not time out while its transfer waits behind those of other jobs", () =>
  scenario(
    async (context) => {
      const { client } = slowClient(context.world);
      const options = { version: 1, timeoutMs: 3_000, retries: 0 };
      const orders = context.client.workflow("orders", options);
      const runs = [];
      client.workflow("orders", options)
        .process(agentOf([300_000], runs), { ...QUIET, concurrency: 24 });
      const jobs = await Promise.all(Array.from({ length: 24 }, (_, at) => orders.add(at)));
      await context.wait(130_000);
      const states = () => Promise.all(jobs.map(async (job) => (await job.status()).state));
      assertEquals(await states(), Array(24).fill("suspended"));
      await Promise.all(jobs.map((job) => job.signal("go")));
      await context.wait(130_000);
      assertEquals(await states(), Array(24).fill("done"));
      assertEquals(runs.length, 24);
    },
    undefined,
    ONE_SERVER,
  ));
