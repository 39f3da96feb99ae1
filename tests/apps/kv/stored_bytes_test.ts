/** This test checks the in-memory representation of values. */

import { assertEquals } from "@std/assert";
import { bytesOf, toStored } from "../../../lib/apps/kv/stored_bytes.ts";

Deno.test("a stored value returns the same bytes, whether or not they are ASCII", () => {
  for (const length of [0, 1, 48, 49, 1_024, 1_025]) {
    for (const place of [0, length >> 1, length - 1]) {
      for (const byte of [0, 127, 128, 255]) {
        const value = new Uint8Array(length).fill(97).fill(byte, place, place + 1);
        assertEquals(bytesOf(toStored(value)), value);
      }
    }
  }
});
