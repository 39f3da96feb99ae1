/**
 * This script (`deno task suite five-replicas`) runs one application while its cluster goes to five
 * replicas, loses each pair of servers with their disks, and returns to three. No call and no job of
 * the application may fail, and every acknowledged message must still be there at the end. It
 * runs the commands of "Survive two failures" in docs/operations/changing-a-cluster.md.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { partitionRows } from "../../../lib/monitor/explain/cluster_state.ts";
import { clusterStatusMethod } from "../../../lib/protocol/mod.ts";
import { eventually, nowMs, sleep, withHarness } from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const NUMBERS = [1, 2, 3, 4, 5];
const CALLERS = 4;
const PAUSE_MS = 100;
const JOBS_PER_STAGE = 40;
const TIMEOUT_MS = 180_000;

/** Orders run as jobs with a step, and each is also written to a topic. */
class Application {
  finished = 0;
  slowestMs = 0;
  readonly failures: string[] = [];
  private started = 0;
  private isStopping = false;
  private readonly callers: Promise<void>[];

  constructor(client: Client) {
    const orders = client.queue<number, number>("orders", { steps: true });
    const producer = client.producer();
    orders.process((job) => job.step("price", () => 2 * job.data), { concurrency: 10 });
    this.callers = Array.from({ length: CALLERS }, async () => {
      for (; !this.isStopping; await sleep(PAUSE_MS)) {
        const [number, startMs] = [this.started++, nowMs()];
        try {
          assertEquals(await (await orders.add(number)).result(), 2 * number);
          await producer.send("ledger", { value: `${number}` });
          this.finished += 1;
          this.slowestMs = Math.max(this.slowestMs, nowMs() - startMs);
        } catch (thrown) {
          this.failures.push(`order ${number}: ${thrown}`);
        }
      }
    });
  }

  /** Waits for further orders, and prints the stage. */
  async proceed(stage: string): Promise<void> {
    const wanted = this.finished + JOBS_PER_STAGE;
    await eventually(stage, () => this.finished >= wanted || this.failures.length > 0, TIMEOUT_MS);
    assertEquals(this.failures, []);
    console.log(
      `${stage}: ${this.finished} orders so far, the slowest in ${Math.round(this.slowestMs)} ms`,
    );
    this.slowestMs = 0;
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.callers);
  }
}

await withHarness(async (harness) => {
  const servers = new Servers(harness, NUMBERS.length);
  const { cluster, addresses } = servers;
  const bootstrap = cluster.bootstrap = addresses.join(",");
  const start = (number: number) =>
    servers.start(number, "--id", `s${number}`, "--join", addresses.slice(0, 3).join(","));
  const processes = NUMBERS.map(start);
  const trilog = async (...words: string[]) => {
    const command = harness.start(...words, "--bootstrap", bootstrap);
    await command.endInput();
    assertEquals(await command.status(TIMEOUT_MS), 0, command.text("stderr"));
    return command.text("stdout").trim();
  };
  await trilog("cluster", "status", "--wait");
  await trilog("topic", "create", "ledger", "--partitions", "4");
  const client = await Client.connect({ bootstrap: addresses });
  harness.defer(() => client.close());
  const status = () =>
    client.managers.request(clusterStatusMethod, { consistency: "linearizable" }, TIMEOUT_MS);
  await eventually("five servers", async () => (await status()).brokers.length === 5, TIMEOUT_MS);
  const application = new Application(client);
  await application.proceed("three replicas");
  await application.proceed(await trilog("cluster", "replicas", "5"));

  for (const pair of NUMBERS.flatMap((one) => NUMBERS.slice(one).map((other) => [one, other]))) {
    const names = pair.map((number) => `s${number}`);
    const before = await status();
    const lostIds = [...before.brokers, ...before.managers].filter(({ id }) => names.includes(id))
      .map(({ replicaId }) => replicaId);
    for (const number of pair) Deno.kill(processes[number - 1].pid, "SIGKILL");
    for (const number of pair) {
      await processes[number - 1].status(TIMEOUT_MS);
      Deno.removeSync(join(cluster.data, `${number}`), { recursive: true });
    }
    await application.proceed(`${names.join(" and ")} are down, and have lost their disks`);
    for (const number of pair) processes[number - 1] = start(number);
    await eventually(`the return of ${names.join(" and ")}`, async () => {
      const current = await status();
      const { brokers, managers } = current;
      return [...brokers, ...managers].every(({ replicaId }) => !lostIds.includes(replicaId)) &&
        managers.filter(({ role }) => role !== "learner").length === 5 &&
        partitionRows(current).every(({ state }) => state === "ok");
    }, TIMEOUT_MS);
  }

  await application.proceed(await trilog("cluster", "replicas", "3"));
  await application.stop();
  const { finished, failures } = application;
  assertEquals(failures, []);
  const { completed, dead } = await client.queue("orders", { steps: true }).counts();
  assertEquals({ completed, dead }, { completed: finished, dead: 0 });
  const ledger = (await trilog("consume", "ledger")).split("\n");
  assertEquals(ledger.map(Number).sort((left, right) => left - right), [...Array(finished).keys()]);
  assert((await status()).partitions.every(({ voters }) => voters.length === 3));
  console.log(`${finished} orders, 0 failed, and each is in the ledger once`);
});
