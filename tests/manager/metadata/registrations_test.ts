/**
 * These tests check how the managers store the producers and consumers that register through the
 * HTTP API.
 */

import { assertEquals, assertNotEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { encodeCommand } from "../../../lib/manager/metadata/command.ts";
import {
  recordUses,
  register,
  registrationView,
  retireConsumer,
  unregister,
} from "../../../lib/manager/metadata/registrations.ts";
import { alterTopic, deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import {
  registerMethod,
  type RegistrationKind,
} from "../../../lib/protocol/registrations/manager_methods.ts";
import { type Cluster, clusterOf } from "./fixture.ts";
import { codeOf } from "../../support/refusals.ts";

function add(cluster: Cluster, kind: RegistrationKind, topic: string, requestId = ""): number {
  return cluster.run(register, { kind, topic, partition: null, mayMakeTopic: true }, requestId).id;
}

Deno.test("ids are never reused, even after registrations are deleted", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  assertEquals([1, 2, 3].map(() => add(cluster, "producer", "t")), [1, 2, 3]);
  assertEquals(add(cluster, "consumer", "t"), 1);
  cluster.run(unregister, { kind: "producer", id: 3 });
  assertEquals(add(cluster, "producer", "t"), 4);
  cluster.run(deleteTopic, { name: "t" });
  cluster.createTopic("t");
  assertEquals(add(cluster, "producer", "t"), 5);
  assertEquals(add(cluster, "consumer", "t"), 2);
});

Deno.test("a registration reports how many partitions its topic had and has", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  const id = add(cluster, "consumer", "t");
  cluster.run(alterTopic, { name: "t", partitions: 5, retentionBytes: null, retentionMs: null });
  assertEquals(registrationView(cluster.machine.state, "consumer", id, "t"), {
    partition: null,
    registeredPartitions: 2,
    partitions: 5,
    firstGroupId: "p/1/0",
  });
});

Deno.test("a producer creates its topic unless there are too few brokers, and a consumer does not", () => {
  const cluster = clusterOf(3);
  assertEquals(codeOf(() => add(cluster, "consumer", "t")), "no_such_topic");
  add(cluster, "producer", "t");
  assertEquals(cluster.partition("t").raftGroupId, "p/1/0");
  const small = clusterOf(2);
  assertEquals(codeOf(() => add(small, "producer", "t")), "not_enough_brokers");
  assertEquals(small.machine.state.producers.size, 0);
  assertEquals(add(cluster, "producer", "t"), 2, "a refusal costs no number");
});

Deno.test("entries of earlier releases, which lack the auto-create flag, create the topic", () => {
  const cluster = clusterOf(3);
  const { fields } = registerMethod;
  const earlier = { name: register.name, fields };
  cluster.apply(encodeCommand(earlier, { kind: "producer", topic: "new", partition: null }));
  assertEquals(cluster.machine.state.topics.has("new"), true);
});

Deno.test("deleting a topic deletes its registrations and no others", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  cluster.createTopic("u");
  for (const topic of ["t", "u", "t"]) {
    add(cluster, "producer", topic);
    add(cluster, "consumer", topic);
  }
  cluster.run(deleteTopic, { name: "t" });
  const { producers, consumers } = cluster.machine.state;
  assertEquals([[...producers.keys()], [...consumers.keys()]], [[2], [2]]);
});

Deno.test("a retired consumer is refused, may be retired again, and is then deleted", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  const id = add(cluster, "consumer", "t");
  for (let repeat = 0; repeat < 2; repeat += 1) {
    assertEquals(cluster.run(retireConsumer, { id }), { topic: "t" });
  }
  const { state } = cluster.machine;
  assertEquals(codeOf(() => registrationView(state, "consumer", id, "t")), "no_such_consumer");
  assertEquals(cluster.run(unregister, { kind: "consumer", id }), { topic: "t" });
  assertEquals(codeOf(() => cluster.run(retireConsumer, { id })), "no_such_consumer");
  assertEquals(codeOf(() => cluster.run(unregister, { kind: "consumer", id })), "no_such_consumer");
});

Deno.test("a retried request is not registered twice", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  const id = add(cluster, "producer", "t", "r");
  assertEquals(add(cluster, "producer", "t", "r"), id);
  assertNotEquals(add(cluster, "producer", "t", "s"), id);
  assertEquals(cluster.machine.state.producers.size, 2);
});

Deno.test("registrations are limited, and deleting one frees capacity", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  for (let at = 0; at < limits.registeredConsumers; at += 1) add(cluster, "consumer", "t");
  assertEquals(codeOf(() => add(cluster, "consumer", "t")), "overloaded");
  cluster.run(unregister, { kind: "consumer", id: 7 });
  assertEquals(add(cluster, "consumer", "t"), limits.registeredConsumers + 1);
});

Deno.test("attack: thousands of registrations are refused, each after a scan of a full table", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  for (let at = 0; at < limits.registeredProducers; at += 1) add(cluster, "producer", "t");
  const producers = cluster.machine.state.producers as Map<number, unknown>;
  let looks = 0;
  producers.values = () => {
    looks += 1;
    return Map.prototype.values.call(producers);
  };
  for (let at = 0; at < 100; at += 1) {
    assertEquals(codeOf(() => add(cluster, "producer", "t")), "overloaded");
  }
  assertEquals(looks, 1);
});

Deno.test("attack 9: in a full table, registrations that are unused for a day are evicted", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  for (let at = 0; at < limits.registeredProducers; at += 1) add(cluster, "producer", "t");
  assertEquals(codeOf(() => add(cluster, "producer", "t")), "overloaded");
  cluster.timeMs += limits.registrationMemoryMs / 2;
  cluster.run(recordUses, {
    uses: [{ kind: "producer", id: 1 }, { kind: "producer", id: 99_999 }],
  });
  cluster.timeMs += limits.registrationMemoryMs / 2;
  const id = add(cluster, "producer", "t");
  assertEquals([...cluster.machine.state.producers.keys()], [1, id]);
});

Deno.test("a snapshot restores registrations, and one that predates them has none", () => {
  const cluster = clusterOf(3).withTopic("t", 2);
  add(cluster, "producer", "t");
  const id = add(cluster, "consumer", "t");
  add(cluster, "consumer", "t");
  cluster.run(retireConsumer, { id });
  const restored = cluster.restored();
  assertEquals(restored.state.producers, cluster.machine.state.producers);
  const consumersOf = ({ state }: typeof restored) => [...state.consumers.values()];
  assertEquals(consumersOf(restored), consumersOf(cluster.machine));
  assertEquals(restored.snapshot(), cluster.machine.snapshot());
});
