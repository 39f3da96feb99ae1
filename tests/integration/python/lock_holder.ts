/**
 * This program takes a lock again and again. It prints `valid TOKEN TIME` whenever it believes that
 * it holds the lock, and `wrote TOKEN REVISION` after each fenced write.
 */

import { Client, type Lock, TrilogError } from "../../../lib/client/mod.ts";
import { sleep } from "../../../tools/harness/waiting.ts";

const client = await Client.connect({ bootstrap: Deno.args[0].split(",") });

/** The time is read first, so the lock was also valid at that time. */
function isValid(lock: Lock): boolean {
  const nowMs = Date.now();
  if (lock.signal.aborted) return false;
  console.log(`valid ${lock.token} ${nowMs}`);
  return true;
}

for (;;) {
  const lock = await client.lock("shared", { ttlMs: 4_000 });
  try {
    for (let round = 0; round < 5; round += 1) {
      isValid(lock);
      await sleep(50);
      if (!isValid(lock)) continue;
      const { revision } = await client.kv.set("last", "typescript", { fence: lock });
      console.log(`wrote ${lock.token} ${revision}`);
    }
  } catch (thrown) {
    if (!(thrown instanceof TrilogError)) throw thrown;
  }
  await lock.release();
  // Waiters form no queue, so the others need a head start.
  await sleep(700);
}
