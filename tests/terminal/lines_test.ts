/** These tests check how input streams are split into lines. */

import { assertEquals, assertRejects } from "@std/assert";
import { concatBytes, equalBytes, utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import {
  hasNewline,
  lineContent,
  readLineBatches,
  readTextLines,
} from "../../lib/terminal/lines.ts";

function streamOf(...chunks: (string | Uint8Array)[]): ReadableStream<Uint8Array> {
  return ReadableStream.from(chunks.map((part) => typeof part === "string" ? utf8(part) : part));
}

function inChunks(input: Uint8Array, size: number): ReadableStream<Uint8Array> {
  const length = Math.ceil(input.length / size);
  return streamOf(...Array.from({ length }, (_, at) => input.slice(at * size, (at + 1) * size)));
}

async function* oneByOne(input: ReadableStream<Uint8Array>, maxBytes?: number) {
  for await (const batch of readLineBatches(input, maxBytes)) {
    assertEquals(batch.length > 0, true, "an empty batch");
    yield* batch;
  }
}

const read = (input: ReadableStream<Uint8Array>, maxBytes?: number) =>
  Array.fromAsync(oneByOne(input, maxBytes));

Deno.test("lines keep CRLF, emptiness and what is not UTF-8, wherever chunks are cut", async () => {
  const binary = new Uint8Array([0xff, 0, 10]);
  const expected = [utf8("a\r\n"), utf8("\n"), utf8("\r\n"), binary, utf8("z")];
  const input = concatBytes(expected);
  for (let size = 1; size <= input.length; size += 1) {
    assertEquals(await read(inChunks(input, size)), expected, `chunks of ${size}`);
  }
});

Deno.test("a last line without a newline is distinguished from one with", async () => {
  const endings = async (...chunks: string[]) => (await read(streamOf(...chunks))).map(hasNewline);
  assertEquals(await endings("a\nb"), [true, false]);
  assertEquals(await endings("a\nb\n"), [true, true]);
  assertEquals(await endings("a\n", "\n"), [true, true]);
  assertEquals(await endings("a"), [false]);
  assertEquals(await endings(), []);
  assertEquals(await endings("\n"), [true]);
});

Deno.test("all lines together are the input again, byte for byte", async () => {
  const random = new Prng(11);
  const input = new Uint8Array(20_000);
  for (let at = 0; at < input.length; at += 1) {
    input[at] = random.chance(0.05) ? 10 : random.below(256);
  }
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < input.length;) {
    const end = at + random.between(0, 300);
    chunks.push(input.slice(at, end));
    at = end;
  }
  const lines = await read(streamOf(...chunks));
  assertEquals(equalBytes(concatBytes(lines), input), true);
  assertEquals(lines.slice(0, -1).every(hasNewline), true);
  assertEquals(lines.some((line) => lineContent(line).includes(10)), false);
});

Deno.test("a line of exactly the limit passes, with or without its newline", async () => {
  assertEquals((await read(streamOf("12345\n12345"), 5)).length, 2);
});

Deno.test("a line that is too long is an error with its number, after the lines before it", async () => {
  for (const chunks of [["a\nb\n123456\nc\n"], ["a\nb", "\n123", "456\nc\n"], ["a\nb\n123456"]]) {
    const before: string[] = [];
    const error = await assertRejects(async () => {
      for await (const line of oneByOne(streamOf(...chunks), 5)) {
        before.push(new TextDecoder().decode(line));
      }
    }, TrilogError);
    assertEquals(error.code, "message_too_large");
    assertEquals(error.message, "Cannot read line 3: it is longer than 5B");
    assertEquals(before, ["a\n", "b\n"]);
  }
});

Deno.test("an endless line fails early instead of being buffered", async () => {
  let pulled = 0;
  const endless = new ReadableStream<Uint8Array>({
    pull(controller) {
      pulled += 1;
      controller.enqueue(new Uint8Array(1_000));
    },
  });
  await assertRejects(() => read(endless, 10_000), TrilogError, "Cannot read line 1");
  assertEquals(pulled < 30, true, `${pulled} chunks were read`);
});

Deno.test("text lines lose LF and CRLF only", async () => {
  const text = await Array.fromAsync(readTextLines(streamOf("a\r\nb\n\n \u00e4\rc\n", "last")));
  assertEquals(text, ["a", "b", "", " \u00e4\rc", "last"]);
});

Deno.test("each line of joined files loses its byte order mark", async () => {
  const input = utf8("\ufeffa\r\n\ufeffb\ufeff\r\n");
  for (let size = 1; size <= input.length; size += 1) {
    assertEquals(await Array.fromAsync(readTextLines(inChunks(input, size))), ["a", "b\ufeff"]);
  }
});

Deno.test("text with only CR line endings is split at each CR", async () => {
  const linesOf = (text: string) => Array.fromAsync(readTextLines(streamOf(text)));
  assertEquals(await linesOf("# prices\rget price\r"), ["# prices", "get price"]);
  assertEquals([await linesOf("a\rb"), await linesOf("a\r")], [["a\rb"], ["a"]]);
});

Deno.test("an unreadable text line yields an error, and reading continues with the next line", async () => {
  const bad = new Uint8Array([0x64, 0xe4, 10]);
  for (const tail of ["\nlast", "\n", ""]) {
    const input = concatBytes([utf8("one\n"), bad, utf8(`three\n${"x".repeat(30)}${tail}`)]);
    for (const size of [1, 3, 7, input.length]) {
      const lines = await Array.fromAsync(readTextLines(inChunks(input, size), { maxBytes: 6 }));
      const shown = lines.map((line) => typeof line === "string" ? line : line.message);
      assertEquals(shown, [
        "one",
        "Cannot read line 2: it is not UTF-8 text. Save the input as UTF-8",
        "three",
        "Cannot read line 4: it is longer than 6B",
        ...(tail.endsWith("last") ? ["last"] : []),
      ], `chunks of ${size}`);
    }
  }
});
