/**
 * This test runs more producers against a real broker than the first release could track in one
 * partition.
 */

import { assertEquals } from "@std/assert";
import { TestBrokers } from "./cluster.ts";
import { sentBy } from "../partition/support.ts";

const PRODUCERS = 4_500;
const AT_ONCE = 500;

Deno.test("4,500 producers that take turns writing to one partition have no message refused", async () => {
  await using cluster = await TestBrokers.hosting(1);
  for (const sequence of [0, 1]) {
    for (let from = 0; from < PRODUCERS; from += AT_ONCE) {
      await Promise.all(Array.from(
        { length: AT_ONCE },
        (_, at) => cluster.produce("b1", sentBy(from + at, sequence)),
      ));
    }
  }
  assertEquals(cluster.partition("b1")!.machine.endOffset, 2 * PRODUCERS);
});
