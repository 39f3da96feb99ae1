/** These tests check Kafka's administration requests against the managers' real state machine. */

import { assertEquals, assertObjectMatch, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { administrationHandlers } from "../../../lib/gateways/kafka/admin/administration.ts";
import { ClusterView } from "../../../lib/gateways/kafka/cluster/cluster_view.ts";
import { configHandlers } from "../../../lib/gateways/kafka/settings/config_handlers.ts";
import { TopicConfigs } from "../../../lib/gateways/kafka/settings/topic_configs.ts";
import type { Handlers } from "../../../lib/gateways/kafka/dispatcher.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import type {
  ApiName,
  KafkaRequest,
  KafkaResponse,
} from "../../../lib/gateways/kafka/messages/mod.ts";
import { numberNodes } from "../../../lib/manager/metadata/brokers.ts";
import type { AnyCommand } from "../../../lib/manager/metadata/command.ts";
import { alterTopic, createTopic, deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import { setDefaultRetention } from "../../../lib/manager/metadata/default_retention.ts";
import {
  addAssignedPartitions,
  createAssignedTopic,
} from "../../../lib/manager/metadata/replica_assignments.ts";
import { brokersView, topicsView } from "../../../lib/manager/metadata/views.ts";
import {
  configureTopic,
  createConfiguredTopic,
} from "../../../lib/manager/metadata/topic_options.ts";
import {
  addAssignedPartitionsMethod,
  alterTopicMethod,
  configureTopicMethod,
  createAssignedTopicMethod,
  createConfiguredTopicMethod,
  createTopicMethod,
  deleteTopicMethod,
  type Method,
  nodeNumbersMethod,
  topicOptionsMethod,
} from "../../../lib/protocol/mod.ts";
import {
  changedConfig,
  defaultConfig,
  effectiveValue,
} from "../../../lib/gateways/kafka/settings/configs.ts";
import { UNTIL_DONE } from "../../../lib/protocol/topics/topic_options.ts";
import { type Cluster, clusterOf } from "../../manager/metadata/fixture.ts";
import { HOST } from "./peer.ts";

const commands: Readonly<Record<string, AnyCommand>> = {
  [createTopicMethod.name]: createTopic,
  [alterTopicMethod.name]: alterTopic,
  [deleteTopicMethod.name]: deleteTopic,
  [createConfiguredTopicMethod.name]: createConfiguredTopic,
  [configureTopicMethod.name]: configureTopic,
  [createAssignedTopicMethod.name]: createAssignedTopic,
  [addAssignedPartitionsMethod.name]: addAssignedPartitions,
  [nodeNumbersMethod.name]: numberNodes,
};

/** Calls the handlers, and applies their requests to the managers as commands of `cluster`. */
class Administrator {
  readonly cluster: Cluster = clusterOf(3);
  private readonly handlers: Handlers;
  private readonly managers = {
    request: <Request, Reply>({ name }: Method<Request, Reply>, request: Request) =>
      new Promise<Reply>((resolve) => resolve(this.response(name, request as never) as Reply)),
  };

  constructor() {
    const client = {
      ...HOST.client,
      partitionRequest: () => Promise.resolve({ groups: [] } as never),
    };
    const host = { ...HOST, client, managers: this.managers };
    const view = new ClusterView(host);
    const configs = configHandlers(host, view, new TopicConfigs(host));
    this.handlers = { ...administrationHandlers(host, view), ...configs };
  }

  async ask<Name extends Exclude<ApiName, "ApiVersions">>(
    name: Name,
    request: Partial<KafkaRequest<Name>>,
  ): Promise<KafkaResponse<Name>> {
    const handler = this.handlers[name] as (request: unknown, context: unknown) => unknown;
    const { managers } = this;
    const peer = { managers, allows: (_: string, topic: string) => topic !== "secret" };
    return await handler(request, { peer, version: 0 }) as KafkaResponse<Name>;
  }

  /** Returns the settings of a topic. `verbose` includes synonyms and documentation. */
  async describe(resourceName: string, configurationKeys: string[] | null, verbose = false) {
    const resources = [{ resourceType: 2, resourceName, configurationKeys }];
    const request = { resources, includeSynonyms: verbose, includeDocumentation: verbose };
    return (await this.ask("DescribeConfigs", request)).results[0].configs;
  }

  /** Creates the topic `name` and returns the error code. */
  async create(name: string, overrides: object = {}, validateOnly = false): Promise<number> {
    const defaults = { numPartitions: 2, replicationFactor: 3, assignments: [], configs: [] };
    const topics = [{ name, ...defaults, ...overrides }];
    const response = await this.ask("CreateTopics", { topics, timeoutMs: 1, validateOnly });
    return response.topics[0].errorCode;
  }

  topic(name: string) {
    return this.cluster.machine.state.topics.get(name);
  }

  private response(method: string, request: never): unknown {
    const { state } = this.cluster.machine;
    const command = commands[method];
    const { name } = request as { name?: string };
    if (name === "secret") throw new TrilogError("not_authorized", "Cannot administer topic");
    if (command !== undefined) return this.cluster.run(command, request);
    if (method === topicOptionsMethod.name) {
      const topics = [...state.topicOptions].map(([topic, options]) => ({ topic, options }));
      return { topics, deleted: [] };
    }
    const { topics } = request as { topics: string[] | null };
    const { clusterId, version, defaultRetentionMs } = state;
    return {
      clusterId,
      version,
      defaultRetentionMs,
      topics: topicsView(state, topics),
      brokers: brokersView(state),
    };
  }
}

/** Returns the `configs` field of a new topic with these settings. */
function withConfigs(values: Readonly<Record<string, string>>) {
  return { configs: Object.entries(values).map(([name, value]) => ({ name, value })) };
}

/** Returns the fields of a new topic with these node ids for its partitions. */
function assigned(...partitions: number[][]) {
  const assignments = partitions.map((brokerIds, partitionIndex) => ({
    partitionIndex,
    brokerIds,
  }));
  return { numPartitions: -1, replicationFactor: -1, assignments };
}

Deno.test("assigned brokers come first, and the managers add the missing replicas", async () => {
  const admin = new Administrator();
  assertEquals(await admin.create("a", assigned([3], [3])), kafkaError.none);
  const topics = [{ name: "a", count: 3, assignments: [{ brokerIds: [2, 3, 1] }] }];
  await admin.ask("CreatePartitions", { topics, timeoutMs: 1, validateOnly: false });
  const { partitions } = admin.topic("a")!;
  const placed = partitions.map(({ initialMembers: ids }) => [ids[0], new Set(ids).size]);
  assertEquals(placed, [["r-b3", 3], ["r-b3", 3], ["r-b2", 3]]);
  assertEquals(admin.cluster.restored().state.pinned.size, 3);
  admin.cluster.declareDead("r-b1", "r-b2");
  admin.cluster.register("b4");
  assertEquals(await admin.create("b", assigned([1, 2])), kafkaError.invalidReplicaAssignment);
  assertEquals(admin.topic("b"), undefined);
});

Deno.test("Kafka's internal topics cannot be created, but an existing one is kept", async () => {
  const admin = new Administrator();
  assertEquals(await admin.create("__consumer_offsets"), kafkaError.invalidTopic);
  admin.cluster.createTopic("__consumer_offsets");
  assertEquals(await admin.create("__consumer_offsets"), kafkaError.topicAlreadyExists);
});

Deno.test("the default retention applies only to new topics that state none", async () => {
  const admin = new Administrator();
  await admin.create("old");
  admin.cluster.run(setDefaultRetention, { term: 1, retentionMs: 5_000 });
  assertEquals(admin.cluster.restored().state.defaultRetentionMs, 5_000);
  await admin.create("new");
  await admin.create("forever", withConfigs({ "retention.ms": "-1" }));
  await admin.create("compacted", withConfigs({ "cleanup.policy": "compact" }));
  const expected = {
    old: [0, "-1", 1],
    new: [5_000, "5000", 4],
    forever: [0, "-1", 1],
    compacted: [0, "5000", 4],
  };
  for (const [name, values] of Object.entries(expected)) {
    // Changing another setting must not change the retention.
    const configs = [{ name: "segment.ms", value: "9000", configOperation: 0 }];
    const resources = [{ resourceType: 2, resourceName: name, configs }];
    await admin.ask("IncrementalAlterConfigs", { resources, validateOnly: false });
    const [{ value, configSource }] = await admin.describe(name, ["retention.ms"]);
    assertEquals<unknown>(
      [admin.topic(name)!.settings.retentionMs, value, configSource],
      values,
      name,
    );
  }
});

Deno.test("resetting the settings of a job queue does not give it the default retention", async () => {
  const admin = new Administrator();
  admin.cluster.run(setDefaultRetention, { term: 1, retentionMs: 5_000 });
  const resets = {
    AlterConfigs: [{ name: "segment.ms", value: "9000" }],
    IncrementalAlterConfigs: [{ name: "retention.ms", value: null, configOperation: 1 }],
  };
  for (const [api, configs] of Object.entries(resets)) {
    for (const isQueue of [true, false]) {
      const name = `${api}-${isQueue}`;
      const options = isQueue ? [{ name: UNTIL_DONE, value: "true" }] : [];
      const settings = { retentionBytes: 0, retentionMs: 60_000 };
      admin.cluster.run(createConfiguredTopic, { name, partitions: 1, settings, options });
      const resources = [{ resourceType: 2, resourceName: name, configs }];
      await admin.ask(api, { resources, validateOnly: false });
      const [{ value }] = await admin.describe(name, ["retention.ms"]);
      const expected = isQueue ? [0, "-1"] : [5_000, "5000"];
      assertEquals([admin.topic(name)!.settings.retentionMs, value], expected, name);
    }
  }
});

Deno.test("topics are created as specified, or refused with the matching error code", async () => {
  const admin = new Administrator();
  const limited = withConfigs({ "retention.ms": "1000", "cleanup.policy": "delete" });
  assertEquals(await admin.create("a", limited), kafkaError.none);
  assertEquals(admin.topic("a")?.settings, { retentionBytes: 0, retentionMs: 1_000 });
  assertEquals(admin.topic("a")?.partitions.length, 2);
  assertEquals(await admin.create("a"), kafkaError.topicAlreadyExists);
  assertEquals(await admin.create("b", { numPartitions: -1, replicationFactor: -1 }), 0);
  assertEquals(admin.topic("b")?.partitions.length, 4);
  const refusals: [object, number][] = [
    [{ numPartitions: 0 }, kafkaError.invalidPartitions],
    [{ replicationFactor: 4 }, kafkaError.invalidReplicationFactor],
    [{ replicationFactor: 0 }, kafkaError.invalidReplicationFactor],
    [{ assignments: [{}] }, kafkaError.invalidRequest],
    [assigned([9]), kafkaError.invalidReplicaAssignment],
    [assigned([1, 1]), kafkaError.invalidReplicaAssignment],
    [assigned([1], [1, 2]), kafkaError.invalidReplicaAssignment],
    [withConfigs({ "cleanup.policy": "shred" }), kafkaError.invalidConfig],
    [withConfigs({ "min.insync.replicas": "3" }), kafkaError.invalidConfig],
    [withConfigs({ "remote.storage.enable": "true" }), kafkaError.invalidConfig],
    [withConfigs({ "constructor": "x" }), kafkaError.invalidConfig],
    [withConfigs({ "retention.ms": "soon" }), kafkaError.invalidConfig],
  ];
  for (const [topic, code] of refusals) assertEquals(await admin.create("c", topic), code);
  assertEquals(await admin.create("no/name"), kafkaError.invalidTopic);
  assertEquals(await admin.create("secret"), kafkaError.topicAuthorizationFailed);
  for (const replicationFactor of [1, 2]) {
    assertEquals(await admin.create(`few${replicationFactor}`, { replicationFactor }), 0);
    assertEquals(admin.topic(`few${replicationFactor}`)?.partitions[0].replicas.length, 3);
  }
  const impossible = withConfigs({ "retention.ms": "soon" });
  assertEquals(await admin.create("a", impossible), kafkaError.topicAlreadyExists);
  const defaults = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
  const twice = [{ name: "d", ...defaults }, { name: "e", ...defaults }, {
    name: "d",
    ...defaults,
  }];
  const request = { topics: twice, timeoutMs: 1, validateOnly: false };
  const { topics } = await admin.ask("CreateTopics", request);
  assertEquals(topics.map(({ name, errorCode }) => [name, errorCode]), [["d", 42], ["e", 0]]);
});

Deno.test("the settings that programs send are stored and reported", async () => {
  const admin = new Administrator();
  const given = {
    "cleanup.policy": "compact",
    "segment.bytes": "52428800",
    "retention.ms": "604800000",
    "min.insync.replicas": "1",
    "message.format.version": "2.8",
  };
  assertEquals(await admin.create("a", withConfigs(given)), kafkaError.none);
  const { settings } = admin.topic("a")!;
  assertEquals(settings, { retentionBytes: 0, retentionMs: 0 }, "nothing of it is deleted");
  const describe = () => admin.describe("a", null, true);
  const valuesOf = (found: Awaited<ReturnType<typeof describe>>) =>
    Object.fromEntries(
      found.filter(({ configSource }) => configSource === 1)
        .map(({ name, value }) => [name, value]),
    );
  const found = await describe();
  assertEquals(valuesOf(found), { ...given, "min.insync.replicas": "2" }, "what holds is shown");
  assertEquals(found.length, 37 + 1);
  assertEquals(found.filter(({ documentation }) => !documentation), []);
  const policy = { name: "cleanup.policy", value: "delete", configOperation: 2 };
  const resources = [{ resourceType: 2, resourceName: "a", configs: [policy] }];
  await admin.ask("IncrementalAlterConfigs", { resources, validateOnly: false });
  assertEquals(valuesOf(await describe())["cleanup.policy"], "compact,delete");
  const { retentionMs } = admin.topic("a")!.settings;
  assertEquals(retentionMs, 604_800_000, "old messages go from now on");
});

Deno.test("a limit that trilog's command gives a compacted topic is reported and kept", () => {
  const base = defaultConfig({ defaultRetentionMs: 7, replicationFactor: 3 });
  const compacted = changedConfig(base, [{ name: "cleanup.policy", value: "compact" }]);
  assertEquals(effectiveValue(compacted, "cleanup.policy"), "compact");
  for (const [retentionMs, retentionBytes] of [[5, 0], [7, 0], [0, 5], [5, 5]]) {
    const limited = { ...compacted, settings: { retentionMs, retentionBytes } };
    assertEquals(effectiveValue(limited, "cleanup.policy"), "compact,delete");
    assertEquals(effectiveValue(limited, "retention.ms"), String(retentionMs || -1));
    const changed = changedConfig(limited, [{ name: "segment.ms", value: "60000" }]);
    assertEquals(changed.settings, limited.settings);
  }
});

Deno.test("retention limits are reported as they were set, whatever their effect in trilog", async () => {
  const admin = new Administrator();
  const maximum = "9223372036854775807";
  for (const [value, limit] of [["0", 1], [maximum, 0], ["-1", 0], ["77", 77]] as const) {
    const name = `t${value}`;
    assertEquals(await admin.create(name, withConfigs({ "retention.ms": value })), kafkaError.none);
    assertEquals(admin.topic(name)?.settings.retentionMs, limit);
    assertEquals((await admin.describe(name, ["retention.ms"])).map(({ value }) => value), [value]);
  }
});

Deno.test("a request with validateOnly is checked but changes nothing", async () => {
  const admin = new Administrator();
  assertEquals(await admin.create("a", {}, true), kafkaError.none);
  assertEquals(admin.cluster.machine.state.topics.size, 0);
  await admin.create("a");
  assertEquals(await admin.create("a", {}, true), kafkaError.topicAlreadyExists);
});

Deno.test("partitions can be added but not removed", async () => {
  const admin = new Administrator();
  await admin.create("a");
  const grow = async (name: string, count: number) => {
    const topics = [{ name, count, assignments: null }];
    const request = { topics, timeoutMs: 1, validateOnly: false };
    return (await admin.ask("CreatePartitions", request)).results[0].errorCode;
  };
  assertEquals(await grow("a", 5), kafkaError.none);
  assertEquals(admin.topic("a")?.partitions.length, 5);
  assertEquals(await grow("a", 5), kafkaError.invalidPartitions);
  assertEquals(await grow("b", 5), kafkaError.unknownTopicOrPartition);
});

Deno.test("topics are deleted one by one", async () => {
  const admin = new Administrator();
  await admin.create("a");
  const request = { topicNames: ["b", "a"], timeoutMs: 1 };
  const { responses } = await admin.ask("DeleteTopics", request);
  assertEquals(responses.map(({ name, errorCode }) => [name, errorCode]), [
    ["b", kafkaError.unknownTopicOrPartition],
    ["a", kafkaError.none],
  ]);
});

Deno.test("settings are described and altered, as a whole or one by one", async () => {
  const admin = new Administrator();
  await admin.create("a");
  const resource = { resourceType: 2, resourceName: "a" };
  const described = async (keys: string[] | null) =>
    Object.fromEntries((await admin.describe("a", keys)).map(({ name, value }) => [name, value]));
  const limits = ["retention.bytes", "retention.ms"];
  const setting = (name: string, value: string | null, configOperation = 0) => {
    return { name, value, configOperation };
  };
  const alter = async (whole: boolean, ...configs: ReturnType<typeof setting>[]) => {
    const request = { resources: [{ ...resource, configs }], validateOnly: false };
    const name = whole ? "AlterConfigs" : "IncrementalAlterConfigs";
    return (await admin.ask(name, request)).responses[0].errorCode;
  };
  assertEquals((await described(null))["cleanup.policy"], "delete");
  assertEquals(await alter(true, setting("retention.ms", "5000")), kafkaError.none);
  assertEquals(await alter(false, setting("retention.bytes", "7")), kafkaError.none);
  assertEquals(await described(limits), { "retention.bytes": "7", "retention.ms": "5000" });
  assertEquals(await alter(false, setting("retention.ms", null, 1)), kafkaError.none);
  assertEquals(await described(limits), { "retention.bytes": "7", "retention.ms": "-1" });
  assertEquals(await alter(true), kafkaError.none);
  assertEquals(await described(limits), { "retention.bytes": "-1", "retention.ms": "-1" });
  assertEquals(await alter(false, setting("retention.ms", "0")), kafkaError.none);
  assertEquals(await described(limits), { "retention.bytes": "-1", "retention.ms": "0" });
  assertEquals(await alter(false, setting("retention.ms", "1", 2)), kafkaError.invalidConfig);
});

Deno.test("concurrent changes of different settings are all kept", async () => {
  const admin = new Administrator();
  await admin.create("a");
  const alterAtOnce = async (values: Record<string, string>) => {
    await Promise.all(
      withConfigs(values).configs.map((config) => {
        const resources = [{ resourceType: 2, resourceName: "a", configs: [config] }];
        return admin.ask("IncrementalAlterConfigs", { resources, validateOnly: false });
      }),
    );
    const described = await admin.describe("a", Object.keys(values));
    assertEquals(Object.fromEntries(described.map(({ name, value }) => [name, value])), values);
  };
  await alterAtOnce({ "retention.ms": "5000", "retention.bytes": "7", "segment.ms": "9000" });
  await alterAtOnce({ "cleanup.policy": "compact", "retention.ms": "6000" });
  // Retention must delete nothing from a topic that is only compacted.
  assertEquals(admin.topic("a")!.settings, { retentionBytes: 0, retentionMs: 0 });
});

Deno.test("a topic that keeps messages until they are done refuses compaction", () => {
  const base = defaultConfig({ defaultRetentionMs: 0, replicationFactor: 3 });
  const queue = { ...base, options: new Map([["trilog.until.done", "true"]]) };
  const compact = () => changedConfig(queue, [{ name: "cleanup.policy", value: "compact,delete" }]);
  assertObjectMatch(assertThrows(compact, Error), { kafkaCode: kafkaError.invalidConfig });
});
