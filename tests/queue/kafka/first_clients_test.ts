/** Clients that reach a broker before it has heard from the managers. */

import { assert } from "@std/assert";
import { apis } from "../../../lib/queue/kafka/messages/mod.ts";
import { KafkaWorld } from "./world.ts";

Deno.test("a broker that has just started offers what the cluster's level has", async () => {
  await using world = await KafkaWorld.start(1);
  world.level = 1;
  world.onLevelAsked = () =>
    queueMicrotask(() => {
      world.level = 2;
      world.levelHeard.resolve();
    });
  using client = await world.client("b1");
  const { apiKeys } = await client.ask("ApiVersions", 0, {});
  assert(apiKeys.some(({ apiKey }) => apiKey === apis.EndTxn.key));
});
