/** `trilog job retry` and `cancel` learn when a lost response has made their count too low. */

import { assertEquals } from "@std/assert";
import { changeJobsMethod } from "../../lib/protocol/mod.ts";
import { smallScenario } from "../coordinator/jobs/results/scenario.ts";

Deno.test("a count is uncertain only if the repeated request finds its jobs changed", () =>
  smallScenario(async ({ client }) => {
    const queue = client.queue("mail", { partitions: 1, history: false });
    const request = client.partitionRequest.bind(client);
    const cancel = async (loses: "nothing" | "request" | "response") => {
      const { address } = await queue.add(1);
      client.partitionRequest = async (topic, partition, method, fields, options) => {
        if (method === changeJobsMethod && loses !== "nothing") {
          if (loses === "response") await request(topic, partition, method, fields, options);
          options.onUnknownOutcome();
        }
        return await request(topic, partition, method, fields, options);
      };
      let isUncounted = false;
      const onUncounted = () => isUncounted = true;
      const { count } = await client.jobs("mail").change("cancel", address, {}, { onUncounted });
      return [count, isUncounted];
    };
    assertEquals(await cancel("nothing"), [1, false]);
    assertEquals(await cancel("request"), [1, false]);
    assertEquals(await cancel("response"), [0, true]);
  }));
