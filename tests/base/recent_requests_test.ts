/** This test checks the table of recent requests that deduplicates retries. */

import { assertEquals } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { Prng } from "../../lib/base/prng.ts";
import { RecentRequests } from "../../lib/base/collections/recent_requests.ts";

const { requestMemoryMs, minRequestMemoryMs } = limits;
const CAPACITY = 20;

Deno.test("requests are refused and evicted by age and count, also after a restore", () => {
  const random = new Prng(1);
  let requests = new RecentRequests<number, { timeMs: number }>(CAPACITY);
  let model: [number, { timeMs: number }][] = [];
  let timeMs = 0;
  for (let id = 0; id < 5_000; id += 1) {
    timeMs += random.chance(0.01) ? requestMemoryMs / 2 : random.pick([0, 1_000, 5_000]);
    const hasRoom = model.length < CAPACITY || timeMs - model[0][1].timeMs > minRequestMemoryMs;
    assertEquals(requests.hasCapacity(timeMs), hasRoom);
    if (!hasRoom) continue;
    requests.remember(id, { timeMs });
    model.push([id, { timeMs }]);
    model = model.filter(([, answer]) => timeMs - answer.timeMs <= requestMemoryMs).slice(
      -CAPACITY,
    );
    assertEquals([...requests.entries()], model);
    if (!random.chance(0.02)) continue;
    requests = new RecentRequests(CAPACITY);
    for (const [id, answer] of model) requests.restore(id, answer);
  }
});
