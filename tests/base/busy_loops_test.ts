/** This test checks that the system clock lets a busy loop's timers and network input through. */

import { assert } from "@std/assert";
import { BUSY_SLICE_MS } from "../../lib/base/async/busy_loops.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";

const WORK_MS = 10;
/** Load makes steps longer, so that fewer of them fit into these slices. */
const MAX_STEPS = 10 * BUSY_SLICE_MS / WORK_MS;

Deno.test("a busy loop that calls yieldIfBusy receives input and runs its timers", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  using sender = await Deno.connect(listener.addr);
  using receiver = await listener.accept();
  const seen = new Set<string>();
  const read = receiver.read(new Uint8Array(1)).then(() => seen.add("input"));
  const written = sender.write(new Uint8Array(1));
  systemClock.after(1, () => seen.add("timer"));
  for (let steps = 0; steps < MAX_STEPS && seen.size < 2; steps += 1) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, WORK_MS);
    await systemClock.yieldIfBusy?.();
  }
  assert(seen.size === 2, `the loop saw only [${[...seen]}]`);
  await Promise.all([read, written]);
});
