/** This test checks which of Kafka's settings depend on the cluster's number of replicas. */

import { assertEquals, assertThrows } from "@std/assert";
import {
  changedConfig,
  defaultConfig,
  effectiveValue,
} from "../../../lib/gateways/kafka/settings/configs.ts";

Deno.test("min.insync.replicas may be three only with five replicas", () => {
  const name = "min.insync.replicas";
  const set = (replicationFactor: number, value: string) =>
    changedConfig(defaultConfig({ defaultRetentionMs: 0, replicationFactor }), [{ name, value }]);
  assertEquals(effectiveValue(set(5, "3"), name), "3");
  assertEquals(effectiveValue(set(5, "2"), name), "3", "what holds is shown");
  assertThrows(() => set(5, "4"), Error, "is not supported");
  assertThrows(() => set(3, "3"), Error, "is not supported");
});
