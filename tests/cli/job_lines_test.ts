/** These tests check the lines of `trilog produce --input jobs`. */

import { assertEquals, assertThrows } from "@std/assert";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { readJob } from "../../lib/cli/produce/job_lines.ts";

const read = (line, defaults = {}) => readJob(utf8(line), { headers: [], ...defaults }, 1_000);

Deno.test("a job line sets its id, priority and delay, and its value keeps every digit", () => {
  const line = '{"value":{"n":12345678901234567890},"id":"a","priority":"high","delay":"1m"}';
  const { id, dueAtMs, message } = read(line, { priority: "low", delayMs: 5 });
  assertEquals([id, dueAtMs, textOf(message.value)], ["a", 61_000, '{"n":12345678901234567890}']);
  assertEquals(message.headers, read(line).message.headers);
  assertEquals(read('{"value":"x"}', { delayMs: 5 }).dueAtMs, 1_005);
});

Deno.test("a value is stored as JSON, and a text as it is", () => {
  const stored = (line: string) => textOf(read(line).message.value);
  for (const json of ['"10115"', '"true"', '"\\ud83d"', "10115", "null"]) {
    assertEquals(stored(`{"value":${json}}`), json);
  }
  assertEquals(stored('{"text":"a \\"b\\""}'), 'a "b"');
  for (const line of ['{"text":1}', '{"text":"\\ud83d"}', '{"text":"a","value":1}', '{"id":"a"}']) {
    assertThrows(() => read(line), Error, "Cannot read ");
  }
});

Deno.test("a job line with an unknown or invalid field is refused", () => {
  for (const field of ['"dealy":"1h"', '"delay":60', '"id":7', '"priority":"top"', '"key":{}']) {
    assertThrows(() => read(`{"value":"x",${field}}`), Error, "Cannot ");
  }
});
