/** These tests check the order in which scrubbing reads the logs of a process. */

import { assertEquals } from "@std/assert";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import type { ReplicaContext } from "../../../lib/consensus/multiraft/replica_context.ts";
import { DEFAULT_SCRUB_OPTIONS, Scrubber } from "../../../lib/consensus/multiraft/repair/scrub.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

Deno.test("a log that grows faster than it is scrubbed does not starve the other logs", async () => {
  const clock = new VirtualClock();
  const reads: string[] = [];
  const replicaOf = (group: string, endIndex: () => number) => {
    const store = { firstIndex: () => 1, lastIndex: () => endIndex() - 1 };
    const read = (index: number) => (reads.push(`${group} ${index}`), [{ index }]);
    return [
      group,
      {
        group,
        store,
        machine: {},
        repair: { read },
        corruptIndexes: new Set(),
      } as unknown as Replica,
    ] as const;
  };
  const groups = new Map([
    replicaOf("busy", () => 3 + 2 * reads.length),
    replicaOf("quiet", () => 2),
  ]);
  const context = { clock } as unknown as ReplicaContext<Replica>;
  new Scrubber(context, groups, DEFAULT_SCRUB_OPTIONS, () => false).start();
  await clock.settle(sleep(clock, 2_000));
  assertEquals(reads, ["busy 1", "busy 2", "quiet 1"]);
});
