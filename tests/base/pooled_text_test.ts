/** These tests compare the fast paths for short texts with the runtime's encoder and decoder. */

import { assertEquals } from "@std/assert";
import { displayText, pooledUtf8, utf8 } from "../../lib/base/encoding/bytes.ts";

const texts = Array.from({ length: 600 }, (_, length) => `${length}`.padEnd(length, "x"))
  .flatMap((text) => [text, `${text}é`, `\ufeff${text}`]).concat("", "\ud800", "\x7f\x80");

Deno.test("pooled texts equal their UTF-8, also after later ones were encoded", () => {
  assertEquals(texts.map(pooledUtf8).map(String), texts.map(utf8).map(String));
});

Deno.test("short texts are displayed like long ones", () => {
  for (const text of texts) assertEquals(displayText(utf8(text)), text.toWellFormed());
  assertEquals(displayText(new Uint8Array([97, 0x80])), "a\ufffd");
});
