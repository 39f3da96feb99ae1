/** These tests check what `trilog topic describe` shows if the leaders of partitions fail. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { readPartitionDetails } from "../../lib/cli/topic/partition_details.ts";

const ROWS = [0, 1, 2].map((partition) => ({
  topic: "t",
  partition,
  startOffset: 0,
  endOffset: 5,
}));

/** Returns a client for which the first partitions have no leader. */
function clientWith(leaderlessCount: number) {
  return {
    offset: (_topic: string, partition: number, at: string) =>
      partition < leaderlessCount
        ? Promise.reject(new TrilogError("unavailable", "Cannot read t: it has no leader"))
        : Promise.resolve(at === "latest" ? 9 : 0),
    partitionRequest: () => Promise.resolve({ last: null }),
  };
}

Deno.test("offsets that are out of date come with one warning", async () => {
  const { partitions, warning } = await readPartitionDetails(clientWith(2), ROWS);
  assertEquals(partitions.map(({ endOffset }) => endOffset), [5, 5, 9]);
  assertEquals(
    warning,
    "warning: the offsets and compactions of 2 partitions may be out of date. " +
      "Cannot read t: it has no leader",
  );
});

Deno.test("brokers of a release without compaction cause no warning", async () => {
  assertEquals((await readPartitionDetails(clientWith(0), ROWS)).warning, null);
});
