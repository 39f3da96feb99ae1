/** Makes topics for Kafka clients: the managers carry it out, whichever broker is asked. */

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
import { type Handler, type KafkaPeer, requireRight } from "./dispatcher.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import type { KafkaRequest } from "./messages/mod.ts";
import { CHANGE_MS, type Outcome, outcomesOf } from "./outcomes.ts";
import { NO_UUID } from "./schema.ts";

/** Partitions of a topic for which a client names no number. */
const DEFAULT_PARTITIONS = 4;
/** Topics of a request that are made side by side: clients give a hundred of them 30 s. */
const AT_ONCE = 8;
/** Means "as the server has it by default". */
const DEFAULT = -1;
/** From this version on the answer describes new topics. */
const DESCRIBED_FROM = 5;

type NewTopic = KafkaRequest<"CreateTopics">["topics"][number];

/** The topic that a client gets when it asks for one that is missing. */
export function defaultTopic(name: string): NewTopic {
  const byDefault = { numPartitions: DEFAULT, replicationFactor: DEFAULT };
  return { name, ...byDefault, assignments: [], configs: [] };
}

/** As for every change here, the managers judge whether the client may. */
export async function createTopic(
  { newRequestId }: Pick<KafkaHost, "newRequestId">,
  { managers }: KafkaPeer,
  topic: NewTopic,
): Promise<void> {
  const requestId = newRequestId();
  const { partitions, config } = checked(topic);
  const request = { requestId, name: topic.name, partitions, settings: config.settings };
  const options = [...config.options].map(([name, value]) => ({ name, value }));
  const both = () =>
    managers.request(createConfiguredTopicMethod, { ...request, options }, CHANGE_MS);
  const alone = () => managers.request(createTopicMethod, request, CHANGE_MS);
  await withOptions(`create topic ${topic.name}`, options, both, alone);
}

/**
 * Sends settings that managers of earlier releases do not keep. Where one of these is asked: `without`, if
 * only the exact text of a limit would be lost; else the settings are refused by name.
 */
export async function withOptions(
  act: string,
  options: readonly { readonly name: string }[],
  change: () => Promise<unknown>,
  without: () => Promise<unknown>,
): Promise<void> {
  if (options.length === 0) return void await without();
  try {
    await change();
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "unsupported_version") throw thrown;
    const names = options.map(({ name }) => name).filter((name) => !name.startsWith("retention."));
    if (names.length === 0) return void await without();
    const state = `${names.join(", ")} can be set when all managers have this release`;
    throw new KafkaRefusal(kafkaError.invalidConfig, `Cannot ${act}: ${state}`);
  }
}

/** A new topic in the managers' terms; throws {@link KafkaRefusal} for what cannot be had here. */
function checked(
  { name, numPartitions, replicationFactor, assignments, configs }: NewTopic,
): { readonly partitions: number; readonly config: TopicConfig } {
  const act = `create topic ${isValidName(name) ? name : ""}`.trimEnd();
  refuseAssignments(act, assignments);
  const { partitionReplicas } = limits;
  // Whoever asks for fewer gets as many.
  const isPossible = replicationFactor >= 1 && replicationFactor <= partitionReplicas;
  if (replicationFactor !== DEFAULT && !isPossible) {
    const state = `each partition has ${partitionReplicas} replicas, not ${replicationFactor}`;
    throw new KafkaRefusal(kafkaError.invalidReplicationFactor, `Cannot ${act}: ${state}`);
  }
  const partitions = numPartitions === DEFAULT ? DEFAULT_PARTITIONS : numPartitions;
  requirePartitionCount(act, partitions, 1);
  return { partitions, config: changedConfig(NO_CONFIG, configs) };
}

/** A new topic as the answer to its creation describes it. */
function described(topic: NewTopic) {
  const { partitions, config } = checked(topic);
  return {
    numPartitions: partitions,
    replicationFactor: limits.partitionReplicas,
    configs: describeSettings(config).map(({ name, value, isDefault }) => {
      const configSource = isDefault ? ConfigSource.default : ConfigSource.topic;
      return { name, value, readOnly: false, configSource, isSensitive: false };
    }),
  };
}

export function refuseAssignments(act: string, assignments: readonly unknown[] | null): void {
  if (assignments === null || assignments.length === 0) return;
  const state = "the cluster places replicas by itself";
  throw new KafkaRefusal(kafkaError.invalidReplicaAssignment, `Cannot ${act}: ${state}`);
}

export function requirePartitionCount(act: string, count: number, least: number): void {
  if (count >= least && count <= limits.topicPartitions) return;
  const state = `${count} partitions are not from ${least} to ${limits.topicPartitions}`;
  throw new KafkaRefusal(kafkaError.invalidPartitions, `Cannot ${act}: ${state}`);
}

export function createTopicsHandler(host: KafkaHost, view: ClusterView): Handler<"CreateTopics"> {
  return async ({ topics, validateOnly }, context) => {
    const named = Map.groupBy(topics, ({ name }) => name);
    const change = async (topic: NewTopic) => {
      // The request does not say which of them is meant.
      if (named.get(topic.name)!.length > 1) {
        throw new KafkaRefusal(kafkaError.invalidRequest, "Duplicate topic name.");
      }
      if (validateOnly) requireRight(context, "admin", topic.name);
      try {
        if (!validateOnly) return await createTopic(host, context.peer, topic);
        checked(topic);
      } catch (thrown) {
        // Programs that make sure of a topic rely on being told that it is there.
        const mayKnow = thrown instanceof KafkaRefusal && context.peer.allows("admin", topic.name);
        if (mayKnow) await refuseExisting(view, topic.name);
        throw thrown;
      }
      await refuseExisting(view, topic.name);
    };
    const distinct = [...named.values()].map(([topic]) => topic);
    const outcomes = await outcomesOf(host.clock, distinct, change, AT_ONCE);
    if (context.version < DESCRIBED_FROM) return { topics: outcomes };
    const made = validateOnly ? [] : outcomes.filter(isDone).map(({ name }) => name);
    const ids = await view.idsOf(made).catch(() => new Map<string, string>());
    return {
      topics: outcomes.map((outcome, at) => ({
        ...outcome,
        topicId: ids.get(outcome.name) ?? NO_UUID,
        ...(isDone(outcome) ? described(distinct[at]) : {}),
      })),
    };
  };
}

function isDone({ errorCode }: Outcome): boolean {
  return errorCode === kafkaError.none;
}

async function refuseExisting(view: ClusterView, name: string): Promise<void> {
  const { topics: [known] } = await view.read([name]);
  if (known === undefined || !isValidName(name)) return;
  throw new TrilogError("topic_exists", `Cannot create topic ${name}: it exists`);
}
