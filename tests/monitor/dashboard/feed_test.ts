/** These tests check a page's event stream: the snapshot, the changes, and reconnection. */

import { VirtualClock } from "../../support/virtual_time.ts";
import { assert, assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import type { Client } from "../../../lib/client/client.ts";
import { Feed } from "../../../lib/monitor/dashboard/feed.ts";
import { cluster, partition } from "../../manager/status_fixture.ts";
import { clientOf } from "./managers.ts";

/** Returns a client of a cluster that gains one message with each poll. */
function busyClient(): Client {
  let endOffset = 0;
  const grown = () => partition({ startOffset: 0, endOffset: endOffset += 1 });
  return clientOf(() => cluster({ partitions: [grown()] }));
}

/** The feed of a manager of that cluster, on virtual time. */
class Manager {
  readonly clock = new VirtualClock(10_000);
  private readonly client = busyClient();
  private readonly feed = new Feed({
    client: this.client,
    clock: this.clock,
    logger: silentLogger,
    name: "m1",
    operations: false,
  });

  /**
   * Opens a page. Each `next` returns the kinds and ids of the events received since the previous
   * call.
   */
  open(lastId: number | null = null) {
    const page = this.feed.watch(lastId, new AbortController().signal, () => true);
    return {
      next: async () => {
        const { value } = await this.clock.settle(page.next());
        const events = (value ?? "").matchAll(/^event: (\w+)\nid: (\d+)$/gm);
        return [...events].map(([, kind, id]) => ({ kind, id: Number(id) }));
      },
      [Symbol.dispose]: () => void page.return(),
    };
  }

  [Symbol.dispose](): void {
    this.client.close();
  }
}

Deno.test("a page that connects again gets the changes that it missed, or another snapshot", async () => {
  using manager = new Manager();
  const { clock } = manager;
  /** Returns the kinds and ids of the first events that a page receives. */
  const watch = async (lastId: number | null) => {
    using page = manager.open(lastId);
    return await page.next();
  };
  const [{ kind, id }] = await watch(null);
  assertEquals(kind, "snapshot");
  await clock.run(3_000);
  const missed = await watch(id);
  assertEquals(missed.map(({ kind }) => kind), missed.map(() => "changes"));
  assertEquals(missed.map(({ id }) => id), missed.map((_, at) => id + 1 + at));
  // An id that is too old, or is from another process, gets a snapshot.
  await clock.run(50_000);
  assertEquals((await watch(id)).map(({ kind }) => kind), ["snapshot"]);
  assertEquals((await watch(7)).map(({ kind }) => kind), ["snapshot"]);
});

Deno.test("updates that take long to build are sent less often", async () => {
  using manager = new Manager();
  const { clock } = manager;
  // Each event reads the wall clock, which is made to cost 100 ms.
  const { monotonicMs, wallMs } = clock;
  let busyMs = 0;
  clock.wallMs = () => wallMs.call(clock) + (busyMs += 100);
  clock.monotonicMs = () => monotonicMs.call(clock) + busyMs;
  using page = manager.open();
  await page.next();
  await clock.runTo(30_000);
  const share = busyMs / (30_000 + busyMs);
  assert(busyMs > 0 && share < 0.15, `${Math.round(100 * share)} % of the time`);
});

Deno.test("a manager that was paused soon sends updates again", async () => {
  using manager = new Manager();
  const { clock } = manager;
  const { monotonicMs, wallMs } = clock;
  let stoppedMs = 0;
  let clockReads = 0;
  // Each event reads the wall clock. The tenth read pauses the process for a minute.
  clock.wallMs = () => {
    if (clockReads === 10) stoppedMs = 60_000;
    clockReads += 1;
    return wallMs.call(clock) + stoppedMs;
  };
  clock.monotonicMs = () => monotonicMs.call(clock) + stoppedMs;
  using page = manager.open();
  await page.next();
  await clock.runTo(30_000);
  assert(clockReads > 20, `${clockReads} looks`);
});

Deno.test("a page that reads slowly misses no change", async () => {
  using manager = new Manager();
  const { clock } = manager;
  using page = manager.open();
  const next = async () => (await page.next()).map(({ id }) => id);
  const [first] = await next();
  await clock.run(3_000);
  const missed = await next();
  assert(missed.length > 1, "several changes came while the page did not read");
  assertEquals(missed, missed.map((_, at) => first + 1 + at));
});

Deno.test("a page hears from its server while the managers do not answer, and learns the state's age", async () => {
  const clock = new VirtualClock(10_000);
  const client = clientOf(cluster);
  const feed = new Feed({ client, clock, logger: silentLogger, name: "m1", operations: false });
  const page = feed.watch(null, new AbortController().signal, () => true);
  await clock.settle(page.next());
  client.managers.request = () => new Promise(() => {});
  await clock.run(30_000);
  const { value } = await clock.settle(page.next());
  const updates = [...value!.matchAll(/^data: (.*)$/gm)].map(([, data]) => JSON.parse(data));
  assert(updates.slice(1).every(({ nowMs }, at) => nowMs - updates[at].nowMs <= 1_500));
  const { nowMs, observedMs } = updates.at(-1);
  assert(updates.length > 20 && nowMs - observedMs > 28_000, `${updates.length} updates`);
  await page.return();
  client.close();
});
