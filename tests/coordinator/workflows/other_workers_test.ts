/** Workers that ignore steps, or have no version, share a queue with the workers of a library. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { displayText } from "../../../lib/base/encoding/bytes.ts";
import { createCoordinatorTopicMethod } from "../../../lib/protocol/mod.ts";
import { smallScenario } from "../jobs/results/scenario.ts";
import { untilState } from "./observations.ts";
import { RawWorker, returning, WITHOUT_STEPS } from "./raw_worker.ts";

const BEGINNINGS = {
  "has stored a step": [0, { name: "charge" }],
  "has started a step": [1, { kind: "version" }],
  "has slept": [0, { kind: "sleep", name: "z", forMs: 100 }],
  "has restarted": [1, { kind: "restart", value: "2" }],
} as const;

for (const [beginning, [version, write]] of Object.entries(BEGINNINGS)) {
  Deno.test(`a worker without steps gets the jobs behind one that ${beginning}, but not that one`, () =>
    smallScenario(async ({ client }) => {
      const queue = client.queue("q", { partitions: 1 });
      await queue.add("begun");
      const library = new RawWorker(client, "q", { version });
      const begun = await library.take();
      await library.store(begun, write);
      await library.report(begun, { outcome: "release" });
      const fresh = await queue.add("fresh");
      const plain = new RawWorker(client, "q", WITHOUT_STEPS);
      const job = await plain.take();
      assertEquals(displayText(job.value), '"fresh"');
      await plain.report(job, returning("output"));
      assertEquals(await fresh.result(), "output");
      const { jobs, warning } = await plain.poll();
      assertEquals(jobs, []);
      assertStringIncludes(warning, "have begun their steps");
      // The worker without steps has asked first.
      const [{ jobs: none }, again] = await Promise.all([plain.poll(), library.take()]);
      assertEquals([none, again.offset], [[], begun.offset]);
    }));
}

Deno.test("a worker without steps runs a child that has a signal, and its parent gets the value", () =>
  smallScenario(async ({ client, wait }) => {
    const children = client.queue("q", { partitions: 1 });
    await children.counts();
    const parents = client.queue("parents");
    const worker = parents.process((job) => job.children("all", [children.child(1)]));
    const parent = await parents.add(1);
    await untilState(parent, "suspended");
    await wait(1_000);
    await children.job("q/0/0").signal("unused");
    const plain = new RawWorker(client, "q", WITHOUT_STEPS);
    await plain.report(await plain.take(), returning("output"));
    const [{ state, result }] = await parent.result();
    assertEquals([state, result], ["done", "output"]);
    await worker.stop();
  }));

Deno.test("only the failure of a worker that knows steps counts as an interruption", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("t");
    await client.jobs("g").configure({ topics: ["t"], steps: true });
    await client.enqueue("t", "job");
    const interruptions = [];
    for (const abilities of [WITHOUT_STEPS, {}, {}]) {
      const worker = new RawWorker(client, "g", { topics: ["t"], ...abilities });
      const job = await worker.take();
      interruptions.push(job.interruptedAfter);
      await worker.report(job, { outcome: "retry", delayMs: 0 });
    }
    assertEquals(interruptions, [null, null, 0]);
  }));

Deno.test("a worker without a version gets no job that a library has begun", () =>
  smallScenario(async ({ client }) => {
    const queue = client.queue("q");
    const worker = queue.process((job) => job.waitFor("go"));
    const job = await queue.add(1);
    await untilState(job, "suspended");
    await worker.stop();
    await job.signal("go");
    assertEquals(await new RawWorker(client, "q").take(), undefined);
    assert(await new RawWorker(client, "q", { version: 1 }).take());
  }));

Deno.test("a group that a worker without steps creates has none, whatever its name", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("q");
    await client.managers.request(createCoordinatorTopicMethod, { topics: ["q"] }, 10_000);
    await new RawWorker(client, "q", { ...WITHOUT_STEPS, fromEnd: true }).poll(1, 0);
    const [{ holdIds }] = await client.listTopics();
    assertEquals([(await client.jobs("q").describe()).settings.steps, holdIds], [false, undefined]);
  }));
