/** This test runs the comparison of `deno task suite kafka-gaps`, without writing its table. */

import { assertEquals } from "@std/assert";
import { withHarness } from "../../../tools/harness/harness.ts";
import { CLIENTS, titleOf } from "./gaps/clients.ts";
import { canRunKafka, compareClients } from "./gaps/comparison.ts";
import { sweepCases } from "../../runner/sweeps.ts";

/** The sample has Kafka's own client, both generations of librdkafka, and one with an old Fetch. */
const clients = sweepCases(
  CLIENTS,
  ({ name }) => ["Java", "librdkafka", "kafka-go"].includes(name),
);

Deno.test(
  "every Kafka client reads past aborts and compaction gaps at least as well as on Kafka",
  { ignore: !canRunKafka() },
  async (test) => {
    const { table, faults, skipped } = await withHarness((harness) =>
      compareClients(harness, clients)
    );
    console.log(table);
    for (const client of skipped) {
      await test.step({ name: titleOf(client), ignore: true, fn() {} });
    }
    assertEquals(faults, []);
  },
);
