/** These tests check that several jobs with ids are appended together, on a virtual cluster. */

import { assertEquals } from "@std/assert";
import { type EncodedJob, encodeJob } from "../../../lib/client/jobs/enqueue.ts";
import { enqueueBatch } from "../../../lib/client/jobs/enqueue_batch.ts";
import { identityOf } from "../../../lib/client/jobs/job_ids.ts";
import { World } from "../../support/backup_world.ts";
import { jobsIn } from "./job_world.ts";

/** A name in capitals stands for a job without an id. */
function jobsOf(...names: string[]): EncodedJob[] {
  return names.map((name) => encodeJob(name, /^[A-Z]/.test(name) ? {} : { id: name }, 0));
}

/** Returns each job's offset, followed by `!` for a duplicate, or the code of its error. */
async function send(
  { client }: World,
  jobs: readonly EncodedJob[],
  requestId = client.newRequestId(),
): Promise<string> {
  const results = await enqueueBatch(client, "mail", jobs, {
    identityOf: (index) => identityOf(`${requestId} ${index}`),
    deadlineMs: 30_000,
  });
  return results.map((result) =>
    result instanceof Error ? result.code : `${result.offset}${result.duplicate ? "!" : ""}`
  ).join(" ");
}

async function start(): Promise<World> {
  const world = await World.start(2);
  await world.createTopic("mail");
  assertEquals(await world.settle(send(world, jobsOf("a"))), "0");
  return world;
}

Deno.test("enqueueBatch: jobs with ids share one write, and keep their order in a failover", async () => {
  const world = await start();
  for (let round = 0; round < 6; round += 1) {
    await world.cluster.until("a leader", () => world.leaderOf("mail") !== null);
    const { machine, served: { replica: { store } } } = world.leaderOf("mail")!;
    const lastIndex = store.lastIndex();
    const sent = send(world, jobsOf(`b${round}`, "a", `c${round}`, `b${round}`, `d${round}`));
    await world.cluster.until("a proposal", () => store.lastIndex() > lastIndex);
    assertEquals(store.lastIndex(), lastIndex + 5);
    await world.cluster.run(round * 0.5);
    machine.stop("kill");
    const next = 3 * round + 1;
    assertEquals(await world.settle(sent), `${next} 0! ${next + 1} ${next}! ${next + 2}`);
    machine.start();
    // The leadership must settle, because a new leader appends an entry of its own.
    await world.cluster.until("its return", () => world.leaderOf("mail")?.machine === machine);
    await world.cluster.run(100);
  }
});

Deno.test("enqueueBatch: the jobs before a refused one are stored, and none after it", async () => {
  const world = await start();
  const [b, c, d, e] = jobsOf("b", "c", "d", "e");
  assertEquals(
    await world.settle(send(world, [b, c, { ...d, uniqueForMs: 2 ** 52 }, e])),
    "1 2 invalid_argument invalid_argument",
  );
  assertEquals(await world.settle(send(world, [d, e, b])), "3 4 1!");
});

/** Counts the requests of the world's client, after `change` has seen them. */
function watchRequests({ client }: World, change = (request) => request) {
  const counter = { requests: 0 };
  const original = client.partitionRequest.bind(client);
  client.partitionRequest = (topic, partition, method, request, options) => {
    counter.requests += 1;
    return original(topic, partition, method, change(request), options);
  };
  return counter;
}

Deno.test("enqueueBatch: jobs with and without ids share requests, and keep their order", async () => {
  const world = await start();
  const counter = watchRequests(world);
  const names = Array.from({ length: 300 }, (_, at) => `${at % 3 === 0 ? "b" : "B"}${at}`);
  const offsets = names.map((_, at) => at + 1).join(" ");
  const { metrics } = world.leaderOf("mail")!.machine.broker;
  const before = metrics.produced.messages;
  assertEquals(await world.settle(send(world, jobsOf(...names), "first")), offsets);
  assertEquals([counter.requests, metrics.produced.messages - before], [2, 300]);
  assertEquals(await world.settle(send(world, jobsOf(...names), "first")), offsets);
  assertEquals(await world.settle(send(world, jobsOf("C", "a", "D", "c"))), "301 0! 302 303");
});

Deno.test("enqueueBatch: a leader that refuses mixed jobs gets them separately, and only once", async () => {
  const world = await start();
  const jobs = jobsOf("b", "B", "C", "c", "D", "d", "e");
  assertEquals(await world.settle(send(world, jobs.slice(0, 4), "first")), "1 2 3 4");
  // To an earlier release, an empty hash is as invalid as this one.
  const counter = watchRequests(world, (request) => ({
    ...request,
    following: request.following?.map((one) =>
      one.idHash.length === 0 ? { ...one, idHash: new Uint8Array(1) } : one
    ),
  }));
  assertEquals(await world.settle(send(world, jobs, "first")), "1 2 3 4 5 6 7");
  assertEquals(counter.requests, 5);
});

Deno.test("enqueueBatch: no job without an id overtakes one that a full table of ids refuses", async () => {
  const world = await start();
  const { machine } = world.leaderOf("mail")!.served;
  for (const { broker } of world.cluster.deployment.brokers) {
    broker.servedReplica("mail", 0).machine.ids.limits = { jobIds: 2, tickHistories: 1 };
  }
  assertEquals(
    await world.settle(send(world, jobsOf("b", "B", "c", "C"))),
    "1 2 storage_full storage_full",
  );
  assertEquals(machine.endOffset, 3);
});

Deno.test("enqueueBatch: new ids share one entry, and are stored once despite a failover", async () => {
  const world = await start();
  const stored = ["a"];
  for (let round = 0; round < 6; round += 1) {
    await world.cluster.until("a leader", () => world.leaderOf("mail") !== null);
    const { machine, served: { replica: { store } } } = world.leaderOf("mail")!;
    const lastIndex = store.lastIndex();
    const names = [`b${round}`, `c${round}`, `d${round}`];
    const sent = send(world, jobsOf(...names));
    await world.cluster.until("a proposal", () => store.lastIndex() > lastIndex);
    assertEquals(store.lastIndex(), lastIndex + 1);
    await world.cluster.run(round * 0.5);
    machine.stop("kill");
    assertEquals(await world.settle(sent), names.map((name) => stored.push(name) - 1).join(" "));
    machine.start();
    await world.cluster.until("its return", () => world.leaderOf("mail")?.machine === machine);
    await world.cluster.run(100);
  }
  const expected = stored.map((value) => ({ value, headers: { "trilog-id": value } }));
  assertEquals(await jobsIn(world, "mail"), expected);
});

Deno.test("enqueueBatch: concurrent requests keep their order if they have an id in common", async () => {
  const world = await start();
  const sent = ["bc", "dc", "ef"].map((names) => send(world, jobsOf(...names)));
  assertEquals(await world.settle(Promise.all(sent)), ["1 2", "3 2!", "4 5"]);
});
