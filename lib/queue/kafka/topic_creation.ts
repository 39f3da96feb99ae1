/**
 * This module handles CreateTopics. Any broker accepts the request and forwards it to the managers.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName, limits } from "../../base/limits.ts";
import { createConfiguredTopicMethod, createTopicMethod } from "../protocol/mod.ts";
import type { ClusterView } from "./cluster_view.ts";
import {
  changedConfig,
  ConfigSource,
  describeSettings,
  NO_CONFIG,
  type TopicConfig,
} from "./configs.ts";
import { type Handler, type KafkaPeer, requirePermission } from "./dispatcher.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import type { KafkaRequest } from "./messages/mod.ts";
import { CHANGE_TIMEOUT_MS, type Outcome, outcomesOf } from "./outcomes.ts";
import { NO_UUID } from "./schema.ts";

/** The number of partitions of a topic if the client does not specify it. */
const DEFAULT_PARTITIONS = 4;
/**
 * The number of topics that are created concurrently for one request. Concurrency is needed because
 * a client waits only 30 seconds for the response, even if its request creates a hundred topics.
 */
const CREATE_CONCURRENCY = 8;
/** The value with which a client selects the server's default. */
const USE_DEFAULT = -1;
/** The first version of CreateTopics whose response describes the new topics. */
const DESCRIBE_MIN_VERSION = 5;

type NewTopic = KafkaRequest<"CreateTopics">["topics"][number];

/** Returns the specification of a topic that is created automatically. */
export function defaultTopic(name: string): NewTopic {
  const defaults = { numPartitions: USE_DEFAULT, replicationFactor: USE_DEFAULT };
  return { name, ...defaults, assignments: [], configs: [] };
}

/** Creates a topic. As with every change, the managers check the client's permission. */
export async function createTopic(
  { newRequestId, level }: Pick<KafkaHost, "newRequestId" | "level">,
  { managers }: KafkaPeer,
  topic: NewTopic,
): Promise<void> {
  const requestId = newRequestId();
  const { partitions, config } = validateTopic(topic, level?.());
  const request = { requestId, name: topic.name, partitions, settings: config.settings };
  const options = [...config.options].map(([name, value]) => ({ name, value }));
  const createWithOptions = () =>
    managers.request(createConfiguredTopicMethod, { ...request, options }, CHANGE_TIMEOUT_MS);
  const createWithoutOptions = () =>
    managers.request(createTopicMethod, request, CHANGE_TIMEOUT_MS);
  await withOptions(`create topic ${topic.name}`, options, createWithOptions, createWithoutOptions);
}

/**
 * Performs a change that includes options, which are the topic settings that the managers store as
 * strings. Managers of earlier releases cannot store options. If such a manager refuses `change`
 * and all options are retention limits, this calls `changeWithoutOptions` instead, because those
 * limits are also stored as numbers. If there are other options, the function throws an error that
 * names those options.
 */
export async function withOptions(
  action: string,
  options: readonly { readonly name: string }[],
  change: () => Promise<unknown>,
  changeWithoutOptions: () => Promise<unknown>,
): Promise<void> {
  if (options.length === 0) return void await changeWithoutOptions();
  try {
    await change();
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "unsupported_version") throw thrown;
    const names = options.map(({ name }) => name).filter((name) => !name.startsWith("retention."));
    if (names.length === 0) return void await changeWithoutOptions();
    const reason =
      `${names.join(", ")} can be set only after all managers have been upgraded to this ` +
      "release";
    throw new KafkaRefusal(kafkaError.invalidConfig, `Cannot ${action}: ${reason}`);
  }
}

/**
 * Validates a new topic and converts it to the form that the managers use. Throws
 * {@link KafkaRefusal} if it is not supported.
 */
