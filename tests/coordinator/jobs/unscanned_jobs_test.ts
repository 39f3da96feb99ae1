/** These tests list and change jobs by a filter while their group has not scanned all of them. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/client/mod.ts";
import { QueueMessages } from "../../../lib/coordinator/jobs/service/queue_messages.ts";
import { RestWorld } from "../../gateways/http/rest_world.ts";
import { failure, scenario, smallScenario } from "./results/scenario.ts";

const SMALL_TABLE = { managers: 1, brokers: 1, limits: { tableSpans: 6 } };

/** Runs a test during which the coordinator's methods for reading partitions are replaced. */
async function withReads(replace, test) {
  const { read, offset } = QueueMessages.prototype;
  Object.assign(QueueMessages.prototype, replace({ read, offset }));
  try {
    await test();
  } finally {
    Object.assign(QueueMessages.prototype, { read, offset });
  }
}

/** Adds jobs one by one. Their priorities alternate, so that each needs a span. */
async function addSpans(queue, wait, keyOf) {
  for (let at = 0; at < 20; at += 1) {
    await queue.add(at, { key: keyOf(at), priority: at % 2 ? "high" : "normal" });
    await queue.counts();
  }
  await wait(3_000);
  assert((await queue.counts()).unscanned > 0);
}

Deno.test("lists and changes by filter wait for the scan of a long backlog", () =>
  smallScenario(async ({ client, wait, printed }) => {
    const slowly = ({ read }) => ({
      async read(...request) {
        await wait(500);
        const fetched = await read.apply(this, request);
        return { ...fetched, records: fetched.records.slice(0, 1_000) };
      },
    });
    const producer = client.producer();
    await client.createTopic("mail");
    await client.enqueue("mail", "first", { delayMs: 3_600_000 });
    await client.enqueue("mail", "second", { delayMs: 3_600_000 });
    const jobs = client.jobs("senders");
    await jobs.configure({ topics: ["mail"] });
    const addBacklog = async () => {
      await Promise.all(Array.from({ length: 13_000 }, () => producer.send("mail", { value: "" })));
      return await client.enqueue("mail", "last", { delayMs: 3_600_000 });
    };
    await withReads(slowly, async () => {
      const { next: after } = await jobs.list({ state: "delayed", limit: 1 });
      await addBacklog();
      assertEquals((await jobs.list({ state: "delayed", after })).jobs.length, 2);
      await addBacklog();
      assertEquals(await jobs.cancel({ state: "ready" }), 26_000);
    });
    const { ready, delayed, unscanned } = await jobs.counts();
    assertEquals([ready, delayed, unscanned, printed], [0, 4, 0, []]);
  }));

Deno.test("a cancellation by filter makes room in a full table, and reaches all jobs", () =>
  scenario(
    async ({ client, wait }) => {
      const queue = client.queue("mail");
      for (
        const [filter, freeId] of [[{ state: "ready" }], [{ state: "ready" }, true], [{ key: "a" }]]
      ) {
        await addSpans(queue, wait, () => "a");
        assertEquals(await queue.cancel(filter, { freeId }), 20);
      }
    },
    undefined,
    SMALL_TABLE,
  ));

Deno.test("a cancellation that cannot make room fails, and says what it has done", () =>
  scenario(
    async ({ world, client, wait }) => {
      const queue = client.queue("mail");
      await addSpans(queue, wait, (at) => at === 2 || at === 19 ? "a" : "b");
      const { message } = await failure(
        queue.cancel({ key: "a" }),
        "outcome_unknown",
        "the queue cannot",
      );
      assertStringIncludes(message, "At least 1 job had been cancelled");
      assertEquals(await queue.cancel({ state: "dead" }), 0);
      // Python repeats a request after status 503.
      const { http, code } = await new RestWorld(world.cluster).ask(
        "POST /groups/mail/jobs/cancel",
        { key: "a" },
      );
      assertEquals([http, code], [400, "outcome_unknown"]);
    },
    undefined,
    SMALL_TABLE,
  ));

Deno.test("a change fails at an unavailable partition, after all jobs that it can reach", () =>
  smallScenario(async ({ client, wait }) => {
    await client.createTopic("mail", { partitions: 2 });
    const producer = client.producer();
    const add = () =>
      Promise.all([0, 1].map((partition) => producer.send("mail", { value: "", partition })));
    const jobs = client.jobs("senders");
    await jobs.configure({ topics: ["mail"] });
    await add();
    await jobs.counts();
    const withoutFirst = (method) =>
      async function (...request) {
        const response = await method.apply(this, request);
        if (request[0].partition === 0) throw new TrilogError("unavailable", "Cannot read");
        return response;
      };
    const warnings: string[] = [];
    const list = (state) => jobs.list({ state, onWarning: (text) => warnings.push(text) });
    const replace = ({ read, offset }) => ({
      read: withoutFirst(read),
      offset: withoutFirst(offset),
    });
    await withReads(replace, async () => {
      // The read that was already waiting must end first.
      await wait(60_000);
      await add();
      assertEquals([(await list("dead")).jobs, warnings], [[], []]);
      assertEquals([(await list("ready")).jobs.length, warnings.length], [3, 1]);
      await failure(jobs.cancel({ state: "ready" }), "outcome_unknown", "At least 3 jobs had been");
    });
    assertEquals(await jobs.cancel({ state: "ready" }), 1);
  }));
