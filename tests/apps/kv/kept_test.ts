import { assertEquals } from "@std/assert";
import { bytesOf, keep } from "../../../lib/apps/kv/kept.ts";

Deno.test("a value that is kept has its bytes again, whether they are ASCII or not", () => {
  for (const length of [0, 1, 48, 49, 1_024, 1_025]) {
    for (const place of [0, length >> 1, length - 1]) {
      for (const byte of [0, 127, 128, 255]) {
        const value = new Uint8Array(length).fill(97).fill(byte, place, place + 1);
        assertEquals(bytesOf(keep(value)), value);
      }
    }
  }
});