function validateTopic(
  { name, numPartitions, replicationFactor, assignments, configs }: NewTopic,
  level?: number,
): { readonly partitions: number; readonly config: TopicConfig } {
  const action = `create topic ${isValidName(name) ? name : ""}`.trimEnd();
  refuseAssignments(action, assignments);
  const { partitionReplicas } = limits;
  // A lower replication factor is accepted, but the topic still gets the full number of replicas.
  const isSupported = replicationFactor >= 1 && replicationFactor <= partitionReplicas;
  if (replicationFactor !== USE_DEFAULT && !isSupported) {
    const reason = `each partition has ${partitionReplicas} replicas, not ${replicationFactor}`;
    throw new KafkaRefusal(kafkaError.invalidReplicationFactor, `Cannot ${action}: ${reason}`);
  }
  const partitions = numPartitions === USE_DEFAULT ? DEFAULT_PARTITIONS : numPartitions;
  requirePartitionCount(action, partitions, 1);
  return { partitions, config: changedConfig(NO_CONFIG, configs, level) };
}

/** Returns the description of a new topic for the CreateTopics response. */
function describeNewTopic(topic: NewTopic) {
  const { partitions, config } = validateTopic(topic);
  return {
    numPartitions: partitions,
    replicationFactor: limits.partitionReplicas,
    configs: describeSettings(config).map(({ name, value, isDefault }) => {
      const configSource = isDefault ? ConfigSource.default : ConfigSource.topic;
      return { name, value, readOnly: false, configSource, isSensitive: false };
    }),
  };
}

export function refuseAssignments(action: string, assignments: readonly unknown[] | null): void {
  if (assignments === null || assignments.length === 0) return;
  const reason = "manual replica assignment is not supported";
  throw new KafkaRefusal(kafkaError.invalidReplicaAssignment, `Cannot ${action}: ${reason}`);
}

export function requirePartitionCount(action: string, count: number, min: number): void {
  if (count >= min && count <= limits.topicPartitions) return;
  const reason = `the number of partitions must be from ${min} to ${limits.topicPartitions}, not ` +
    `${count}`;
  throw new KafkaRefusal(kafkaError.invalidPartitions, `Cannot ${action}: ${reason}`);
}

export function createTopicsHandler(host: KafkaHost, view: ClusterView): Handler<"CreateTopics"> {
  return async ({ topics, validateOnly }, context) => {
    const byName = Map.groupBy(topics, ({ name }) => name);
    const change = async (topic: NewTopic) => {
      // A duplicate is refused, because it is unclear which specification applies.
      if (byName.get(topic.name)!.length > 1) {
        throw new KafkaRefusal(kafkaError.invalidRequest, "Duplicate topic name.");
      }
      if (validateOnly) requirePermission(context, "admin", topic.name);
      try {
        if (!validateOnly) return await createTopic(host, context.peer, topic);
        validateTopic(topic, host.level?.());
      } catch (thrown) {
        // Programs that create a topic only if it is missing rely on TOPIC_ALREADY_EXISTS, so that
        // error takes precedence.
        const mayRevealExistence = thrown instanceof KafkaRefusal &&
          context.peer.allows("admin", topic.name);
        if (mayRevealExistence) await refuseExisting(view, topic.name);
        throw thrown;
      }
      await refuseExisting(view, topic.name);
    };
    const distinct = [...byName.values()].map(([topic]) => topic);
    const outcomes = await outcomesOf(host.clock, distinct, change, CREATE_CONCURRENCY);
    if (context.version < DESCRIBE_MIN_VERSION) return { topics: outcomes };
    const created = validateOnly ? [] : outcomes.filter(isSuccess).map(({ name }) => name);
    const ids = await view.idsOf(created).catch(() => new Map<string, string>());
    return {
      topics: outcomes.map((outcome, index) => ({
        ...outcome,
        topicId: ids.get(outcome.name) ?? NO_UUID,
        ...(isSuccess(outcome) ? describeNewTopic(distinct[index]) : {}),
      })),
    };
  };
}

function isSuccess({ errorCode }: Outcome): boolean {
  return errorCode === kafkaError.none;
}

async function refuseExisting(view: ClusterView, name: string): Promise<void> {
  const { topics: [existing] } = await view.read([name]);
  if (existing === undefined || !isValidName(name)) return;
  throw new TrilogError("topic_exists", `Cannot create topic ${name}: it already exists`);
}
