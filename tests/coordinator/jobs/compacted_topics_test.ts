/** Compaction would delete unfinished jobs, so no path lets the two meet. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { deleteWork } from "../../../lib/client/jobs/work_group_deletion.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { compactionOf, configureTopicMethod, UNTIL_DONE } from "../../../lib/protocol/mod.ts";
import { GroupCluster } from "../consumer_groups/group_cluster.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const COMPACT = { name: "cleanup.policy", value: "compact" };

async function refused(call: Promise<unknown>): Promise<void> {
  const error = await assertRejects(() => call, TrilogError, "would delete unfinished jobs");
  assertEquals(error.code, "invalid_argument");
}

function configure(client, name: string, options) {
  const unchanged = { retentionBytes: null, retentionMs: null, ifChecksum: null };
  const request = { requestId: client.newRequestId(), name, options, ...unchanged };
  return client.managers.request(configureTopicMethod, request, 5_000);
}

Deno.test("no topic becomes both compacted and until-done, and no queue reads a compacted one", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { client } = cluster.program;
  await cluster.settle((async () => {
    await refused(client.createTopic("both", { compact: true, untilDone: true }));
    await client.createTopic("table", { compact: true });
    await refused(client.alterTopic("table", { untilDone: true }));
    await client.createTopic("mail", { untilDone: true });
    await refused(configure(client, "mail", [COMPACT]));
    await refused(client.jobs("readers").configure({ topics: ["mail", "table"] }));
    await refused(client.queue("table").add(1, { key: "a" }));
    const worker = client.work("table", { group: "workers" });
    await refused(worker.next());
    await worker.stop();
    assertEquals(await client.jobGroups(), []);
  })());
});

Deno.test("a topic that a work group reads does not become compacted", async () => {
  const cluster = await GroupCluster.start(1);
  const { client, time } = cluster;
  const alter = async (validateOnly: boolean) => {
    const resources = [{ resourceType: 2, resourceName: "t", configs: [COMPACT] }];
    const { responses } = await cluster.kafka("AlterConfigs", 1, { resources, validateOnly });
    return responses[0].errorCode;
  };
  await time.settle(client.jobs("workers").configure({ topics: ["t"] }));
  await time.settle(client.queue("mail").add(1));
  await refused(time.settle(configure(client, "t", [COMPACT])));
  await refused(
    time.settle(configure(client, "mail", [COMPACT, { name: UNTIL_DONE, value: null }])),
  );
  for (const isDry of [true, false]) assertEquals(await alter(isDry), kafkaError.invalidConfig);
  await time.settle(deleteWork(client, "workers"));
  assertEquals(await alter(false), 0);
});

Deno.test("a share group of Kafka reads a compacted topic", async () => {
  const cluster = await GroupCluster.start(1);
  const { client, time } = cluster;
  await time.settle(configure(client, "t", [COMPACT]));
  const { topics: [{ topicId }] } = await cluster.kafka("Metadata", 12, {
    topics: [{ name: "t" }],
  });
  const connection = await cluster.connect(0);
  let shareSessionEpoch = 0;
  const fetch = async () => {
    const { responses } = await time.settle(connection.call("ShareFetch", 1, {
      ...{ groupId: "g", memberId: "member", shareSessionEpoch: shareSessionEpoch++ },
      ...{ maxWaitMs: 1_000, minBytes: 1, maxBytes: 1_000, maxRecords: 9, batchSize: 9 },
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }],
      forgottenTopicsData: [],
    }));
    return responses[0]?.partitions[0].acquiredRecords ?? [];
  };
  assertEquals(await fetch(), []);
  await time.settle(client.producer().send("t", { key: "a", value: "1" }));
  assertEquals(await fetch(), [{ firstOffset: 0, lastOffset: 0, deliveryCount: 1 }]);
  connection.close();
});

Deno.test("a stored topic with both settings is not compacted", () => {
  assertEquals(compactionOf([COMPACT])?.lagMs, 0);
  assertEquals(compactionOf([COMPACT, { name: UNTIL_DONE, value: "true" }]), null);
});
