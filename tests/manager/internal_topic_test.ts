/**
 * These tests check that metrics exclude the internal topic, and how a user's topic with the same
 * name from an earlier release is handled.
 */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { FIRST_LEVEL } from "../../lib/base/stored_levels.ts";
import { PartitionReads, recordsFrom } from "../../lib/client/consumer/partition_reads.ts";
import { levelMethod } from "../../lib/manager/cluster_level.ts";
import { encodeCommand } from "../../lib/manager/metadata/command.ts";
import { createTopic } from "../../lib/manager/metadata/topics.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  createCoordinatorTopicMethod,
  deleteTopicMethod,
  metricsMethod,
} from "../../lib/protocol/mod.ts";
import type { ManagerMachine } from "../../lib/verify/sim/deployment/servers.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const deadlineMs = 10_000;

async function gauges(cluster: VirtualCluster, ...names: string[]): Promise<number[]> {
  const { managers } = cluster.program.client;
  const { families } = await cluster.settle(
    managers.request(metricsMethod, { asker: "test" }, deadlineMs),
  );
  return names.map((name) =>
    families.find((one) => one.name === `trilog_${name}`)!.samples[0].value
  );
}

Deno.test("the metrics of topics and partitions leave out the internal topic", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { client: { managers } } = cluster.program;
  await cluster.settle(cluster.createTopic("orders", 2));
  await cluster.settle(managers.request(createCoordinatorTopicMethod, { topics: [] }, deadlineMs));
  assertEquals(await gauges(cluster, "topics", "partitions", "internal_partitions"), [
    1,
    2,
    COORDINATOR_PARTITIONS,
  ]);
  cluster.deployment.brokers[0].stop("kill");
  const brokers = () => cluster.deployment.metadata!.sortedBrokers();
  await cluster.until("a broker is declared dead", () => brokers().some(({ alive }) => !alive));
  const names = ["partitions_underreplicated", "internal_partitions_underreplicated"];
  assertEquals(await gauges(cluster, ...names), [2, COORDINATOR_PARTITIONS]);
});

Deno.test("a user's topic with the internal name blocks the feature level until it is deleted", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, isUpgraded: true });
  const { deployment, program: { client } } = cluster;
  const level = (raise: boolean) =>
    cluster.settle(client.managers.request(levelMethod, { raise, deadlineMs }, deadlineMs));
  await cluster.settle(cluster.createTopic("orders"));
  // This build's managers refuse the name before they propose the command.
  const settings = { retentionBytes: 0, retentionMs: 0 };
  const command = encodeCommand(createTopic, { name: COORDINATOR_TOPIC, partitions: 1, settings });
  await cluster.settle(
    (deployment.managers[0] as ManagerMachine).node!.service.command(command, deadlineMs),
  );
  await cluster.settle(client.producer().send(COORDINATOR_TOPIC, { value: "mine" }));
  for (const machine of deployment.machines) {
    machine.heal();
    machine.start();
  }
  await cluster.run(5_000);

  const { obstacle, inMs, missing } = await level(false);
  assertEquals([inMs, missing], [null, []]);
  assertMatch(obstacle!, /trilog topic delete trilog\.internal\.groups/);
  await assertRejects(() => level(true), TrilogError, obstacle!);
  assertEquals((await level(false)).level, FIRST_LEVEL);
  assertEquals(await gauges(cluster, "topics", "internal_partitions"), [2, 0]);
  const reads = new PartitionReads(
    client,
    { topic: COORDINATOR_TOPIC, partition: 0 },
    () => ({ deadlineMs }),
  );
  const records = recordsFrom(await cluster.settle(reads.fetch(0, 1_000)), 0);
  assertEquals(records.map(({ value }) => textOf(value!)), ["mine"]);

  const remove = (requestId: string) =>
    cluster.settle(
      client.managers.request(
        deleteTopicMethod,
        { requestId, name: COORDINATOR_TOPIC },
        deadlineMs,
      ),
    );
  await remove("first");
  assertEquals((await level(true)).level, HIGHEST_LEVEL);
  await cluster.settle(
    client.managers.request(createCoordinatorTopicMethod, { topics: [] }, deadlineMs),
  );
  await assertRejects(() => remove("second"), TrilogError, "it is an internal topic");
});
