/** These tests search for jobs through the library, in a cluster on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import {
  callCoordinatorOf,
  coordinatorPartitionOf,
} from "../../../../lib/client/connection/coordinators.ts";
import { PermanentError } from "../../../../lib/client/mod.ts";
import { QueueMessages } from "../../../../lib/coordinator/jobs/service/queue_messages.ts";
import { encodeGap } from "../../../../lib/protocol/jobs/job_history.ts";
import {
  alterTopicMethod,
  COORDINATOR_TOPIC,
  listJobsMethod,
} from "../../../../lib/protocol/mod.ts";
import { beginSearchMethod, searchMethod } from "../../../../lib/protocol/topics/search.ts";
import { awaitHistory, text } from "../history/stored_history.ts";
import { failure, scenario, smallScenario } from "../results/scenario.ts";
import { allPages, idsUpTo, runAll, searchOf } from "./pages.ts";

const hasEntries = (count: number) => ({ entries }) => entries.length >= count;
const kindsOf = ({ omissions }) => omissions.map(({ queue, kind }) => `${queue} ${kind}`);

Deno.test("each filter finds jobs in every state, with and without a history", () =>
  scenario(async ({ client, wait }) => {
    for (const history of [true, false]) {
      const queue = client.queue(history ? "kept" : "plain", { history, backoffMs: 10 });
      const search = searchOf(queue);
      const { promise: released, resolve: release } = Promise.withResolvers<void>();
      const add = (id: string, options = {}) => queue.add({ to: `${id}@Shop` }, { id, ...options });
      const worker = queue.process(async (job) => {
        if (job.id === "order-dead") throw new PermanentError("card Declined");
        if (job.id === "order-running") await released;
        if (job.attempt === 1) throw new Error("first Timeout");
        return { receipt: "R-7" };
      }, { concurrency: 5 });
      const done = await add("order-done", { key: "tenant" });
      await done.result();
      await wait(1_000);
      const betweenMs = client.clock.wallMs();
      for (const id of ["order-dead", "order-running"]) await add(id);
      await add("later", { delayMs: 3_600_000, key: "tenant" });
      await wait(1_000);
      await queue.pause();
      await add("order-ready");
      const all = await search({ limit: 2 });
      assertEquals(all.jobs.map(({ id, state }) => `${id} ${state}`), [
        "order-ready ready",
        "later delayed",
        "order-running running",
        "order-dead dead",
        "order-done done",
      ]);
      assertEquals(kindsOf(all), []);
      assert(all.pages[0].searchedBackToMs <= all.jobs[1].timeMs);
      const { data, key, result, attempts, errors, input } = all.jobs[4];
      assertEquals([data, text(key), result], [{ to: "order-done@Shop" }, "tenant", {
        receipt: "R-7",
      }]);
      assertEquals([attempts, errors.length, input], [2, history ? 1 : 0, "kept"]);
      const expected = [
        [{ address: done.address }, ["order-done"]],
        [{ address: all.jobs[1].address }, ["later"]],
        [{ idPrefix: "order-d" }, ["order-dead", "order-done"]],
        [{ idPrefix: "rder" }, []],
        [{ key: "tenant" }, ["later", "order-done"]],
        [{ key: "tenant", state: "done" }, ["order-done"]],
        [{ state: "dead" }, ["order-dead"]],
        [{ state: "running" }, ["order-running"]],
        [{ text: "READY@shop" }, ["order-ready"]],
        [{ text: "declined" }, ["order-dead"]],
        [{ text: "declined", key: "tenant" }, []],
        [{ text: "r-7" }, ["order-done"]],
        [{ text: "first timeout" }, history ? ["order-done"] : []],
        [{ until: new Date(betweenMs - 500) }, ["order-done"]],
        [{ since: betweenMs - 500, idPrefix: "order-d" }, ["order-dead"]],
      ];
      for (const [filter, ids] of expected) {
        assertEquals((await search(filter)).ids, ids, JSON.stringify(filter));
      }
      release();
      await worker.stop();
    }
    const everywhere = await allPages((page) => client.searchJobs(page), {
      idPrefix: "order-d",
      limit: 1,
    });
    const times = everywhere.jobs.map(({ timeMs }) => timeMs);
    assertEquals(times, times.toSorted((left, right) => right - left));
    assertEquals(everywhere.jobs.map(({ queue }) => queue).sort(), [
      "kept",
      "kept",
      "plain",
      "plain",
    ]);
  }));

Deno.test("text is found in any case, escaped or not, and in every kind of batch", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { history: true });
    await queue.counts();
    const value = String
      .raw`{"name": "M\u00fcller \ud83d\ude00", "path": "a\/b", "say": "\"ΟΔΟΣ\"", "c": "Cafe` +
      '\u0301"}';
    const codecs = ["none", "gzip", "snappy", "lz4", "zstd"];
    for (const compression of codecs) {
      const producer = client.producer({ compression });
      await Promise.all(
        [value, `"${"other ".repeat(200)}"`].map((one) => producer.send("q", { value: one })),
      );
      await producer.stop();
    }
    const check = async () => {
      for (const text of ["MÜLLER", "müller 😀", "a/b", '"οδος"', "οδοσ", "café", "m\\u00fc"]) {
        assertEquals((await searchOf(queue)({ text })).jobs.length, codecs.length, text);
      }
      assertEquals((await searchOf(queue)({ text: "muller" })).jobs, []);
    };
    await check();
    const worker = queue.process(() => {});
    await awaitHistory(client, hasEntries(2 * codecs.length));
    await worker.stop();
    await check();
  }));

Deno.test("a first ending that is being committed when a search begins is listed once", () =>
  smallScenario(async ({ client, coordinatorOf, wait }) => {
    const queue = client.queue("q", { history: true });
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    const worker = queue.process(() => released);
    await queue.add(1, { id: "first" });
    await wait(1_000);
    const { broker, disk } = coordinatorOf("q");
    const { replica } = broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("q"));
    const { readBarrier } = replica;
    // The job ends while the coordinator confirms its leadership for the search.
    replica.readBarrier = async () => {
      replica.readBarrier = readBarrier;
      await replica.readBarrier();
      disk.setSlow(200);
      release();
      await wait(100);
    };
    let earlierEndings = null;
    // The search reads the history only after the ending has been copied to it.
    const request = client.partitionRequest.bind(client);
    client.partitionRequest = async (topic, partition, method, ...rest) => {
      if (method === searchMethod) await awaitHistory(client, hasEntries(1));
      const response = await request(topic, partition, method, ...rest);
      if (method === beginSearchMethod) earlierEndings = response.groups[0].nextSequence - 1;
      return response;
    };
    assertEquals([(await searchOf(queue)()).ids, earlierEndings], [["first"], 0]);
    await worker.stop();
  }));

Deno.test("a job is found with its errors as soon as it has finished", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { history: true, backoffMs: 1 });
    const worker = queue.process(({ id, attempt }) => assert(attempt > 1, `error of ${id}`));
    for (const id of idsUpTo(3)) {
      await (await queue.add(1, { id })).result();
      assertEquals((await searchOf(queue)({ text: `error of ${id}` })).ids, [id]);
    }
    await worker.stop();
  }));

Deno.test("a job is found in a topic that has been deleted and created again", () =>
  scenario(async ({ client }) => {
    await client.createTopic("q", { partitions: 1 });
    await client.jobs("q").configure({ topics: ["q"] });
    await client.deleteTopic("q", { acceptLoss: true });
    await client.createTopic("q", { partitions: 1 });
    const producer = client.producer();
    await producer.send("q", { value: "1" });
    await producer.stop();
    assertEquals((await client.jobs("q").search({})).jobs.length, 1);
  }));

Deno.test("a job is found in a partition that has just been added", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q");
    await queue.counts();
    await client.alterTopic("q", { holdIds: false });
    const request = {
      requestId: "grow",
      name: "q",
      partitions: 2,
      retentionBytes: null,
      retentionMs: null,
    };
    await client.managers.request(alterTopicMethod, request, 10_000);
    await client.latestMetadata();
    const producer = client.producer();
    await producer.send("q", { partition: 1, value: "1" });
    await producer.stop();
    assertEquals((await searchOf(queue)()).jobs.map(({ address }) => address), ["q/1/0"]);
  }));

Deno.test("jobs that finish between two pages are listed once", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, partitions: 2 });
    await runAll(queue, idsUpTo(30, "old"));
    await queue.addMany(idsUpTo(30, "new").map((id) => ({ data: id, id })));
    let worker;
    const { ids, omissions } = await searchOf(queue)({ limit: 7 }, async () => {
      worker ??= queue.process(() => wait(100));
      await wait(700);
    });
    await worker.stop();
    assertEquals(ids.toSorted(), [...idsUpTo(30, "old"), ...idsUpTo(30, "new")].sort());
    assertEquals(omissions, []);
  }));

Deno.test("copies of entries are listed once, gaps are reported, and other messages are ignored", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true });
    await runAll(queue, idsUpTo(20));
    await awaitHistory(client, hasEntries(20));
    await wait(1_000);
    const reader = client.reader("q.history", 0, { from: 0 });
    const stored = [];
    for await (const message of reader) if (stored.push(message) === 20) break;
    const gap = encodeGap({ group: "q", fromMs: 1_000, toMs: 2_000, reason: "disk_full" });
    const forged = { value: utf8("job-1"), headers: [{ key: "trilog-history", value: utf8("x") }] };
    const producer = client.producer();
    // A new leader repeats the last entries, and the request of an old one arrives late.
    for (
      const { key, value, headers, timestampMs } of [
        ...stored.slice(12),
        ...stored.slice(5, 15),
        gap,
        forged,
      ]
    ) {
      await producer.send("q.history", { key, value, headers, timestampMs });
    }
    await producer.stop();
    for (const limit of [1, 3, 100]) {
      const all = await searchOf(queue)({ limit });
      assertEquals([all.ids.toSorted(), kindsOf(all)], [idsUpTo(20).sort(), ["q gap"]]);
      const some = await searchOf(queue)({ limit, idPrefix: "job-1" });
      assertEquals([some.ids.length, new Set(some.ids).size], [11, 11]);
    }
    assertEquals(kindsOf(await searchOf(queue)({ idPrefix: "none" })), ["q gap"]);
    assertEquals(kindsOf(await searchOf(queue)({ since: 3_000 })), []);
  }));

Deno.test("a search says what retention has removed", () =>
  scenario(async ({ client, wait }) => {
    const jobs = idsUpTo(60).map((id) => ({ id, data: id.padEnd(20_000, " ") }));
    const kept = client.queue("kept", { history: true });
    await kept.counts();
    await client.alterTopic("kept.history", { retentionBytes: 300_000 });
    const plain = client.queue("plain", { history: false });
    for (const job of jobs) await runAll(kept, [job]);
    await runAll(plain, jobs);
    await runAll(plain, ["last"]);
    // A read appends any entries that were deferred, so that retention finds them all.
    await searchOf(kept)();
    await wait(3_000);
    const all = await searchOf(kept)();
    assert(all.ids.length < 60);
    assertEquals([all.ids, kindsOf(all)], [idsUpTo(60).reverse().slice(0, all.ids.length), [
      "kept removed",
    ]]);
    assertEquals(all.omissions[0].toMs, all.jobs.at(-1).timeMs);
    assertEquals(kindsOf(await searchOf(kept)({ since: all.jobs[1].timeMs })), []);
    const [first] = (await searchOf(plain)({ idPrefix: "job-0" })).jobs;
    assertEquals([first.state, first.input, first.result], ["done", "missing", "ok"]);
    assertEquals(kindsOf(await searchOf(plain)({ text: "  " })), ["plain removed"]);
  }));

Deno.test("a queue without a history reports only a period in which it has had jobs", () =>
  smallScenario(async ({ client, wait }) => {
    const kindsIn = async (name: string) => kindsOf(await searchOf(client.jobs(name))());
    await runAll(client.queue("young", { keepResultsMs: 5_000, history: false }), ["a"]);
    assertEquals(await kindsIn("young"), []);
    // Only a group without steps keeps no outcomes at all.
    await client.createTopic("t");
    await client.jobs("late").configure({ topics: ["t"] });
    await client.jobs("late").cancel((await client.enqueue("t", "a")).address);
    const finishedMs = client.clock.wallMs();
    await wait(6_000);
    assertEquals(await kindsIn("young"), ["young no_history"]);
    await client.jobs("late").configure({ keepResultsMs: 3_600_000 });
    const { omissions: [{ kind, toMs }] } = await searchOf(client.jobs("late"))();
    assertEquals([kind, toMs >= finishedMs], ["no_history", true]);
  }));

Deno.test("jobs from before a history are found once while their results last, and then reported", () =>
  smallScenario(async ({ client, wait }) => {
    await client.queue("q", { history: false }).counts();
    const queue = client.queue("q");
    const outline = async (filter?) => {
      const found = await searchOf(queue)(filter);
      return [found.ids, kindsOf(found)];
    };
    const runWith = async (history, id: string) => {
      await client.jobs("q").configure({ history });
      await wait(1_000);
      await runAll(queue, [id]);
      await wait(1_000);
    };
    await runAll(queue, ["before"]);
    await runWith(true, "first");
    assertEquals(await outline({ limit: 1 }), [["first", "before"], ["q no_history"]]);
    const { jobs: [first], omissions: [{ toMs }] } = await searchOf(queue)();
    assert(toMs < first.timeMs);
    assertEquals(await outline({ since: toMs + 1 }), [["first"], []]);
    assertEquals(await outline({ state: "ready" }), [[], []]);
    await runWith(false, "between");
    await runWith(true, "second");
    assertEquals(await outline(), [["second", "between", "first"], ["q no_history"]]);
    await runWith({ topic: "other" }, "third");
    assertEquals(await outline(), [["third"], ["q no_history"]]);

    await client.queue("fresh", { history: false }).add(1);
    await client.jobs("fresh").configure({ history: true });
    assertEquals(kindsOf(await searchOf(client.jobs("fresh"))()), []);
  }));

Deno.test("a search says when entries lack the part that it asks for", () =>
  smallScenario(async ({ client, wait }) => {
    const data = "needle".padStart(300_000);
    const cases = {
      whole: [true, { data: "other" }, []],
      omitted: [{ inputs: false }, { data: "needle" }, ["text"]],
      shortened: [true, { data }, ["text"]],
      cancelled: [true, { data: "other", key: "other", delayMs: 1e9 }, []],
    };
    for (const [name, [history, job, undecided]] of Object.entries(cases)) {
      const queue = client.queue(name, { history });
      if (job.delayMs) await queue.cancel((await queue.addMany([{ ...job, id: "a" }]))[0].address);
      else await runAll(queue, [{ ...job, id: "a" }]);
      await wait(2_000);
      for (const condition of ["idPrefix", "key", "text"]) {
        const found = await searchOf(queue)({ [condition]: "needle" });
        const kinds = undecided.includes(condition) ? [`${name} removed`] : [];
        assertEquals([found.ids, kindsOf(found)], [[], kinds], `${name} ${condition}`);
      }
      for (const other of [{ state: "expired" }, { idPrefix: "b" }]) {
        assertEquals(kindsOf(await searchOf(queue)({ text: "needle", ...other })), []);
      }
    }
  }));

Deno.test("a search by key says that it cannot find superseded jobs", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true, debounce: { quietMs: 5_000 } });
    for (const id of ["old", "new"]) await queue.add(id, { id, key: "k" });
    await wait(2_000);
    assertEquals((await queue.counts()).delayed, 1);
    const found = await searchOf(queue)({ key: "k" });
    assertEquals([found.ids, kindsOf(found)], [["new"], ["q removed"]]);
    assert(found.omissions[0].message.includes("debouncing replaced"));
  }));

Deno.test("large inputs and scattered jobs fill several short pages", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q");
    await queue.addMany(
      idsUpTo(3_000).map((id, at) => ({ data: at, id, delayMs: at % 2 * 3_600_000 })),
    );
    for (const id of idsUpTo(5, "large")) await queue.add(`${"x".repeat(900_000)} needle`, { id });
    await queue.add(1, { id: "small" });
    const delayed = await searchOf(queue)({ state: "delayed", limit: 1_000 });
    assertEquals(delayed.ids, idsUpTo(3_000).filter((_, at) => at % 2).reverse());
    const large = await searchOf(queue)({ text: "needle" });
    assertEquals(large.ids, idsUpTo(5, "large").reverse());
    assertEquals([large.jobs[0].input, large.jobs[0].data], ["shortened", undefined]);
  }));

Deno.test("a period of a long history is found exactly, also by many searches at once", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: true });
    const worker = queue.process(() => wait(20));
    await queue.addMany(idsUpTo(20).map((id) => ({ id, data: "x".repeat(250_000) })));
    await awaitHistory(client, hasEntries(20));
    await worker.stop();
    await wait(1_000);
    const { jobs, ids } = await searchOf(queue)();
    assertEquals(ids, idsUpTo(20).reverse());
    for (const at of [0, 6, 11, 17]) {
      const period = { until: jobs[at].timeMs, since: jobs[at + 2].timeMs };
      assertEquals((await searchOf(queue)(period)).ids, ids.slice(at, at + 3));
    }
    const crowd = idsUpTo(150).map(() => searchOf(queue)({ since: jobs[0].timeMs, key: "none" }));
    assertEquals((await Promise.all(crowd)).flatMap(({ omissions }) => omissions), []);
  }));

Deno.test("a text is found behind more jobs than one request examines, and in a large batch", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q");
    await runAll(queue, ["failed"], () => {
      throw new PermanentError("needle");
    });
    await client.alterTopic("q", { maxMessageBytes: 4_000_000 });
    const producer = client.producer({ compression: "lz4" });
    await producer.send("q", { value: `${"x".repeat(3_000_000)} needle` });
    await Promise.all(idsUpTo(12_000).map((value) => producer.send("q", { value })));
    await producer.stop();
    const { jobs } = await searchOf(queue)({ text: "needle" });
    assertEquals(jobs.map(({ address, input }) => `${address} ${input}`), [
      "q/0/1 shortened",
      "q/0/0 kept",
    ]);
  }));

Deno.test("invalid searches and older clusters get clear refusals", async () => {
  await scenario(async ({ client }) => {
    assertEquals(await client.searchJobs(), {
      jobs: [],
      omissions: [],
      searchedBackToMs: null,
      next: null,
    });
    await failure(client.jobs("none").search(), "no_such_group");
    const queue = client.queue("q");
    await queue.addMany([{ data: 1 }, { data: 2 }]);
    const { next } = await queue.search({ limit: 1 });
    await failure(queue.search({ after: next, text: "1" }), "invalid_argument", "other conditions");
    await failure(queue.search({ after: "x" }), "invalid_argument", "not the value of next");
    const invalid = [{ id: "a" }, { state: "failed" }, { since: "today" }, { limit: 1_001 }];
    for (const options of [...invalid, { text: "x".repeat(1_025) }, { since: 2, until: 1 }]) {
      await failure(queue.search(options), "invalid_argument");
    }
  });
});

Deno.test("a list has the job that was just added, although its partition stalls for over a second", () =>
  smallScenario(async ({ client, wait }) => {
    const { read } = QueueMessages.prototype;
    QueueMessages.prototype.read = async function (...request) {
      const fetched = await read.apply(this, request);
      if (fetched.records.length > 0) await wait(1_300);
      return fetched;
    };
    try {
      await client.queue("q").add(1);
      // A client of 0.5.0 sends only this request.
      const query = { group: "q", state: null, topic: null, error: null, after: null, limit: 9 };
      const { jobs } = await callCoordinatorOf(client, "q", listJobsMethod, query, 5_000);
      assertEquals(jobs.length, 1);
    } finally {
      QueueMessages.prototype.read = read;
    }
  }));
