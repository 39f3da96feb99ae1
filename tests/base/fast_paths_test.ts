/** These tests compare the fast paths for text with the functions that they stand in for. */

import { assertEquals } from "@std/assert";
import { utf8Length } from "../../lib/base/encoding/bytes.ts";
import { visible } from "../../lib/base/text/visible.ts";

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
