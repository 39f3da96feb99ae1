/** These tests check how the managers store the options of topics. */

import { assertEquals, assertThrows } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import {
  configureTopic,
  createConfiguredTopic,
  deletedTopics,
} from "../../../lib/manager/metadata/topic_options.ts";
import { deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import { assignmentsView } from "../../../lib/manager/metadata/views.ts";
import { AUTO_CREATE, UNTIL_DONE } from "../../../lib/protocol/topics/topic_options.ts";
import { clusterOf, unlimited } from "./fixture.ts";

const newTopic = { name: "t", partitions: 1, settings: unlimited };
const untouched = { name: "t", retentionBytes: null, retentionMs: null };

Deno.test("a topic's options are stored, changed individually, and deleted with the topic", () => {
  const cluster = clusterOf(3);
  const options = () => cluster.machine.state.topicOptions.get("t");
  const compact = { name: "cleanup.policy", value: "compact" };
  const segments = { name: "segment.bytes", value: "1048576" };
  cluster.run(createConfiguredTopic, { ...newTopic, options: [segments, compact] });
  assertEquals(options(), [compact, segments]);
  const changes = [{ name: "segment.bytes", value: null }, { name: "segment.ms", value: "5" }];
  cluster.run(configureTopic, { ...untouched, retentionMs: 9, options: changes });
  assertEquals(options(), [compact, { name: "segment.ms", value: "5" }]);
  assertEquals(cluster.machine.state.topics.get("t")?.settings, { ...unlimited, retentionMs: 9 });
  const restored = cluster.restored();
  assertEquals(restored.state.topicOptions, cluster.machine.state.topicOptions);
  cluster.run(deleteTopic, { name: "t" });
  assertEquals(options(), undefined);
});

Deno.test("a snapshot without options has the format of earlier releases", () => {
  const cluster = clusterOf(3);
  const names = () =>
    (unpack(cluster.machine.snapshot().subarray(1)) as Packable[][]).map(([name]) => name);
  cluster.createTopic("t");
  assertEquals(names().includes("topic_options"), false);
  const options = [{ name: "a", value: "b" }];
  cluster.run(configureTopic, { ...untouched, options });
  assertEquals(names().includes("topic_options"), true);
});

Deno.test("the auto-create option of a topic outlives its deletion", () => {
  const cluster = clusterOf(3);
  const options = [{ name: AUTO_CREATE, value: "false" }, { name: "a", value: "b" }];
  cluster.run(createConfiguredTopic, { ...newTopic, options });
  cluster.run(deleteTopic, { name: "t" });
  assertEquals(cluster.machine.state.topicOptions.get("t"), [options[0]]);
  const deletedAtMs = cluster.timeMs + cluster.index;
  const deleted = (afterMs: number) => deletedTopics(cluster.machine.state, deletedAtMs + afterMs);
  assertEquals(deleted(5), [{ topic: "t", agoMs: 5 }]);
  assertEquals(deleted(600_000), []);
  cluster.createTopic("t");
  assertEquals(deleted(5), []);
});

Deno.test("the number and the size of options are limited", () => {
  const cluster = clusterOf(3).withTopic("t");
  const many = Array.from({ length: limits.topicOptions + 1 }, (_, at) => `o${at}`);
  for (const value of ["", "x".repeat(limits.optionCharacters + 1)]) {
    const options = (value === "" ? many : ["o"]).map((name) => ({ name, value }));
    assertThrows(() => cluster.run(configureTopic, { ...untouched, options }), Error, "at most");
  }
  assertEquals(cluster.machine.state.topicOptions.size, 0);
});

Deno.test("brokers are told to delete finished messages, in a field that older brokers never receive", () => {
  const cluster = clusterOf(3).withTopic("t");
  const assigned = () => assignmentsView(cluster.machine.state, "r-b1").replicas[0].untilDone;
  assertEquals(assigned(), false);
  const set = (value: string | null) =>
    cluster.run(configureTopic, { ...untouched, options: [{ name: UNTIL_DONE, value }] });
  set("true");
  assertEquals(assigned(), true);
  set(null);
  assertEquals(assigned(), false);
});
