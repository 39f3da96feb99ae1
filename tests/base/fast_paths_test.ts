/** These tests compare the fast paths for text with the functions that they stand in for. */

import { assertEquals, assertThrows } from "@std/assert";
import { textOf, utf8, utf8Length } from "../../lib/base/encoding/bytes.ts";
import { Prng } from "../../lib/base/prng.ts";
import { visible } from "../../lib/base/text/visible.ts";

Deno.test("textOf accepts and returns what a strict decoder does", () => {
  const random = new Prng(1);
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  const pieces = [
    ...["a", "\0", "\u00e9", "\u20ac", "\ufeff", "\ufffd", "\u{1f600}"].map((
      one,
    ) => [...utf8(one)]),
    ...[[0x80], [0xc0, 0xaf], [0xe2, 0x82], [0xed, 0xa0, 0x80], [0xf4, 0x90, 0x80, 0x80], [0xff]],
  ];
  for (let round = 0; round < 2_000; round += 1) {
    const content = Array.from({ length: round % 4 }, () => random.pick(pieces)).flat();
    const bytes = Uint8Array.from([0xff, ...content, 0xff]).subarray(1, -1);
    let expected = null;
    try {
      expected = decoder.decode(bytes);
    } catch {
      assertThrows(() => textOf(bytes), TypeError);
    }
    if (expected !== null) assertEquals(textOf(bytes), expected);
  }
});

Deno.test("utf8Length counts a character equally in short and long texts", () => {
  for (const character of ["a", "\x7f", "\x80", "\u20ac", "\u{1f600}", "\ud800"]) {
    assertEquals(utf8Length("a".repeat(100) + character), 100 + utf8Length(character));
  }
});

Deno.test("visible quotes ASCII equally with and without other characters", () => {
  for (let code = 0; code < 0x80; code += 1) {
    const character = String.fromCharCode(code);
    assertEquals(visible(character), visible(`${character}\u00e9`).replace("\u00e9", ""));
  }
});
