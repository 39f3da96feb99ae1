/** The stream of a page: a snapshot, then changes, and what a page that connects again gets. */

import { VirtualClock } from "../../virtual_time.ts";
import { assert, assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logger.ts";
import type { Client } from "../../../lib/queue/client/client.ts";
import { Feed } from "../../../lib/tools/dashboard/feed.ts";
import { cluster, partition } from "../../queue/manager/status_fixture.ts";
import { clientOf } from "./managers.ts";

/** A cluster that gets a message with each look at it. */
function busyClient(): Client {
  let endOffset = 0;
  const grown = () => partition({ startOffset: 0, endOffset: endOffset += 1 });
  return clientOf(() => cluster({ partitions: [grown()] }));
}

/** The feed of a manager of such a cluster, on virtual time. */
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

  /** A page: each `next` gives the kinds and numbers of the events that it has got since. */
  open(lastId: number | null = null) {
    const page = this.feed.watch(lastId, new AbortController().signal);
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
  /** The kinds and numbers of the first events that a page gets. */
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
  // Too long ago, and of another process.
  await clock.run(50_000);
  assertEquals((await watch(id)).map(({ kind }) => kind), ["snapshot"]);
  assertEquals((await watch(7)).map(({ kind }) => kind), ["snapshot"]);
});

Deno.test("news that take long to put together come less often", async () => {
  using manager = new Manager();
  const { clock } = manager;
  // Each event takes its time from the wall clock: that costs 100 ms here.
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

Deno.test("a manager that was stopped for a while soon has news again", async () => {
  using manager = new Manager();
  const { clock } = manager;
  const { monotonicMs, wallMs } = clock;
  let stoppedMs = 0;
  let looks = 0;
  // Each event takes its time from the wall clock: the process is stopped for a minute at the tenth.
  clock.wallMs = () => {
    if (looks === 10) stoppedMs = 60_000;
    looks += 1;
    return wallMs.call(clock) + stoppedMs;
  };
  clock.monotonicMs = () => monotonicMs.call(clock) + stoppedMs;
  using page = manager.open();
  await page.next();
  await clock.runTo(30_000);
  assert(looks > 20, `${looks} looks`);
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
