/** These tests check that the protocols of a small server share its throttle. */

import { assertEquals } from "@std/assert";
import { ByteReservations } from "../../lib/base/load/byte_reservations.ts";
import { separateLine } from "../../lib/base/load/request_throttle.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("a burst of requests that wait long leaves a turn for one that waits briefly", async () => {
  const clock = new VirtualClock();
  const { signal } = new AbortController();
  // Four requests have a turn at a time, and each turn lasts until it expires.
  const throttle = new ByteReservations(clock, 4, 1_000);
  const waitForTurn = separateLine(clock, throttle, 9_500);
  const burst = Array.from({ length: 60 }, () => waitForTurn(1, signal));
  await clock.run(100);
  const brief = throttle.reserveWithin(2_500, 1, signal);
  await clock.run(9_500);
  assertEquals(await brief !== null, true);
  assertEquals((await Promise.all(burst)).filter((turn) => turn !== null).length, 39);
  await clock.run(1_000);
  const later = Array.from({ length: 4 }, () => waitForTurn(1, signal));
  await clock.run(1);
  assertEquals((await Promise.all(later)).includes(null), false);
});
