/** These tests compare what the dashboard's routes say and do with the state of a simulated cluster. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { Client } from "../../../lib/client/client.ts";
import { groupProgress, resetGroup } from "../../../lib/client/consumer/group_offsets.ts";
import { PermanentError } from "../../../lib/client/mod.ts";
import { WorkGroupCoordinator } from "../../../lib/coordinator/jobs/coordinator.ts";
import { countedPartsOf, tokenOf } from "../../../lib/gateways/http/routes/counted_jobs.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { SecuredCluster } from "../../protocol/access/secured_cluster.ts";
import { serversOptions } from "../../server/virtual_servers.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { apiOf } from "./dashboard.ts";

const QUIET = { onError() {}, stopOnSignal: false };

async function start(count = 1) {
  const cluster = await VirtualCluster.start(1, { ...serversOptions(count), brokers: count });
  return { cluster, client: cluster.program.client, api: apiOf(cluster) };
}

/** Makes one method fail in partition 1, for all clients. */
function failInPartition1(failing: { readonly name: string }): Disposable {
  const { partitionRequest } = Client.prototype;
  Client.prototype.partitionRequest = function (topic, partition, method, ...rest) {
    return partition === 1 && method.name === failing.name
      ? Promise.reject(new TrilogError("unavailable", "Cannot reach t/1: it has no leader"))
      : partitionRequest.call(this, topic, partition, method, ...rest);
  };
  return { [Symbol.dispose]: () => void (Client.prototype.partitionRequest = partitionRequest) };
}

Deno.test("a reset is audited as done only if it is done, and a failed one says what it has changed", async () => {
  const { cluster, client, api } = await start();
  await cluster.settle(cluster.createTopic("t", 2));
  for (let at = 0; at < 20; at += 1) {
    await cluster.settle(client.enqueue("t", "m", { key: `${at}` }));
  }
  await cluster.settle(resetGroup(client, "g", "t", { kind: "earliest" }));
  const describe = (group: string) =>
    cluster.settle(client.managers.request(protocol.describeGroupMethod, { group }, 5_000));
  const reset = async (group = "g") => {
    const audited = cluster.deployment.metadata!.audit.length;
    const fields = { operation: "reset_group", group, topic: "t", to: "latest" };
    const { message } = await api("POST /dashboard/operation", fields);
    await cluster.run(3_000);
    const outcomes = cluster.deployment.metadata!.audit.slice(audited).map((one) => one.outcome);
    const progress = await cluster.settle(groupProgress(client, await describe("g")));
    return { message, outcomes, moved: progress.map(({ committed }) => committed! > 0) };
  };
  {
    using _ = failInPartition1(protocol.claimMethod);
    const { outcomes, moved } = await reset();
    assertEquals([outcomes, moved], [["started", "unavailable"], [false, false]]);
  }
  {
    using _ = failInPartition1(protocol.commitMethod);
    const { message, outcomes, moved } = await reset();
    assertStringIncludes(message, "reset in at least 1 of 2 partitions");
    assertEquals([outcomes.includes("done"), moved], [false, [true, false]]);
  }
  const { outcomes, moved } = await reset();
  assertEquals([outcomes, moved], [["started", "done"], [true, true]]);
  assertEquals((await reset("typo")).outcomes, ["no_such_group"]);
  assertEquals(await describe("typo").catch(({ code }) => code), "no_such_group");
});

Deno.test("the history counts a server's leaders as the overview does", async () => {
  const { cluster, client, api } = await start(3);
  await cluster.settle(cluster.createTopic("t", 4));
  // The store's partitions belong to no topic of a user.
  await api("PUT /kv/key", { value: "v" });
  await cluster.run(70_000);
  const { brokers, managers, partitions } = await cluster.settle(
    client.managers.request(protocol.clusterStatusMethod, { consistency: "linearizable" }, 5_000),
  );
  assert(partitions.some(protocol.isStorePartition));
  const { servers } = (await api("GET /dashboard/history")).moments.findLast((one) => one.servers);
  assertEquals(brokers.map(({ id }) => servers[id][1]), brokers.map(({ led }) => led));
  assertEquals(
    managers.map(({ id }) => servers[id][3] ?? false),
    managers.map(({ role }) => role === "leader"),
  );
});

Deno.test("the headline names a queue only to a user who may open it", () =>
  SecuredCluster.run(async (cluster) => {
    const { client } = cluster.root;
    const queue = client.queue("payroll");
    const worker = queue.process(() => Promise.reject(new PermanentError("bad")), QUIET);
    await queue.add("ann");
    await sleep(client.clock, 5_000);
    for (
      const [grant, mayOpen] of [["inspect orders", false], ["inspect payroll", true]] as const
    ) {
      const user = await cluster.addUser(grant.replace(" ", "-"), grant);
      assertEquals((await user.http("GET /groups/payroll")).status === 200, mayOpen);
      // The snapshot comes first, and must not say that all is well before it knows the queues.
      let updates = 0;
      for await (const part of (await user.http("GET /dashboard/events")).parts!) {
        const { entries, set } = JSON.parse(/^data: (.*)$/m.exec(part)![1]);
        const { findings } = (entries ?? set).cluster ?? {};
        if (findings === undefined) continue;
        const isNamed = JSON.stringify(findings).includes("payroll");
        assertEquals([findings[0].level, isNamed], ["suspect", mayOpen]);
        if ((updates += 1) === 3) break;
      }
    }
    await worker.stop();
  }));

