/** These tests check the typed codecs for MessagePack values. */

import { assertEquals, assertThrows } from "@std/assert";
import {
  binary,
  flag,
  list,
  name,
  nullable,
  record,
  type RecordLayout,
  since,
  token,
  whole,
  word,
} from "../../lib/base/encoding/codec.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { pack, type Packable, unpack } from "../../lib/base/encoding/msgpack.ts";
import { throwsWith } from "../support/refusals.ts";

const sample = record({
  id: name,
  size: whole,
  mode: word("fast", "safe"),
  parts: list(nullable(binary)),
  open: flag,
});
const packed: readonly Packable[] = ["a", 7, "safe", [new Uint8Array([1]), null], true];

Deno.test("a record is encoded as an array of its fields and decodes to an equal value", () => {
  const value = {
    id: "a",
    size: 7,
    mode: "safe",
    parts: [Uint8Array.of(1), null],
    open: true,
  } as const;
  assertEquals(sample.encode(value), packed);
  assertEquals(sample.decode(unpack(pack(sample.encode(value))), "sample"), value);
});

Deno.test("binary fields are views into the received bytes", () => {
  const bytes = pack(packed);
  const part = sample.decode(unpack(bytes), "sample").parts[0];
  assertEquals(part?.buffer, bytes.buffer);
});

Deno.test("a value of the wrong shape is malformed, and the error names the field", () => {
  const cases: [Packable, string][] = [
    [null, "sample"],
    [{ id: "a" }, "sample"],
    [packed.slice(0, 4), "4 fields instead of 5"],
    [[...packed, 1], "6 fields instead of 5"],
    [["..", 7, "safe", [], true], "id"],
    [["a", -1, "safe", [], true], "size"],
    [["a", 1.5, "safe", [], true], "size"],
    [["a", 2 ** 53, "safe", [], true], "size"],
    [["a", "1", "safe", [], true], "size"],
    [["a", 1, "slow", [], true], "mode"],
    [["a", 1, "safe", ["x"], true], "parts"],
    [["a", 1, "safe", {}, true], "parts"],
    [["a", 1, "safe", [], 1], "open"],
  ];
  for (const [value, part] of cases) {
    throwsWith("malformed", () => sample.decode(value, "sample"), part);
  }
});

Deno.test("tokens are printable, not empty and bounded", () => {
  for (const good of ["a", "127.0.0.1:9001", "p/42/0", "x".repeat(249)]) {
    assertEquals(token.decode(good, "token"), good);
  }
  for (const bad of ["", "a b", "a\n", "\u00e9", "x".repeat(250)]) {
    assertThrows(() => token.decode(bad, "token"), TrilogError);
  }
});

Deno.test("a record's layout must list all fields in order, and does not change the format", () => {
  const fields = { first: whole, second: since(2, whole, 0) };
  const layout: RecordLayout<{ first: number; second: number }> = {
    toList: ({ first, second }) => [first, second],
    fromList: ([first, second]) => ({ first, second }),
  };
  const codec = record(fields, layout);
  assertEquals([0, 7].map((second) => codec.encode({ first: 1, second })), [[1], [1, 7]]);
  assertEquals(codec.decode([1], "pair"), { first: 1, second: 0 });
  const mistakes: Partial<typeof layout>[] = [
    { toList: ({ first }) => [first] },
    { toList: ({ first, second }) => [second, first] },
    { fromList: ([second, first]) => ({ first, second }) },
  ];
  for (const mistake of mistakes) {
    assertThrows(() => record(fields, { ...layout, ...mistake }), Error, "all fields in order");
  }
});
