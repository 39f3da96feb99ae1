/** This test runs the comparison of `deno task kafka:gaps`, without writing its table. */

import { assertEquals } from "@std/assert";
import { withHarness } from "../e2e/harness.ts";
import { titleOf } from "./kafka/gaps/clients.ts";
import { canRunKafka, compareClients } from "./kafka/gaps/comparison.ts";

Deno.test(
  "every Kafka client reads past aborts and compaction gaps at least as well as on Kafka",
  { ignore: !canRunKafka() },
  async (test) => {
    const { table, faults, skipped } = await withHarness(compareClients);
    console.log(table);
    for (const client of skipped) {
      await test.step({ name: titleOf(client), ignore: true, fn() {} });
    }
    assertEquals(faults, []);
  },
);
