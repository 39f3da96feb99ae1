/** A value arrives unchanged or is refused, and so is an option that would have no effect. */

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { Client, StoreClient } from "../../lib/client/mod.ts";
import { conditionsOf } from "../../lib/client/store/kv_values.ts";
import { encodeJob } from "../../lib/client/jobs/enqueue.ts";
import { encodeMessage } from "../../lib/client/producer/outgoing.ts";
import { readJson, writeJson } from "../../lib/client/values/json_values.ts";
import { requireFinishedWork } from "../../lib/client/values/unfinished_work.ts";
import { Job } from "../../lib/client/workers/job.ts";
import { runJob } from "../../lib/client/testing/mod.ts";
import { comparable, generatedJson } from "../support/json_values.ts";

const ID = 1234567890123456789n;
/** It has no sockets, because every call here must end before a request. */
const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"], sockets: {} });

Deno.test("a generated text is read and written exactly", () => {
  const content = (text: string) => comparable(text, { keepsOrder: false, keepsFloats: false });
  for (let seed = 0; seed < 300; seed += 1) {
    const text = generatedJson(new Prng(seed));
    assertEquals(content(writeJson(readJson(text), "it")), content(text), text);
  }
});

Deno.test("a large number stays a number, and a large bigint stays a bigint", () => {
  // JavaScript prints the nearest number with the digits of the last id, which it does not equal.
  const values = [2 ** 53, 2 ** 60, 1e20, -1e300, ID, 10n ** 18n, 1234567890123456800n];
  for (const value of [values, ...values]) assertEquals(readJson(writeJson(value, "it")), value);
  assertThrows(() => writeJson(10n ** 400n, "it"), Error, "beyond 1.8e308");
  const rounding = { exactIntegers: false };
  assertThrows(() => writeJson(ID, "it", rounding), Error, "exactIntegers");
  assertEquals(readJson(`${ID}`, rounding), Number(ID));
});

Deno.test("a handler under test gets exact integers on every path", async () => {
  const queue = client.queue("ids", { retries: 0 });
  const { result, messages, progress } = await runJob(
    queue,
    async (job) => {
      if (job.parent) return job.data;
      const step = await job.step("step", () => job.data);
      await job.step("save", () => job.save("cursor", job.data));
      const { value } = await job.waitFor("go");
      const [child] = await job.children("children", [queue.child(job.data)]);
      job.progress(job.data);
      job.send("sent", job.data);
      return [step, await job.step("read", () => job.saved("cursor")), value, child.result];
    },
    ID,
    { signals: [{ name: "go", value: ID }] },
  );
  assertEquals([...result, messages[0].value, ...progress], new Array(6).fill(ID));
});

Deno.test("a part that JSON would lose is refused and named, unless strictValues is false", () => {
  const lost = [NaN, Infinity, new Map(), new Set(), new Date(NaN), new Uint8Array(1), Symbol()];
  const web = [new Response(), new FormData(), new File([], "a"), new DOMException("a")];
  const work = [Promise.resolve(), () => {}, [1].values(), [1].values().map(String)];
  for (const part of [...lost, ...web, ...work, /a/, new Error("a")]) {
    assertThrows(() => writeJson({ items: [1, part] }, "it"), Error, "value.items[1] is ");
    assertThrows(() => writeJson([{ part }], "it"), Error, "value[0].part is ");
    assertEquals(writeJson({ part }, "it", { strictValues: false }), JSON.stringify({ part }));
  }
  const order = new (class {
    id = 1;
    ship = () => {};
  })();
  const kept = { a: [null, undefined], b: order, c: undefined, d: new Date(0), e: -0, f: "\ud800" };
  assertEquals(writeJson(kept, "it"), JSON.stringify(kept));
});

const UNFINISHED = {
  "value[0] is a promise": () => [1].map(async () => {}),
  "value.rows[0].query is a promise": () => ({ rows: [{ query: { then() {} } }] }),
  "value[1] is a promise": () => new Map([[1, 1], [2, Promise.resolve()]]),
  "value.pending[0] is a promise": () =>
    new (class {
      pending = [Promise.resolve()];
    })(),
  "value is a generator": function* () {},
  "value.pages is a generator": () => ({ pages: (async function* () {})() }),
  "value is a generator or an iterator": () => [1].values().map(String),
  "value is a function": () => async () => {},
  "value.at.run is a function": () => ({ at: { time: new Date(), run() {} } }),
};

Deno.test("a handler or a step that returns unfinished work fails its job with any options", async () => {
  const output = { "~standard": { validate: (value) => ({ value }) } };
  for (const options of [{}, { strictValues: false }, { keepResultsMs: 0 }, { output }]) {
    const queue = client.queue("work", options);
    for (const [reason, run] of Object.entries(UNFINISHED)) {
      for (const handler of [run, (job) => job.step("work", run).then(() => {})]) {
        const { state, errors: [{ message }] } = await runJob(queue, handler, null);
        assertEquals(state, "dead");
        assert(message.includes(reason) && message.includes("Promise.all"), message);
        assertEquals(message.endsWith("function has already run"), handler !== run);
      }
    }
  }
});

