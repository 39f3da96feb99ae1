/** These tests check JSON parsing with exact integers, and the explanations of invalid JSON. */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import {
  describeInvalidJson,
  exactNumber,
  jsonText,
  parseJson,
} from "../../lib/base/encoding/json.ts";

Deno.test("integers of any size are parsed and serialized exactly", () => {
  const text = '{"id":1448231907301539841,"list":[9007199254740991,-9007199254740993,1.5,"1e5"]}';
  assertEquals(parseJson(text), {
    id: 1448231907301539841n,
    list: [9007199254740991, -9007199254740993n, 1.5, "1e5"],
  });
  assertEquals(jsonText(parseJson(text)), text);
});

Deno.test("a number is parsed exactly from its digits and exponent", () => {
  assertEquals(exactNumber("1e3"), 1_000);
  assertEquals(exactNumber("1e23"), 10n ** 23n);
  assertEquals(exactNumber("-12.50e20"), -1250n * 10n ** 18n);
  assertEquals(exactNumber("9007199254740993.0"), 9007199254740993n);
  // A non-integer becomes the nearest double.
  assertEquals(exactNumber("9007199254740993.5"), 9007199254740994);
  assertThrows(() => parseJson("[1e999]"), SyntaxError, "too large");
  assertThrows(() => parseJson("[1e3"), SyntaxError);
});

Deno.test("invalid JSON is explained by its cause, ignoring the content of strings", () => {
  const causes: readonly (readonly [text: string, cause: string])[] = [
    ["```json", "Markdown"],
    ['// orders\n{"a":1}', "comment"],
    ["{'a':1}", "double quotes"],
    ["{\u201ca\u201d:1}", "double quotes"],
    ['{"a":1,}', "comma"],
    ['{"a":1},', "comma"],
    ['{"a":NaN}', "true, false or null"],
    ['{"a":1}\r{"a":2}', "several objects"],
    ["{a:1}", "names need"],
    ["name=logs", "form"],
    ['{"a":\u00a01}', "no-break"],
    ["[", "jq -c"],
  ];
  for (const [text, cause] of causes) {
    assertThrows(() => parseJson(text), SyntaxError);
    assertStringIncludes(describeInvalidJson(text), cause);
  }
  assertEquals(describeInvalidJson(String.raw`{"a":"it's \" # NaN,}" 1`), "not JSON");
});
