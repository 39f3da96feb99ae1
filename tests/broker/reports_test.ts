/** These tests check when a broker reuses the replica lists of its previous heartbeat. */

import { assert, assertEquals } from "@std/assert";
import type { Hosting } from "../../lib/broker/replicas/hosting.ts";
import { ReplicaReports } from "../../lib/broker/links/reports.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("a heartbeat reuses the last lists while all partitions are quiescent, and is current otherwise", async () => {
  const clock = new VirtualClock();
  let activity: number | null = 1;
  const hosting = { closedCount: 0, size: 0, served: () => [], listed: () => [] };
  const reports = new ReplicaReports(
    hosting as unknown as Hosting,
    clock,
    () => activity,
    () => [],
  );
  const first = reports.lists();
  assert(reports.lists() === first);
  activity = null;
  assert(reports.lists() !== reports.lists(), "one is awake: its membership may be another");
  activity = 2;
  const second = reports.lists();
  assertEquals([reports.lists() === second, second === first], [true, false]);
  hosting.closedCount = 1;
  assert(reports.lists() !== second);
  const third = reports.lists();
  await clock.runTo(60_000);
  assert(reports.lists() !== third, "repairs begin while partitions rest");
});

Deno.test("a busy broker scans thousands of replicas about once a second, and after closing one", async () => {
  const clock = new VirtualClock();
  let scans = 0;
  const hosting = { closedCount: 0, size: 3_000, served: () => (scans += 1, []), listed: () => [] };
  const reports = new ReplicaReports(hosting as unknown as Hosting, clock, () => null, () => []);
  for (let heartbeat = 0; heartbeat < 20; heartbeat += 1) {
    reports.lists();
    await clock.run(50);
  }
  assertEquals(scans, 2);
  hosting.closedCount = 1;
  reports.lists();
  assertEquals(scans, 3);
});
