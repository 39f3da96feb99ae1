import { assertEquals } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { Prng } from "../../lib/base/prng.ts";
import { RecentRequests } from "../../lib/base/recent_requests.ts";

const { requestMemoryMs, requestLeastMemoryMs } = limits;
const MOST = 20;

Deno.test("requests are refused and forgotten by age and number, also after a restore", () => {
  const random = new Prng(1);
  let requests = new RecentRequests<number, { timeMs: number }>(MOST);
  let model: [number, { timeMs: number }][] = [];
  let timeMs = 0;
  for (let id = 0; id < 5_000; id += 1) {
    timeMs += random.chance(0.01) ? requestMemoryMs / 2 : random.pick([0, 1_000, 5_000]);
    const hasRoom = model.length < MOST || timeMs - model[0][1].timeMs > requestLeastMemoryMs;
    assertEquals(requests.hasRoom(timeMs), hasRoom);
    if (!hasRoom) continue;
    requests.remember(id, { timeMs });
    model.push([id, { timeMs }]);
    model = model.filter(([, answer]) => timeMs - answer.timeMs <= requestMemoryMs).slice(-MOST);
    assertEquals([...requests.entries()], model);
    if (!random.chance(0.02)) continue;
    requests = new RecentRequests(MOST);
    for (const [id, answer] of model) requests.restore(id, answer);
  }
});
