/** These tests check that the routes pass users' JSON on as text. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { resultOf } from "../../../lib/cli/work/command_result.ts";
import { readJob } from "../../../lib/cli/produce/job_lines.ts";
import { parseExactly, progressParts } from "../../../lib/monitor/dashboard/page/jobs/job_text.js";
import { RestWorld, SEND, WORK } from "./rest_world.ts";

const GROUP = "/groups/senders";
const GIVEN = '{ "907": 1.0,\n"15": [1234567890123456789, 0.12345678901234567890, "\\u00e9"] }';
const STORED = '{"907":1.0,"15":[1234567890123456789,0.12345678901234567890,"é"]}';
const AS_MESSAGE = STORED.replace("1.0", "1");

Deno.test("every route keeps the order of keys and the digits of numbers", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const send = (line: string, fields: object) =>
      world.ok(line, JSON.stringify(fields).replaceAll('"$"', GIVEN));
    const assertShown = async (line: string, count = 1) => {
      const { body, parts = [] } = await world.raw(line);
      const text = body + (await Array.fromAsync(parts)).join("");
      assertEquals(text.split(STORED).length - 1, count, `${line}: ${text}`);
    };
    await world.ok(`PUT ${GROUP}`, { topics: ["mail"], steps: true, keep_results_seconds: 60 });
    await send(SEND, { messages: [{ json: "$", id: "a" }] });
    const [{ job, message }] = await world.take();
    assertEquals(message, AS_MESSAGE);
    await send(`POST ${WORK}/renew`, { job, progress: "$" });
    for (const path of ["job?id=a", "jobs", "jobs/mail/0/0"]) {
      await assertShown(`GET ${GROUP}/${path}`);
    }
    await send(`POST ${WORK}/step`, { job, name: "step", value: "$" });
    await send(`POST ${WORK}/save`, { job, name: "cursor", value: "$" });
    await send(`POST ${GROUP}/job/signal`, { id: "a", name: "go", value: "$" });
    await assertShown(`GET ${GROUP}/job/timeline?id=a`, 3);
    await send(`POST ${WORK}/done`, { job, result: "$" });
    for (const path of ["job?id=a", "results"]) await assertShown(`GET ${GROUP}/${path}`);
    await send("PUT /kv/a", { json: "$" });
    assertStringIncludes((await world.raw("GET /kv/a")).body, JSON.stringify(AS_MESSAGE));
  }));

Deno.test("a request id covers the value, and not the order in which 0.5.0 has stored its keys", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const send = async (json: string) =>
      (await world.ok(SEND, `{"request_id":"a","json":${json}}`)).address;
    const addresses = [await send('{"2":1,"1":0.50}'), await send('{"1":0.5,"2":1}')];
    assertEquals([...addresses, await send("{}")], ["mail/0/0", "mail/0/0", "mail/0/1"]);
  }));

Deno.test("a repeated key cannot hide a value that is nested too deeply", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const deep = "[".repeat(100) + "]".repeat(100);
    assertEquals(await world.refusal(SEND, `{"json":{"a":${deep},"a":1}}`), "400 invalid_argument");
  }));

Deno.test("the commands and the dashboard keep the order of keys and the digits of numbers", () => {
  assertEquals(resultOf(utf8(GIVEN), "json", { name: "", advice: "" }).text, STORED);
  const job = readJob(utf8(`{"value":${GIVEN}}`), { headers: [] }, 0);
  assertEquals(job!.message.value, utf8(STORED));
  assertEquals(JSON.stringify(parseExactly(GIVEN)), STORED);
  const progress = parseExactly('{"2":1,"percent":50.0,"1":2}');
  assertEquals(progressParts(progress), { percent: 50, text: '{"2":1,"1":2}' });
});
