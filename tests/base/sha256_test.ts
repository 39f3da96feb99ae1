/** These tests compare trilog's SHA-256 of short inputs with that of the runtime. */

import { assertEquals } from "@std/assert";
import { createHash, createHmac } from "node:crypto";
import { hexOf } from "../../lib/base/encoding/bytes.ts";
import { hmacSha256, truncatedSha256 } from "../../lib/base/encoding/sha256.ts";

const inputs = Array.from(
  { length: 200 },
  (_, length) => Uint8Array.from({ length }, (_, at) => at * 151 + length * 17),
);

Deno.test("the truncated hash equals the runtime's at every length", () => {
  for (const input of inputs) {
    const expected = createHash("sha256").update(input).digest("hex").slice(0, 32);
    assertEquals(hexOf(truncatedSha256(input)), expected);
  }
});

Deno.test("the HMAC equals the runtime's at every length of key and message", () => {
  for (const [at, message] of inputs.entries()) {
    for (const key of [inputs[0], inputs[32], inputs[at], inputs[199 - at]]) {
      const expected = createHmac("sha256", key).update(message).digest("hex");
      assertEquals(hexOf(hmacSha256(key, message)), expected);
    }
  }
});
