/** These tests check what the library does with values that JSON changes, and with unknown options. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { Client, StoreClient } from "../../lib/client/mod.ts";
import { conditionsOf } from "../../lib/client/store/kv_values.ts";
import { encodeJob } from "../../lib/client/jobs/enqueue.ts";
import { readJson, writeJson } from "../../lib/client/values/json_values.ts";
import { forgetWarnings } from "../../lib/client/warnings.ts";
import { Job } from "../../lib/client/workers/job.ts";
import { runJob } from "../../lib/client/testing/mod.ts";
import { comparable, generatedJson } from "../support/json_values.ts";

const EXACT = { exactIntegers: true };
const ID = 1234567890123456789n;

async function warningsOf(run: (client: Client) => unknown): Promise<string[]> {
  const [lines, original] = [[] as string[], console.error];
  const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
  forgetWarnings();
  console.error = (line) => lines.push(line);
  try {
    await run(client);
  } finally {
    console.error = original;
    client.close();
  }
  return lines;
}

Deno.test("a generated text is read and written exactly, or its rounding is reported", async () => {
  const content = (text: string) => comparable(text, { keepsOrder: false, keepsFloats: false });
  for (let seed = 0; seed < 300; seed += 1) {
    const text = generatedJson(new Prng(seed));
    assertEquals(content(writeJson(readJson(text, EXACT), "it", EXACT)), content(text), text);
    const warnings = await warningsOf(() => [readJson(text), readJson(text)]);
    const isSame =
      Deno.inspect(content(JSON.stringify(JSON.parse(text))), { depth: 9, sorted: true }) ===
        Deno.inspect(content(text), { depth: 9, sorted: true });
    assertEquals(warnings.length, isSame ? 0 : 1, text);
  }
});

Deno.test("a large number stays a number, and causes no warning", async () => {
  const numbers = [2 ** 60, 1e20, -1e300];
  assertEquals(readJson(writeJson(numbers, "it", EXACT), EXACT), numbers);
  assertEquals(await warningsOf(() => readJson(writeJson(numbers, "it"))), []);
  assertThrows(() => writeJson(10n ** 400n, "it", EXACT), Error, "beyond 1.8e308");
  assertThrows(() => writeJson(ID, "it"), Error, "exactIntegers");
});

Deno.test("a handler under test gets exact integers on every path", async () => {
  const warnings = await warningsOf(async (client) => {
    const queue = client.queue("ids", { steps: true, retries: 0, ...EXACT });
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
  assertEquals(warnings, []);
});

Deno.test("a part that JSON loses is named once, and a strict queue refuses it", async () => {
  const lost = [NaN, Infinity, undefined, new Map(), new Set(), new Date(NaN), new Uint8Array(1)];
  const web = [new Response(), new FormData(), new File([], "a"), new DOMException("a")];
  for (const part of [...lost, ...web, /a/, new Error("a"), Promise.resolve(), () => {}]) {
    const value = { items: [1, part] };
    const warnings = await warningsOf(() => [writeJson(value, "it"), writeJson(value, "it")]);
    assertEquals(warnings.length, 1);
    assertMatch(warnings[0], /value\.items\[1\] is /);
    assertThrows(() => writeJson(value, "it", { strictValues: true }), Error, "value.items[1]");
  }
  const kept = { a: null, b: {}, c: undefined, d: new Date(0), e: -0, f: "\ud800" };
  assertEquals(await warningsOf(() => writeJson(kept, "it", { strictValues: true })), []);
});

Deno.test("an unknown field of an option is named once", async () => {
  const cases = {
    '"key" of option rate': (client) =>
      client.queue("a", { rate: { limit: 1, periodMs: 1, key: "tenant" } }),
    '"ttl" of option fence': () => conditionsOf({ fence: { key: "a", token: 1, ttl: 1 } }),
    '"type" of a header': () => encodeJob("", { headers: [{ key: "a", value: "", type: 1 }] }, 0),
    '"linger" of the options of client.producer': (client) => client.producer({ linger: 1 }),
    '"tlsCA" of the options of the client': () =>
      Client.unconnected({ bootstrap: ["127.0.0.1:1"], tlsCA: "" }).close(),
  };
  for (const [text, run] of Object.entries(cases)) {
    const warnings = await warningsOf((client) => [run(client), run(client)]);
    assertEquals(warnings.map((line) => line.includes(text)), [true], `${text}: ${warnings}`);
  }
  const lock = new (class {
    key = "a";
    token = 1;
    signal = null;
  })();
  assertEquals(await warningsOf(() => conditionsOf({ fence: lock })), []);
});

Deno.test("an outcome, a reference to a job and a store's client warn about unknown fields", async () => {
  const job = () => new Job({ headers: [] }, {}, () => Promise.resolve(), () => {});
  const lines = await warningsOf(async (client) => {
    await Promise.all([job().done({ result: 1 }), job().retry({ in: 1, error: "slow" })]);
    client.queue("q").job({ id: "a", address: "q/0/0", attempts: 1 });
    await Promise.all([job().done({ value: 1 }), job().retry({ after: "1s" })]);
    await job().reject({ reason: "invalid" });
    client.queue("q").job({ id: "a", state: "dead" });
    StoreClient.unconnected({ nodes: ["127.0.0.1:1"], tls: true }).close();
  });
  const names = lines.map((line) => /The field "?(\w+)/.exec(line)[1]);
  assertEquals(names, ["value", "after", "reason", "state", "tls"]);
});
