/** This test checks how the client counts the open jobs of a work group. */

import { assertEquals } from "@std/assert";
import type { Client } from "../../../lib/client/client.ts";
import { describeWork } from "../../../lib/client/jobs/work_groups.ts";
import {
  describeWorkMethod,
  listOffsetsMethod,
  lostOffsetsMethod,
} from "../../../lib/protocol/mod.ts";

Deno.test("offsets that a recovery has skipped do not count as open jobs", async () => {
  const sharePartition = { topic: "t", partition: 0, next: 20, waiting: 1, delayed: 0, taken: 1 };
  const responses = {
    [describeWorkMethod.name]: { lanes: [sharePartition] },
    [listOffsetsMethod.name]: { offset: 1_000_005 },
    [lostOffsetsMethod.name]: { ranges: [{ from: 3, to: 9 }, { from: 30, to: 1_000_000 }] },
  };
  const partitionRequest = (_topic: string, _partition: number, { name }: { name: string }) =>
    Promise.resolve(responses[name]);
  const work = await describeWork({ partitionRequest } as unknown as Client, "g");
  assertEquals(work?.lanes.map(({ open }) => open), [2 + 10 + 5]);
});
