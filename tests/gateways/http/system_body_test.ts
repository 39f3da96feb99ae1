/** These tests check what a request keeps of a body that has been read. */

import { assertEquals } from "@std/assert";
import { Readable } from "node:stream";
import { bodyOf } from "../../../lib/gateways/http/server/system_body.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

Deno.test("no listener of a request keeps its body, because an idle connection may keep the request", async () => {
  const chunks = [new Uint8Array(2), new Uint8Array(3)];
  const request = Object.assign(Readable.from(chunks), { headers: { "content-length": "5" } });
  const limits = { clock: new VirtualClock(), maxBytes: 5, arrivalMs: 1_000, reserve: () => true };
  const reading = bodyOf(request, limits);
  const listeners = () => request.eventNames().flatMap((name) => request.listeners(name));
  const whileReading = listeners();
  assertEquals((await reading).length, 5);
  assertEquals(listeners().filter((listener) => whileReading.includes(listener)), []);
  // An error without a listener would end the process.
  request.emit("error", new Error("the connection was reset"));
});
