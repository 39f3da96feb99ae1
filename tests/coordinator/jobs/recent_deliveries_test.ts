/** These tests check the in-memory records of who recently received a job or fetched a message. */

import { assertEquals } from "@std/assert";
import { Trace } from "../../../lib/broker/monitoring/tracing.ts";
import { RecentDeliveries } from "../../../lib/coordinator/jobs/dispatch/workers.ts";

Deno.test("a job's workers are remembered in their order, until many others have followed", () => {
  const handOuts = new RecentDeliveries();
  const note = (offset: number, client: string) =>
    handOuts.record({ sharePartition: 1, offset }, { client, host: "h" }, 0);
  for (let offset = 100; offset < 10_099; offset += 1) note(offset, "early");
  note(7, "first");
  note(7, "second");
  const clientsOf = (sharePartition: number, offset: number) =>
    handOuts.of({ sharePartition, offset }).map(({ client }) => client);
  assertEquals([clientsOf(1, 7), clientsOf(2, 7), clientsOf(1, 100)], [
    ["first", "second"],
    [],
    [],
  ]);
});

Deno.test("a reader that moves forward has fetched a message once, and one that rewinds twice", () => {
  let nowMs = 0;
  const trace = new Trace({ wallMs: () => nowMs += 1 });
  trace.recordFetched(0, 10, "billing", "h:1");
  trace.recordFetched(10, 20, "billing", "h:1");
  trace.recordFetched(15, 20, "billing", "h:1");
  trace.recordFetched(20, 20, "idle", "h:2");
  const timesOf = (offset: number) => trace.describe(offset, 1).receivers.length;
  assertEquals([5, 14, 15, 20].map(timesOf), [1, 1, 2, 0]);
  for (let other = 0; other < 100; other += 1) {
    trace.recordFetched(20 + other, 21 + other, "billing", "h:1");
    trace.recordFetched(0, 1, `passing ${other}`, "h:3");
  }
  assertEquals(trace.describe(119, 1).receivers.map(({ client }) => client), ["billing"]);
});