Deno.test("the response of an SDK is no unfinished work, although it refers to callbacks", () => {
  const socket = new (class {
    closed = Promise.resolve();
  })();
  const request = new (class {
    socket = socket;
  })();
  const response = {
    config: { transforms: [String] },
    request,
    get body() {
      throw new Error("The body has been read");
    },
  };
  Object.assign(request, { response });
  requireFinishedWork(response, "complete the job");
});

Deno.test("a result that JSON would change fails only a child, and a step's value its job", async () => {
  const queue = client.queue("changed", { retries: 0 });
  const cycle = { self: {} };
  cycle.self = cycle;
  for (const value of [{ sent: new Set([1]) }, NaN, new Map(), cycle]) {
    const alone = await runJob(queue, () => value, null);
    assertEquals([alone.state, alone.result], ["done", undefined]);
    assertMatch(alone.errors[0].message, /the job is done, but its result was not stored\. Cannot/);
    const { children } = await runJob(
      queue,
      (job) => job.parent ? value : job.children("all", [queue.child(1)], { repairable: false }),
      null,
    );
    assertEquals(children[0].state, "dead");
    const inStep = await runJob(queue, (job) => job.step("send", () => value), null);
    assertEquals(inStep.state, "dead");
    assertMatch(inStep.errors[0].message, /The step's function has already run$/);
  }
  const fetched = () => Promise.all([new Response(), undefined]);
  const { result, errors } = await runJob(
    queue,
    (job) => job.step("all", fetched).then(fetched),
    1,
  );
  assertEquals([result, errors], [[{}, null], []]);
});

Deno.test("an unknown field of an option is refused", async () => {
  const job = () => new Job({ headers: [] }, {}, () => Promise.resolve(), () => {});
  const cases = {
    key: () => client.queue("a", { rate: { limit: 1, periodMs: 1, key: "tenant" } }),
    ttl: () => conditionsOf({ fence: { key: "a", token: 1, ttl: 1 } }),
    type: () => encodeJob("", { headers: [{ key: "a", value: "", type: 1 }] }, 0),
    linger: () => client.producer({ linger: 1 }),
    tlsCA: () => Client.unconnected({ bootstrap: ["127.0.0.1:1"], tlsCA: "" }),
    tls: () => StoreClient.unconnected({ nodes: ["127.0.0.1:1"], tls: true }),
    value: () => job().done({ value: 1 }),
    after: () => job().retry({ after: "1s" }),
    reason: () => job().reject({ reason: "invalid" }),
    state: () => client.queue("q").job({ id: "a", state: "dead" }),
    commit: () => client.consumer("g", ["t"]).stop({ commit: false }),
    timestamp: () => encodeMessage({ value: "a", timestamp: 1 }),
  };
  for (const [name, run] of Object.entries(cases)) {
    const error = await assertRejects(async () => await run(), Error, `"${name}"`);
    assertEquals([error.code, /is unknown/.test(error.message)], ["invalid_argument", true]);
  }
  assertThrows(() => encodeMessage({ value: "a", id: "1" }), Error, "call client.enqueue");
});

Deno.test("what the library has returned may be passed back with all its fields", () => {
  const lock = new (class {
    key = "a";
    token = 1;
    signal = null;
  })();
  conditionsOf({ fence: lock });
  client.queue("q").job({ id: "a", address: "q/0/0", attempts: 1 });
  const consumed = { topic: "t", partition: 0, offset: 7, timestampMs: 1, compression: "none" };
  assertEquals(encodeMessage({ ...consumed, key: null, value: "a", headers: [] }).timestampMs, 1);
});

Deno.test("an option that the queue's settings would defeat is refused on every path", async () => {
  const cases = [
    [{ ordered: true }, { priority: "high" }, "is ordered, so it has no priorities"],
    [{ debounce: { quietMs: 1 } }, { id: "a", key: "a" }, "the id is the job's key"],
    [{ debounce: { quietMs: 1 } }, { id: "a", key: Uint8Array.of(97) }, "the id is the job's key"],
  ];
  for (const [settings, options, reason] of cases) {
    const queue = client.queue("defeated", { ...settings, retries: 0 });
    const calls = [
      () => queue.add(1, options),
      () => queue.addMany([{ data: 1, ...options }]),
      () =>
        runJob(queue, (job) => job.send(queue, 1, options), 1).then(({ errors }) => {
          throw errors[0];
        }),
      ...options.id ? [() => runJob(queue, () => {}, 1, options)] : [
        () => queue.child(1, options),
        () => queue.schedules.set("nightly", { cron: "0 3 * * *", ...options }),
      ],
    ];
    for (const call of calls) await assertRejects(async () => await call(), Error, reason);
  }
  client.queue("ordered", { ordered: true }).child(1, { priority: "normal" });
});
