/** These tests check the handling of byte order marks, UTF-16 and other encodings in input text. */

import { assertEquals, assertThrows } from "@std/assert";
import { concatBytes, utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { fileText, textChunks } from "../../lib/base/text/text_encoding.ts";
import { rejectsWith } from "../support/refusals.ts";
import { utf16 } from "../support/utf16.ts";

const MARK = new Uint8Array([0xef, 0xbb, 0xbf]);

async function textOfChunks(input: Uint8Array, size: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < input.length; at += size) chunks.push(input.slice(at, at + size));
  return concatBytes(await Array.fromAsync(textChunks(ReadableStream.from(chunks))));
}

Deno.test("a byte order mark is removed, wherever the chunks are split", async () => {
  for (const size of [1, 2, 3, 4, 100]) {
    assertEquals(await textOfChunks(concatBytes([MARK, utf8("a\n")]), size), utf8("a\n"));
    for (const text of ["", "a", "\n", "a\u{feff}b"]) {
      assertEquals(await textOfChunks(utf8(text), size), utf8(text), JSON.stringify(text));
    }
    assertEquals(await textOfChunks(MARK.subarray(0, 2), size), MARK.subarray(0, 2));
  }
  assertEquals(fileText(concatBytes([MARK, utf8("secret")]), "f", "usage"), "secret");
});

Deno.test("a first line is not held back until more comes", async () => {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const chunks = textChunks(readable);
  const first = chunks.next();
  const writer = writable.getWriter();
  await writer.write(utf8("\n"));
  assertEquals((await first).value, utf8("\n"));
  await writer.close();
  assertEquals(await chunks.next(), { value: undefined, done: true });
});

Deno.test("UTF-16 with a byte order mark gives the same text, wherever its chunks end", async () => {
  const text = "set größe 🙂\r\nget \u0a0a\r\n";
  for (const order of ["little", "big"]) {
    const bytes = utf16(text, order);
    assertEquals(fileText(bytes, "f", "usage"), text);
    for (const size of [1, 2, 3, 100]) assertEquals(await textOfChunks(bytes, size), utf8(text));
    const truncated = bytes.subarray(0, -1);
    await rejectsWith("malformed", () => textOfChunks(truncated, 3), "Save it as UTF-8");
    assertThrows(() => fileText(truncated, "f", "usage"), TrilogError, "Save it as UTF-8");
    assertThrows(
      () => fileText(bytes.subarray(2), "f", "usage"),
      TrilogError,
      "Save it as UTF-8",
    );
  }
  const utf32 = new Uint8Array([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]);
  assertThrows(() => fileText(utf32, "f", "usage"), TrilogError, "Save it as UTF-8");
  await rejectsWith("malformed", () => textOfChunks(utf32, 3), "Save it as UTF-8");
});

Deno.test("text in a code page is refused", () => {
  const latin1 = new Uint8Array([...utf8("user\n"), 0x53, 0x63, 0x68, 0x6c, 0xfc, 0x73, 10, 0xe9]);
  assertThrows(
    () => fileText(latin1, "f", "usage"),
    TrilogError,
    "Cannot read f: it is not UTF-8",
  );
});
