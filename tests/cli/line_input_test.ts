/** These tests give `trilog produce` lines as the programs of other systems write them. */

import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { concatBytes, utf8 } from "../../lib/base/encoding/bytes.ts";
import {
  onlyText,
  plainText,
  unmarkedBytes,
  warningOfBareCr,
  warningOfCrlf,
} from "../../lib/cli/produce/line_input.ts";
import { readLineBatches } from "../../lib/terminal/lines.ts";
import { utf16 } from "../support/utf16.ts";

const read = async (chunks) => concatBytes(await Array.fromAsync(chunks));
const cut = (bytes, at) => ReadableStream.from([bytes.subarray(0, at), bytes.subarray(at)]);
const TEXT = "größe\r\n\r\na\rb\r\n";

Deno.test("text from Windows gives the same lines as a clean one, wherever it is cut", async () => {
  for (
    const bytes of [utf8(TEXT), utf8(`\ufeff${TEXT}`), utf16(TEXT)]
  ) {
    for (let at = 0; at <= bytes.length; at += 1) {
      assertEquals(await read(plainText(cut(bytes, at))), utf8("größe\n\na\rb\n"));
    }
  }
});

Deno.test("the first line of a joined file loses its byte order mark", () => {
  assertEquals(onlyText((line) => line)(utf8("\ufeffa\n")), utf8("a\n"));
});

Deno.test("text in another encoding is refused", () => {
  assertThrows(() => onlyText(() => null)(utf16("a\n").subarray(2)), Error, "--input bytes");
  assertThrows(() => onlyText(() => null)(Uint8Array.of(0xf6, 10)), Error, "--input bytes");
});

Deno.test("raw lines stay unchanged, and those that end with CRLF get one warning", async () => {
  const cases = [
    [utf8("a\nb\r\n"), /^$/],
    [Uint8Array.of(0xff, 0, 10, 0xff, 0xfe, 10), /^$/],
    [utf8(TEXT), /^.* has CRLF .*--input text.*$/],
  ];
  for (const [bytes, expected] of cases) {
    for (let at = 0; at <= bytes.length; at += 1) {
      const warnings = [];
      const chunks = warningOfCrlf(unmarkedBytes(cut(bytes, at)), (text) => warnings.push(text));
      assertEquals(await read(chunks), bytes);
      assertMatch(warnings.join("\n"), expected);
    }
  }
});

Deno.test("raw input with a byte order mark is refused before its first line", async () => {
  const cases = [
    [utf16(TEXT), "it is UTF-16"],
    [utf16(TEXT, "big"), "it is UTF-16"],
    [utf8("\ufeff\na\n"), "byte order mark"],
  ];
  for (const [bytes, cause] of cases) {
    for (let at = 0; at <= bytes.length; at += 1) {
      const batches = readLineBatches(unmarkedBytes(cut(bytes, at)), 100);
      const readLine = async () => {
        for await (const lines of batches) assertEquals(lines, []);
      };
      assertMatch((await assertRejects(readLine, Error, cause)).message, /--input bytes/);
    }
  }
});

Deno.test("lines that end with CR alone stay unchanged, and get one warning", async () => {
  const cases = { "a\rb\r": 1, "a\rb": 1, "a\r\nb\r": 0, "a\rb\n": 0, "a": 0 };
  for (const [text, expected] of Object.entries(cases)) {
    for (let at = 0; at <= text.length; at += 1) {
      const warnings = [];
      const chunks = warningOfBareCr(cut(utf8(text), at), (warning) => warnings.push(warning));
      assertEquals([await read(chunks), warnings.length], [utf8(text), expected], text);
    }
  }
});

Deno.test("the warning about CR also explains an input that is too long for one line", async () => {
  const warnings = [];
  const chunks = warningOfBareCr(cut(utf8("a\r".repeat(50)), 20), (text) => warnings.push(text));
  await assertRejects(() => Array.fromAsync(readLineBatches(chunks, 10)), Error, "longer than");
  assertMatch(warnings.join("\n"), /^.* CR alone.*tr '\\r' '\\n'.*$/);
});
