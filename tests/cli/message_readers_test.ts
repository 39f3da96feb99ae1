/** These tests check how `trilog produce` converts input lines into messages. */

import { assertEquals, assertThrows } from "@std/assert";
import {
  jsonReader,
  lineReader,
  type Schedule,
  separatorOf,
  withSchedule,
} from "../../lib/cli/produce/message_readers.ts";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { OPEN_LINE } from "../../lib/client/producer/lines.ts";
import { throwsWith } from "../support/refusals.ts";

const common = { headers: [{ key: "source", value: "web" }] };

Deno.test("a line is a value, or a key and a value", () => {
  const read = lineReader("::", { ...common, partition: 3 });
  const rest = { ...common, partition: 3 };
  assertEquals(read(utf8("k::v::w\n")), { key: utf8("k"), value: utf8("v::w"), ...rest });
  assertEquals(read(utf8("no key:\n")), { value: utf8("no key:"), ...rest });
  assertEquals(lineReader(undefined, common)(utf8("a::b")), {
    value: utf8("a::b"),
    headers: [...common.headers, OPEN_LINE],
  });
});

Deno.test("a line of JSON can set every field of a message", () => {
  const read = (message: unknown) => jsonReader(common)(utf8(`${JSON.stringify(message)}\n`));
  assertEquals(read({ value: "v" }), { key: null, value: utf8("v"), headers: common.headers });
  const message = {
    offset: 9,
    partition: 2,
    time: "2026-11-21T01:22:24.861Z",
    key: "a2V5",
    value: null,
    headers: [{ key: "h", value: "AP8=" }, { key: "empty", value: null }],
    encoding: "base64",
  };
  assertEquals(read(message), {
    partition: 2,
    timestampMs: Date.parse(message.time),
    key: utf8("key"),
    value: null,
    headers: [
      { key: "h", value: Uint8Array.of(0, 255) },
      { key: "empty", value: null },
      ...common.headers,
    ],
  });
});

Deno.test("blank lines are skipped, and null fields count as absent", () => {
  const read = (line: string) => jsonReader({ headers: [] })(utf8(line));
  for (const line of ["", "\n", " \r\n"]) assertEquals(read(line), null);
  const absent = '{"value":"a","time":null,"partition":null,"headers":null,"encoding":null}';
  assertEquals(read(absent), { key: null, value: utf8("a"), headers: [] });
});

Deno.test("a field is refused unless `consume --json` prints it", () => {
  const withField = (more: object) =>
    jsonReader({ headers: [] })(utf8(JSON.stringify({ value: "a", ...more })));
  const printed = { topic: "t", offset: 1, compression: "none" };
  assertEquals(withField(printed), { key: null, value: utf8("a"), headers: [] });
  const advice = {
    partitoin: "Did you mean partition?",
    timestamp: "Did you mean time?",
    id: "Only a job has an id, so use --input jobs",
    something: "A message may have value, key",
  };
  for (const [name, text] of Object.entries(advice)) {
    assertThrows(() => withField({ [name]: 1 }), Error, `the field "${name}" is unknown. ${text}`);
  }
});

Deno.test("a tab can be typed as a separator", () => {
  assertEquals([separatorOf("\\t"), separatorOf("\\0"), separatorOf(";")], ["\t", "\0", ";"]);
  const { key, value } = lineReader(separatorOf("\\t"), common)(utf8("alice\t12.50\n"))!;
  assertEquals([key, value], [utf8("alice"), utf8("12.50")]);
});

Deno.test("an invalid message is refused with the reason", () => {
  const cases: [string, string][] = [
    ["{", "not JSON"],
    ['{"value":"a",}', "not JSON: it has a trailing comma"],
    ["[]", "not an object with a value field; use jq -c"],
    ['{"key":"k"}', "not an object with a value field"],
    ['{"value":1}', "text or null"],
    ['{"value":"?","encoding":"base64"}', "value is not base64"],
    ['{"value":"a","encoding":"hex"}', "encoding"],
    ['{"value":"a","partition":-1}', "partition"],
    ['{"value":"a","time":"yesterday"}', 'its time "yesterday" is not a time such as'],
    ['{"value":"a","time":1795248000}', "these look like seconds"],
    ['{"value":"a","time":"2026-02-31"}', "is not a valid date"],
    ['{"value":"a","partition":1448231907301539841}', "partition"],
    ['{"vlaue":"a"}', 'did you mean value instead of "vlaue"?'],
    ['{"Value":"a"}', 'did you mean value instead of "Value"?'],
    ['{"value":"a","headers":{}}', "headers"],
    ['{"value":"a","headers":[null]}', "headers"],
  ];
  for (const [line, because] of cases) {
    throwsWith("invalid_argument", () => jsonReader(common)(utf8(line)), because);
  }
});

Deno.test("a message gets headers for its due time and its expiry", () => {
  const headersOf = (due: Partial<Schedule>) => {
    const all = { delayMs: undefined, atMs: undefined, ttlMs: undefined, ...due };
    const read = withSchedule(lineReader(undefined, { headers: [] }), all, () => 1_000);
    const { headers = [] } = read(utf8("job\n"))!;
    return headers.map(({ key, value }) => `${key} ${textOf(value as Uint8Array)}`);
  };
  assertEquals(headersOf({}), []);
  assertEquals(headersOf({ delayMs: 50 }), ["trilog-not-before 1050"]);
  assertEquals(headersOf({ atMs: 7_000, ttlMs: 5 }), [
    "trilog-not-before 7000",
    "trilog-expires 7005",
  ]);
  assertEquals(headersOf({ ttlMs: 5 }), ["trilog-expires 1005"]);
});
