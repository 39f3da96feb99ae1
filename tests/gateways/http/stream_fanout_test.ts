/** This test checks that one large event reaches many streams of the HTTP server. */

import { assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { listening } from "./listening.ts";

Deno.test("streams that all send a large event at once keep their connections", async () => {
  const event = "a".repeat(limits.valueBytes);
  const count = limits.httpUnreadBytes / event.length + 8;
  const allOpen = Promise.withResolvers<void>();
  let open = 0;
  async function* parts() {
    if ((open += 1) === count) allOpen.resolve();
    await allOpen.promise;
    yield event;
  }
  await using server = await listening(() =>
    Promise.resolve({ status: 200, headers: {}, body: ":", parts: parts() })
  );
  const receivedBytes = async () => {
    const response = await fetch(`http://127.0.0.1:${server.port}/watch`);
    return (await response.bytes()).length;
  };
  const received = await Promise.all(
    Array.from({ length: count }, () => receivedBytes().catch(() => 0)),
  );
  assertEquals(received, received.map(() => 1 + event.length));
});
