/** These tests check when a process collects garbage near its budget, and when it counts as full. */

import { assert, assertEquals } from "@std/assert";
import { bodyRoom } from "../../lib/broker/memory/body_room.ts";
import { ProcessGuard } from "../../lib/broker/memory/process_guard.ts";
import { VirtualClock } from "../support/virtual_time.ts";

const MIB = 2 ** 20;

/** The sizes of the returned process are in MiB, and its budget is 200 MiB. */
function guarded() {
  const clock = new VirtualClock();
  const process = { fixed: 60, live: 10, garbage: 0, young: 0, free: 0, collections: 0 };
  const collect = () => {
    process.garbage = process.free = 0;
    process.collections += 1;
  };
  const usage = () => ({
    residentBytes: (process.fixed + process.free + process.live + process.garbage + process.young) *
      MIB,
    allocatedBytes: (process.live + process.garbage + process.young) * MIB,
  });
  const collector = { collectYoung: () => process.young = 0, collectAll: collect, shrink: collect };
  const guard = new ProcessGuard({ usage, collector }, 200 * MIB, clock);
  guard.start(() => {});
  return { clock, process, guard, makeRoom: bodyRoom({ usage, collector }, 200 * MIB) };
}

Deno.test("garbage is collected only near the budget, and never makes a process full", async () => {
  const { clock, process, guard } = guarded();
  process.garbage = 70;
  await clock.run(5_000);
  assertEquals(process.collections, 0);
  process.garbage = 125;
  await clock.run(500);
  assertEquals([process.collections, process.garbage], [1, 0]);
  assert(guard.fillRatio < 0.85);
});

Deno.test("a process is full while too much survives, and notices what has been freed", async () => {
  const { clock, process, guard } = guarded();
  process.live = 125;
  await clock.run(500);
  assert(guard.fillRatio >= 1);
  [process.live, process.garbage] = [25, 100];
  await clock.run(6_000);
  assert(guard.fillRatio < 0.85);
});

Deno.test("pages that the allocator keeps cause neither refusals nor endless collections", async () => {
  const { clock, process, guard } = guarded();
  process.fixed = 180;
  await clock.run(60_000);
  assertEquals(process.collections, 1);
  assert(guard.fillRatio < 0.85);
});

Deno.test("a long collection delays the next one, unless the process is about to be killed", async () => {
  const { clock, process, guard } = guarded();
  process.garbage = 100;
  await clock.run(500);
  guard.pauseMs = 1_000;
  process.garbage = 100;
  await clock.run(1_000);
  assertEquals(process.collections, 1);
  process.garbage = 125;
  await clock.run(100);
  assertEquals(process.collections, 2);
});

Deno.test("young garbage causes no full collection", async () => {
  const { clock, process } = guarded();
  process.fixed = 165;
  await clock.run(500);
  for (let round = 0; round < 10; round += 1) {
    process.young = 15;
    await clock.run(500);
    assertEquals([process.collections, process.young], [1, 0]);
  }
});

Deno.test("garbage in pages that are resident anyway is left to V8", async () => {
  const { clock, process } = guarded();
  process.fixed = 145;
  await clock.run(500);
  [process.fixed, process.garbage] = [115, 30];
  await clock.run(5_000);
  assertEquals(process.collections, 1);
  process.garbage = 36;
  await clock.run(500);
  assertEquals(process.collections, 2);
});

Deno.test("a very large body gets the room of garbage, and is refused if that is too little", () => {
  const { process, makeRoom } = guarded();
  process.garbage = 60;
  assertEquals([makeRoom(5 * MIB), process.collections], [true, 0]);
  assertEquals([makeRoom(10 * MIB), process.collections], [true, 1]);
  assertEquals([makeRoom(15 * MIB), makeRoom(15 * MIB), process.collections], [false, false, 2]);
});

Deno.test("a very large body gets the room of the free pages that an earlier one has left", () => {
  const { process, makeRoom } = guarded();
  for (const collections of [1, 2, 3]) {
    process.free = 60;
    assertEquals([makeRoom(10 * MIB), process.collections], [true, collections]);
  }
});