Deno.test("a singleton job that waits for its predecessor is never counted or listed as ready", async () => {
  const { cluster, client, api } = await start();
  const queue = client.queue("pages");
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const add = (id: string) => cluster.settle(queue.add(id, { id, singleton: "follow" }));
  const worker = queue.process(() => released, { ...QUIET, concurrency: 1 });
  await add("x");
  await cluster.run(2_000);
  // The worker has no free slot, so nothing postpones the follower.
  worker.stop().catch(() => {});
  const [follower, other] = [await add("x"), await add("y")];
  const { counts } = await api("GET /groups/pages");
  assertEquals([counts.ready, counts.delayed, counts.running], [1, 1, 1]);
  for (const [state, { address }] of [["ready", other], ["delayed", follower]] as const) {
    for (const route of ["/groups/pages/jobs?", "/jobs/search?group=pages&"]) {
      const { jobs } = await api(`GET ${route}state=${state}`);
      assertEquals(jobs.map((job) => [job.address, job.state]), [[address, state]]);
    }
    assertEquals((await api("POST /groups/pages/jobs/cancel", { state })).count, 1);
  }
  release();
});

Deno.test("a bulk action changes only the jobs that were counted", async () => {
  const { cluster, client, api } = await start();
  const queue = client.queue("mail");
  const countOf = (state: string) => api(`GET /dashboard/count?group=mail&state=${state}`);
  const change = async (verb: string, state: string, { counted }: { counted: string }) =>
    (await api(`POST /groups/mail/jobs/${verb}`, { state, counted })).count;
  const add = (id: string, delayMs = 0) => cluster.settle(queue.add(id, { id, delayMs }));
  await add("soon", 5_000);
  for (let at = 0; at < 20; at += 1) await add(`first-${at}`);
  const ready = await countOf("ready");
  await add("new");
  await cluster.run(6_000);
  assertEquals([ready.count, await change("cancel", "ready", ready)], [20, 20]);

  const worker = queue.process(() => Promise.reject(new PermanentError("bad")), QUIET);
  await cluster.run(2_000);
  const dead = await countOf("dead");
  // One job dies again, and another one for the first time.
  await api("POST /groups/mail/jobs/retry", { id: "new" });
  await add("late");
  await cluster.run(2_000);
  await cluster.settle(worker.stop());
  assertEquals([dead.count, await change("retry", "dead", dead)], [2, 1]);
  assertEquals((await api("GET /groups/mail")).counts.dead, 2);
  const invalid = await api("POST /groups/mail/jobs/cancel", { state: "dead", counted: "all" });
  assertEquals(invalid.code, "invalid_argument");
});

Deno.test("the count of ready jobs covers a backlog that the queue has not read", async () => {
  const { cluster, client, api } = await start();
  await cluster.settle(cluster.createTopic("t", 2));
  const add = async (count: number) => {
    const messages = Array(count).fill({ text: "" });
    assertEquals((await api("POST /topics/t/messages", { messages })).message, undefined);
  };
  await cluster.settle(client.jobs("g").configure({ topics: ["t"] }));
  for (const _ of [1, 2, 3, 4]) await add(25);
  await api("GET /groups/g/jobs");
  // A backlog that is too long to be read at once would make the test slow.
  const { catchUp } = WorkGroupCoordinator.prototype;
  WorkGroupCoordinator.prototype.catchUp = () => Promise.resolve(false);
  for (const _ of [1, 2, 3, 4]) await add(50);
  const { count, counted } = await api("GET /dashboard/count?group=g&state=ready")
    .finally(() => WorkGroupCoordinator.prototype.catchUp = catchUp);
  assertStringIncludes(counted, `${Number.MAX_SAFE_INTEGER}`, "the test needs unscanned jobs");
  await add(7);
  const cancelled = await api("POST /groups/g/jobs/cancel", { state: "ready", counted });
  const { ready, unscanned } = await cluster.settle(client.jobs("g").counts());
  assertEquals([count, cancelled.count, ready + unscanned], [300, 300, 7]);
});

Deno.test("the token of very many scattered jobs is short, and excludes later ones", () => {
  const job = (from: number, stamp: number) => (
    { sharePartition: 3, from, to: from + 1, state: "dead", stamp } as const
  );
  const token = tokenOf(Array.from({ length: 50_000 }, (_, at) => job(2 * at, 100 + at)));
  assert(token.length < 100);
  const jobs = [job(2, 101), job(3, 60_000), job(100_000, 101)];
  assertEquals(jobs.flatMap(countedPartsOf(token)), [jobs[0]]);
});
