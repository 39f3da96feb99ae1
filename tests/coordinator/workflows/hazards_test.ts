/** These tests check jobs with steps on full disks, with changing topics, and with failing workers. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  callCoordinatorOf,
  coordinatorPartitionOf,
} from "../../../lib/client/connection/coordinators.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { JobSteps } from "../../../lib/client/workflows/job_steps.ts";
import { alterTopicMethod, deliverNoticesMethod } from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { failure, scenario } from "../jobs/results/scenario.ts";
import { checked, messagesIn, untilState } from "./observations.ts";
import { switchStepsOff } from "./earlier_release.ts";

const QUIET = { onError() {} };
const DAY_MS = 86_400_000;
const UNVERSIONED = { version: 0, restarts: 0, needsVersion: false, openWaits: [] };

for (const stored of ["steps", "results"]) {
  Deno.test(`large ${stored} wait for space on a full disk, while other jobs still finish`, async () => {
    const options = { managers: 1, brokers: 1, segmentBytes: 256 * 1024, retentionEveryMs: 500 };
    const cluster = await VirtualCluster.start(1, options);
    const { program: { client }, deployment: { brokers: [{ disk }] } } = cluster;
    await cluster.settle(client.createTopic("ballast"));
    for (let at = 0; at < 24; at += 1) {
      await cluster.settle(client.enqueue("ballast", new Uint8Array(128 * 1024)));
    }
    const neighbour = Array.from({ length: 100 }, (_, at) => `plain${at}`)
      .find((name) => coordinatorPartitionOf(name) === coordinatorPartitionOf("large"));
    const [large, plain] = [client.queue("large", { steps: true }), client.queue(neighbour)];
    const inputs = Array.from({ length: 60 }, (_, data) => ({ data }));
    for (const queue of [large, plain]) await cluster.settle(queue.addMany(inputs));
    await cluster.run(1_000);
    disk.fill(0);
    let runs = 0;
    const run = () => `${runs += 1}`.padEnd(60_000);
    large.process(async (job) => {
      // The result of a job without steps would be omitted instead.
      if (stored === "results") return await job.step("small", () => 1).then(run);
      await job.step("large", run);
      await job.sleep("keep", 1_000);
    }, { concurrency: 60 });
    await cluster.run(3_000);
    plain.process(() => {});
    await cluster.run(3_000);
    const countsOf = (queue) => cluster.settle(queue.counts());
    assertEquals((await countsOf(plain)).completed, 60);
    assert((await countsOf(large)).running > 0);
    disk.setCapacity(null);
    await cluster.run(15_000);
    assertEquals([(await countsOf(large)).completed, runs], [60, 60]);
  });
}

Deno.test("a job cannot send a message that its topic would discard", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const worker = queue.process((job) => job.send(job.data[0], "value", job.data[1]), QUIET);
    const send = async (topic, options = {}) => (await queue.add([topic, options])).result();
    await client.createTopic("brief", { retentionMs: DAY_MS });
    await send("brief", { delayMs: DAY_MS / 2 });
    await failure(send("brief", { delayMs: 2 * DAY_MS }), "job_failed", "may be deleted before");
    await client.createTopic("table", { compact: true });
    await failure(send("table"), "job_failed", "a message has no key");
    await send("table", { key: "k" });
    await wait(500);
    assertEquals(await messagesIn(client, "table"), ["value"]);
    await worker.stop();
  }));

Deno.test("messages without keys use all partitions of each topic", () =>
  scenario(async ({ client, wait }) => {
    const topics = ["left", "right"];
    for (const topic of topics) await client.createTopic(topic, { partitions: 2 });
    const queue = client.queue("q", { steps: true });
    const worker = queue.process((job) => topics.forEach((topic) => job.send(topic, 1)));
    for (const data of [1, 2]) await (await queue.add(data)).result().then(() => wait(500));
    for (const topic of topics) {
      const ends = await Promise.all([0, 1].map((at) => client.offset(topic, at, "latest")));
      assertEquals(ends, [1, 1]);
    }
    await worker.stop();
  }));

Deno.test("a late cancellation for a deleted topic does not affect the jobs of its successor", () =>
  scenario(async ({ client, coordinatorOf, wait }) => {
    const [parents, parts] = ["parents", "parts"].map((name) =>
      client.queue(name, { steps: true })
    );
    await parts.configure({ steps: true });
    const parent = { group: "parents", topic: "parents", partition: 0, offset: 9 };
    const notices = [0, 1].map((offset) => ({
      kind: "cancel",
      link: { parent, token: "old", index: offset },
      child: { group: "parts", topic: "parts", partition: 0, offset },
      ending: null,
    }));
    const { client: server } = coordinatorOf("parts").broker.coordinators.options;
    await callCoordinatorOf(server, "parts", deliverNoticesMethod, { notices }, 5_000);
    const workers = [
      parents.process(async (job) => (await job.children("all", [parts.child(0)]))[0].state),
      parts.process(() => wait(100)),
    ];
    assertEquals(await (await parents.add(1)).result({ timeoutMs: 5_000 }), "done");
    // That is refused while the group has any record.
    await switchStepsOff(client, "parts");
    await Promise.all(workers.map((worker) => worker.stop()));
  }));

Deno.test("a cancellation reaches a child in a partition that its group does not know yet", () =>
  scenario(async ({ world, client, wait }) => {
    const [parents, parts] = ["parents", "parts"].map((name) =>
      client.queue(name, { steps: true })
    );
    await parts.configure({ steps: true });
    const children = [..."abcdefgh"].map((key) => parts.child(0, { key }));
    const worker = parents.process((job) => job.children("all", children));
    await worker.ready;
    await client.alterTopic("parts", { holdIds: false });
    const unchanged = { requestId: "grow", retentionBytes: null, retentionMs: null };
    const request = { ...unchanged, name: "parts", partitions: 4 };
    await client.managers.request(alterTopicMethod, request, 5_000);
    const coordinators = world.cluster.deployment.brokers.map(({ broker }) => broker.coordinators);
    for (const service of coordinators) service.nextTopicCheckMs = Infinity;
    await wait(6_000);
    const parent = await parents.add(0);
    await wait(1_000);
    await parents.cancel(parent.address);
    await wait(1_000);
    for (const service of coordinators) service.nextTopicCheckMs = 0;
    await wait(5_000);
    assertEquals((await parts.counts()).cancelled, children.length);
    await worker.stop();
  }));

Deno.test("the last of several saves of a cursor wins, even if an earlier one is slow", async () => {
  const stored = [];
  const store = async ({ value }) => {
    for (let turn = 0; value === "1" && turn < 50; turn += 1) await null;
    stored.push(value);
    return { status: "stored", value };
  };
  const job = {
    endReason: null,
    ownLog: { beginReplay() {}, endReplay() {}, recordStoredCursor() {} },
  };
  const steps = new JobSteps({ store, clock: systemClock, job, versioned: UNVERSIONED }, "[]");
  await Promise.all([steps.save("at", 1), steps.save("at", 2)]);
  assertEquals([stored, steps.saved("at")], [["1", "2"], 2]);
});

Deno.test("a loop that catches the errors of an ended attempt does not block the event loop", async () => {
  const job = { endReason: new Error("cancelled"), ownLog: { beginReplay() {}, endReplay() {} } };
  const steps = new JobSteps({ clock: systemClock, job, versioned: UNVERSIONED }, "[]");
  let hasTurned = false;
  systemClock.nextTurn(() => hasTurned = true);
  const error = await steps.save("at", 1).catch((error) => error);
  assertEquals([error, hasTurned], [job.endReason, true]);
});

Deno.test("a job whose worker crashed has an outcome, reaches its parent and has a dead letter", () =>
  scenario(async ({ world, client, wait }) => {
    const limits = { retries: 0, leaseMs: 1_000, outcomes: "ended", deadLetters: "dead" };
    const settings = { steps: true, ...limits };
    const parents = client.queue("parents", { steps: true });
    const worker = parents.process((job) =>
      job.children("all", [client.queue("parts", settings).child(0)], { repairable: false }).then(
        checked,
      )
    );
    const program = world.newProgram();
    program.client.queue("parts", settings).process(() => {
      program.process.kill();
      return new Promise(() => {});
    });
    const [{ state, error }] = await (await parents.add(0)).result();
    await wait(2_000);
    const outcomes = (await messagesIn(client, "ended")).map((text) => JSON.parse(text));
    assertEquals(outcomes.map((one) => [one.state, one.error]), [[state, error]]);
    assertMatch(`${state}: ${error}`, /^dead: The lease expired/);
    const { records: [{ headers }] } = await client.reader("dead", 0, { from: 0 }).next();
    assert(headers.every(({ key }) => key !== "trilog-parent"));
    await worker.stop();
  }));

Deno.test("a suspended job keeps its key across a failover", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    const queue = client.queue("q", { steps: true, ordered: true });
    const ended = [];
    const worker = queue.process(async (job) => {
      if (job.data === "first") await job.waitFor("go");
      ended.push(job.data);
    }, { concurrency: 2 });
    const first = await queue.add("first", { key: "k" });
    await untilState(first, "suspended");
    world.cluster.deployment.crash(coordinatorOf("q"), "kill", 60_000);
    const second = await queue.add("second", { key: "k" });
    await wait(5_000);
    await first.signal("go");
    await second.result();
    assertEquals(ended, ["first", "second"]);
    await worker.stop();
  }));
