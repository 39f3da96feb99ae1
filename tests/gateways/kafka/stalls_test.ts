/** These tests check which Kafka requests a broker drops after a stall if their client has gone. */

import { assert, assertEquals } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { StallMonitor } from "../../../lib/base/requests/stall_monitor.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { KafkaConnection } from "../../../lib/gateways/kafka/connection.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { API_EFFECTS } from "../../../lib/gateways/kafka/effects.ts";
import { UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import { type ApiName, apis } from "../../../lib/gateways/kafka/messages/mod.ts";
import { writeRequest } from "../../../lib/gateways/kafka/wire/frames.ts";
import { stall, stallInsideHandler } from "../../support/stalls.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { PEER } from "./peer.ts";
import { sampleOf } from "./samples.ts";
import { SecuredCluster } from "../../protocol/access/secured_cluster.ts";

const NAMES = Object.keys(API_EFFECTS) as ApiName[];

/** Sends requests on one connection, and returns those whose handlers have run. */
async function handled(names: ApiName[], { hasStalled = true, leaves = true } = {}) {
  const [clock, closed, seen] = [new VirtualClock(), new AbortController(), [] as string[]];
  const stalls = new StallMonitor(clock);
  if (hasStalled) stall(stalls);
  const frames = names.map((name) => {
    const { request, versions: [, version] } = apis[name];
    const header = { version, correlationId: 1, clientId: null };
    return writeRequest(name, header, sampleOf(request, version, new Prng(1)));
  });
  const handlers = NAMES.map((name) => [name, () => (seen.push(name), null)]);
  void new KafkaConnection({
    socket: {
      read: () => leaves ? sleep(clock, 1).then(() => null) : new Promise(() => {}),
      write: () => Promise.reject(new Error("no handler responds")),
    },
    firstBytes: concatBytes(frames),
    clock,
    dispatcher: new Dispatcher(Object.fromEntries(handlers)),
    peer: { ...PEER, stalls, signal: closed.signal },
    unreadResponses: new UnreadResponses(),
    hold: () => {},
  }).serve().then(() => closed.abort());
  await new Promise((resolve) => setTimeout(resolve));
  await clock.run(20_000);
  return seen;
}

Deno.test("a stall drops exactly the abandoned administrative requests, and keeps the order", async () => {
  // The dispatcher answers the first of these itself, and the handler of the second waits itself.
  for (const name of NAMES.filter((one) => one !== "ApiVersions" && one !== "DeleteRecords")) {
    const both: ApiName[] = [name, "OffsetCommit"];
    assertEquals(await handled(both), API_EFFECTS[name].isAdministrative ? ["OffsetCommit"] : both);
    assertEquals(await handled(both, { leaves: false }), both);
    assertEquals(await handled(both, { hasStalled: false }), both);
  }
});

Deno.test("the close is seen behind many requests, and a message among them is kept", async () => {
  assertEquals(await handled([...Array(100).fill("DeleteTopics"), "Produce"]), ["Produce"]);
});

const partitions = [{
  partitionIndex: 0,
  offset: -1,
  startOffset: 0,
  committedOffset: 0,
  committedMetadata: "",
  replicas: [1],
}];
const topics = [{ name: "t", topicName: "t", partitions, count: 2, assignments: null }];
const setting = (resourceType: number, resourceName: string, name: string) => ({
  resources: [{
    resourceType,
    resourceName,
    configs: [{ name, configOperation: 0, value: "9000" }],
  }],
  validateOnly: false,
});
const acl = {
  resourceType: 2,
  resourceName: "t",
  principal: "User:ann",
  host: "*",
  operation: 3,
  permissionType: 3,
};
const password = {
  name: "ann",
  mechanism: 1,
  iterations: 4_096,
  salt: new Uint8Array(16),
  saltedPassword: new Uint8Array(32),
};
const CHANGES = {
  AlterConfigs: setting(2, "t", "retention.ms"),
  AlterPartitionReassignments: { topics },
  AlterShareGroupOffsets: { groupId: "shared", topics },
  AlterUserScramCredentials: { deletions: [], upsertions: [password] },
  CreateAcls: { creations: [acl] },
  CreatePartitions: { topics, validateOnly: false },
  CreateTopics: {
    topics: [{ name: "u", numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }],
  },
  DeleteAcls: {
    filters: [{
      resourceTypeFilter: 1,
      resourceNameFilter: null,
      principalFilter: null,
      hostFilter: null,
      operation: 1,
      permissionType: 1,
    }],
  },
  DeleteGroups: { groupsNames: ["shared", "g"] },
  DeleteRecords: { topics },
  DeleteShareGroupOffsets: { groupId: "shared", topics },
  DeleteTopics: { topicNames: ["t"] },
  IncrementalAlterConfigs: setting(32, "shared", "share.record.lock.duration.ms"),
  OffsetDelete: { groupId: "g", topics },
};

Deno.test("each administrative handler notices a stall that begins inside it", () =>
  SecuredCluster.run(async (cluster) => {
    const { root, broker: { process: { stalls } } } = cluster;
    const send = async (name: ApiName, request = CHANGES[name], awaitsResponse = true) => {
      using client = await root.newKafkaClient();
      const read = await client.send(name, apis[name].versions[0], {
        timeoutMs: 5_000,
        ...request,
      });
      await (awaitsResponse ? read() : cluster.sleep(20));
    };
    await cluster.createTopic("t");
    await send("OffsetCommit", { groupId: "g", generationId: -1, memberId: "", topics });
    for (const name of ["AlterShareGroupOffsets", "AlterUserScramCredentials", "CreateAcls"]) {
      await send(name);
    }
    for (const name of NAMES.filter((one) => API_EFFECTS[one].isAdministrative)) {
      const { dropped } = stalls.counts;
      using _ = name === "DeleteRecords" ? stall(stalls) : stallInsideHandler(stalls);
      await send(name, CHANGES[name], false);
      await cluster.sleep(1_000);
      assert(stalls.counts.dropped > dropped, name);
    }
    await root.client.enqueue("t", "deleted");
    const sending = cluster.sleep(30).then(() => root.client.enqueue("t", "sent during the hold"));
    await Promise.all([send("DeleteRecords"), sending]);
    assertEquals(await root.client.offset("t", 0, "earliest"), 1);
  }));
