/** This test checks that decoding a large Kafka assignment is deterministic. */

import { assertEquals } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { assignedPartitions } from "../../../lib/protocol/groups/kafka_assignment.ts";
import { assignmentOf } from "../../manager/kafka_group_fixture.ts";

Deno.test("attack: managers decode a large assignment differently, depending on their stack depth", () => {
  const count = 120_000;
  const numbers = new Uint8Array(4 * (1 + count));
  new DataView(numbers.buffer).setInt32(0, count);
  const head = assignmentOf().slice(0, -4);
  const assignment = concatBytes([head, numbers]);
  const readAt = (depth: number): number =>
    depth === 0 ? assignedPartitions("consumer", assignment).length : readAt(depth - 1);
  assertEquals([readAt(0), readAt(1_000)], [count, count]);
});
