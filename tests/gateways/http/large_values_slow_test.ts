/** These tests store and read large values through the HTTP API. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { MIB, pageOf } from "../../coordinator/workflows/large_values.ts";
import { RestWorld, SEND, WORK } from "./rest_world.ts";

const GROUP = "/groups/senders";
const KNOWS = { headers: { "trilog-knows-large-values": "true" } };

function withJob(test) {
  return RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok(`PUT ${GROUP}`, { topics: ["mail"], workflow: true });
    await world.ok(SEND, { text: "a", id: "a" });
    const take = (more = KNOWS) => world.ask(`POST ${WORK}/take`, { wait_seconds: 3 }, more);
    const first = await take();
    assertEquals(first.stores_large_values, true);
    const post = (route, { job }, fields = {}, more = KNOWS) =>
      world.ask(`POST ${WORK}/${route}`, { job, ...fields }, more);
    await test({ world, take, post, job: first.jobs[0] });
  });
}

Deno.test("a step of 4 MiB is stored, is not echoed, and reaches only workers that know large values", () =>
  withJob(async ({ world, take, post, job }) => {
    const numbers = Array(200_000).fill(1);
    const values = [pageOf(0, 4 * MIB), numbers, pageOf(2, 300_000)];
    for (let time = 0; time < 2; time += 1) {
      const stored = await post("step", job, { name: "0", value: values[0] });
      assertEquals([stored.value, stored.value_omitted], [null, true]);
    }
    await post("step", job, { name: "1", value_json: JSON.stringify(numbers) });
    await post("step", job, { name: "2", value: values[2] });
    assert((await post("step", job, { name: "2", value: "another" })).value === values[2]);
    await post("release", job, { pause_seconds: 0 });
    const older = await take({});
    assertEquals([older.jobs, older.stores_large_values], [[], undefined]);
    assertMatch(older.warning, /have large values/);
    const { jobs: [again] } = await take();
    assertEquals(again.steps, ["0", "1", "2"].map((name) => ({ name, kind: "step" })));
    const read = async (from) =>
      (await post("values", again, { large_values: again.large_values.slice(from) })).values;
    const [first, others] = [await read(0), await read(1)];
    assertEquals([first.length, others.length, await read(3)], [1, 2, []]);
    assert(JSON.stringify([...first, ...others]) === JSON.stringify(values));
    const { steps } = await world.ok(`GET ${GROUP}/job/timeline`, { id: "a" });
    assertEquals(steps.map(({ omitted_bytes }) => omitted_bytes), [4 * MIB, undefined, undefined]);
    await post("done", again);
    assertEquals(
      (await post("values", again, { large_values: again.large_values })).code,
      "fenced",
    );
  }));

Deno.test("without the header, or past the limit, a value makes its job dead", async () => {
  for (const [more, bytes, limit] of [[{}, 300_000, 262_144], [KNOWS, 4 * MIB + 1, 4 * MIB]]) {
    await withJob(async ({ post, job }) => {
      const { code, message } = await post(
        "step",
        job,
        { name: "a", value: pageOf(0, bytes) },
        more,
      );
      assertEquals(code, "value_too_large");
      assertMatch(
        message,
        new RegExp(`step "a": its JSON is larger than the limit of ${limit} bytes`),
      );
    });
  }
});

Deno.test("a large text that is not JSON is refused, and its job goes on", () =>
  withJob(async ({ post, job }) => {
    assertEquals(
      (await post("step", job, { name: "a", value_json: "[".repeat(300_000) })).code,
      "invalid_argument",
    );
    assertEquals((await post("step", job, { name: "a", value: 1 })).value, 1);
  }));

Deno.test("pieces that divide a character are uploaded, and return to a worker and to a reader", () =>
  withJob(async ({ world, post, job }) => {
    const bytes = new TextEncoder().encode(JSON.stringify("é".repeat(MIB)));
    const step = { name: "a", upload: { id: "v", bytes: bytes.length } };
    assertEquals((await post("step", job, step)).code, "upload_needed");
    const odd = await post("upload", job, { ...step, from: 0, text: "less than a chunk" });
    assertEquals(odd.code, "invalid_argument");
    for (let from = 0; from < bytes.length;) {
      const base64 = bytes.subarray(from, from + MIB / 4).toBase64();
      from = (await post("upload", job, { ...step, from, base64 })).next;
    }
    assertEquals((await post("step", job, step)).value_omitted, true);
    const { steps: [stored] } = await world.ok(`GET ${GROUP}/job/timeline`, { id: "a" });
    const large_values = [{ name: "a", id: stored.value_id, bytes: stored.omitted_bytes }];
    const read = (from) => {
      const piece = { large_values, from, max_bytes: 1 };
      const ofReader = world.ask(`POST ${GROUP}/job/download`, { id: "a", ...piece });
      return Promise.all([post("download", job, piece), ofReader]);
    };
    for (const { base64 } of await read(0)) assert(base64 === bytes.slice(0, 32_768).toBase64());
    for (const { text } of await read(bytes.length - 1)) assertEquals(text, '"');
    await post("done", job);
    assertEquals((await read(0)).map(({ code }) => code), ["fenced", "no_such_job"]);
  }));
