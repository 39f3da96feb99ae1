/** These tests check the functions that pass JSON on as text, with generated texts. */

import { assertEquals, assertThrows } from "@std/assert";
import { withoutWholeFraction } from "../../lib/base/encoding/json.ts";
import {
  compactJson,
  indentedJson,
  jsonTextOf,
  partsOfJson,
  serializeJson,
} from "../../lib/base/encoding/json_text.ts";
import { Prng } from "../../lib/base/prng.ts";
import { comparable, generatedJson } from "../support/json_values.ts";

const TEXTS = Array.from({ length: 500 }, (_, seed) => generatedJson(new Prng(seed)));
const exactly = (text: string) => comparable(text, { keepsOrder: true, keepsFloats: true });

Deno.test("a text keeps its value when it is compacted, embedded or taken from its container", () => {
  for (const text of TEXTS) {
    assertEquals(exactly(compactJson(text)), exactly(text), text);
    const outer = serializeJson({ a: [undefined, jsonTextOf(text)], b: undefined, c: "\n" });
    assertEquals(exactly(outer), exactly(`{"a":[null,${text}],"c":"\\n"}`));
    assertEquals(outer.includes("\n"), false);
    const list = partsOfJson(` { "a":1, "\\u0061" : [ ${text} , {}, ${text}\n] } `).get("a")!;
    assertEquals([...partsOfJson(list)], [[0, text], [1, "{}"], [2, text]]);
  }
  assertThrows(() => jsonTextOf('1,"status":2'), SyntaxError);
});

Deno.test("a text is compacted and indented as JSON.stringify would write it", () => {
  for (const value of TEXTS.map((text) => JSON.parse(text))) {
    const [compact, indented] = [JSON.stringify(value), JSON.stringify(value, null, 2)];
    assertEquals([indentedJson(compact), compactJson(indented)], [indented, compact]);
  }
  assertEquals(compactJson('"\\u00e9\\/\\ud800"'), '"é/\\ud800"');
  assertEquals(compactJson(JSON.stringify('"'.repeat(2_000_000))).length, 4_000_002);
});

Deno.test("only a whole number loses its fraction and its exponent", () => {
  const whole = { "1.0": "1", "-0.0": "0", "0e999999999": "0", "-0.15e3": "-150", "100e-2": "1" };
  for (const [source, text] of Object.entries(whole)) {
    assertEquals(withoutWholeFraction(source), text);
  }
  for (const source of ["0.10", "100e-5", "1e-999", "1.00000000000000000001", "1e999"]) {
    assertEquals(withoutWholeFraction(source), source);
  }
});
