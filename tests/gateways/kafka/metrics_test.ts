/** This test checks that a broker's traffic metrics count the requests of Kafka's clients. */

import { assertEquals } from "@std/assert";
import { metricsMethod } from "../../../lib/protocol/mod.ts";
import { batchOf } from "../../partition/support.ts";
import { withClient } from "./world.ts";

withClient.test(
  "the metrics count what a Kafka client produces and fetches",
  async (client, world) => {
    await client.produce(batchOf(3));
    await client.fetch(0);
    const { families } = await world.brokers.call("b1", metricsMethod, { asker: "test" });
    const totals = ["produced_messages", "produced_batches", "fetch_requests", "fetched_batches"]
      .map((name) => families.find((one) => one.name === `trilog_${name}_total`)!.samples[0].value);
    assertEquals(totals, [3, 1, 1, 1]);
  },
);
