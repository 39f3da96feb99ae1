/**
 * This test runs one application while its cluster grows from one server to five, loses each zone
 * in turn, and shrinks to three. Each stage suspends workflows that finish only at the end.
 */

import { assert, assertEquals } from "@std/assert";
import { rackToleranceOf } from "../../../lib/monitor/explain/reports/rack_tolerance.ts";
import { Client } from "../../../lib/client/mod.ts";
import { clusterStatusMethod } from "../../../lib/protocol/mod.ts";
import { eventually, processes, sleep, TIMEOUT_MS } from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const ZONES = { a: [1, 2], b: [3, 4], c: [5] };
const TENANTS = ["acme", "globex", "initech"];
const SETTINGS = { steps: true, perKey: { concurrency: 1, rate: { limit: 20, periodMs: 1_000 } } };

class Shop {
  readonly queue;
  readonly worker;
  readonly problems: string[] = [];
  readonly charges: string[] = [];
  readonly orders = new Map();
  private readonly busyTenants = new Set<string>();

  constructor(readonly client: Client) {
    this.queue = client.queue("orders", SETTINGS);
    const onError = (error) => void this.problems.push(String(error));
    this.worker = this.queue.process(async (job) => {
      const receipt = await job.step("charge", () => this.charge(job.data));
      if (job.data.needsApproval) await job.waitFor("approval", { signals: ["approved"] });
      return receipt;
    }, { concurrency: 8, onError });
  }

  async order(queue, id: string, tenant: string, needsApproval: boolean) {
    const { address } = await queue.add({ id, tenant, needsApproval }, { key: tenant });
    const job = this.queue.job(address);
    this.orders.set(id, { job, needsApproval });
    return job;
  }

  async keepOrdering(signal: AbortSignal): Promise<void> {
    for (let at = 0; !signal.aborted; at += 1, await sleep(250)) {
      await this.order(this.queue, `steady ${at}`, TENANTS[at % TENANTS.length], false)
        .catch((error) => this.problems.push(String(error)));
    }
  }

  /** A program that starts now must get its jobs run, and must be able to use the store. */
  async checkStage(stage: string, bootstrap: string[]): Promise<void> {
    const client = await Client.connect({ bootstrap });
    await using _ = { [Symbol.asyncDispose]: async () => await client.close() };
    const queue = client.queue("orders", SETTINGS);
    await Promise.all(TENANTS.map(async (tenant) => {
      const [waiting, plain] = await Promise.all(
        [true, false].map((waits) =>
          this.order(queue, `${stage} ${tenant} ${waits}`, tenant, waits)
        ),
      );
      await plain.result({ timeoutMs: TIMEOUT_MS });
      await eventually(stage, async () => (await waiting.status()).state === "suspended");
    }));
    await client.kv.set("stage", stage);
    assert((await client.listTopics()).length > 0, "the managers have a majority");
  }

  private async charge({ id, tenant }): Promise<string> {
    if (this.busyTenants.has(tenant)) this.problems.push(`${tenant} runs two jobs`);
    this.busyTenants.add(tenant);
    this.charges.push(id);
    await sleep(10);
    this.busyTenants.delete(tenant);
    return `receipt of ${id}`;
  }
}

function untilAnyZoneMayFail({ managers }: Client) {
  return eventually("voters and replicas in all zones", async () => {
    await sleep(250);
    const request = { consistency: "linearizable" } as const;
    return rackToleranceOf(await managers.request(clusterStatusMethod, request, 5_000))!
      .anyRackMayFail;
  });
}

processes.test("no job fails while a cluster grows to five servers, loses each zone and shrinks", async (harness) => {
  const servers = new Servers(harness, 5);
  const { addresses: bootstrap, cluster } = servers;
  cluster.bootstrap = bootstrap.join();
  const running = new Map();
  const start = async (number: number) => {
    const zone = Object.keys(ZONES).find((name) => ZONES[name].includes(number))!;
    const join = number === 1 ? [] : ["--join", bootstrap[0]];
    running.set(
      number,
      await servers.started(number, "--id", `s${number}`, "--rack", zone, ...join),
    );
  };
  const run = (line: string) => cluster.runOk(["cluster", ...line.split(" ")]);
  await start(1);
  const client = await Client.connect({ bootstrap });
  await using _ = { [Symbol.asyncDispose]: async () => await client.close() };
  const shop = new Shop(client);
  const closing = new AbortController();
  harness.defer(() => closing.abort());
  await shop.checkStage("one server", bootstrap);
  const ordering = shop.keepOrdering(closing.signal);
  for (const number of [2, 3, 4, 5]) {
    await start(number);
    if (number === 3) await run("status --wait");
    await shop.checkStage(`${number} servers`, bootstrap);
  }
  for (const [zone, numbers] of Object.entries(ZONES)) {
    await untilAnyZoneMayFail(client);
    await Promise.all(numbers.map((number) => running.get(number).kill()));
    await shop.checkStage(`without zone ${zone}`, bootstrap);
    await Promise.all(numbers.map(start));
    await run("status --wait");
  }
  for (const number of [1, 3]) {
    await run(`drain s${number}`);
    await running.get(number).terminate();
    await run(`remove s${number}`);
    await run(`remove-manager s${number}`);
    await shop.checkStage(`without s${number}`, bootstrap);
  }
  await untilAnyZoneMayFail(client);
  closing.abort();
  await ordering;
  await Promise.all(Array.from(shop.orders, async ([id, { job, needsApproval }]) => {
    if (needsApproval) await job.signal("approved");
    assertEquals(await job.result({ timeoutMs: TIMEOUT_MS }), `receipt of ${id}`);
  }));
  await shop.worker.stop();
  assertEquals(shop.problems, []);
  assertEquals(shop.charges.toSorted(), [...shop.orders.keys()].sort());
  const { completed, dead } = await shop.queue.counts();
  assertEquals([completed, dead], [shop.orders.size, 0]);
});
