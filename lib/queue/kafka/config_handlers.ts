/**
 * This module handles DescribeConfigs, AlterConfigs and IncrementalAlterConfigs (KIP-339). The
 * settings of topics and share groups can be changed. The settings of brokers are read-only.
 */

import { alterTopicMethod, configureTopicMethod } from "../protocol/mod.ts";
import { existingTopic } from "./administration.ts";
import { CHANGE_TIMEOUT_MS, outcomeAndResultOf, outcomeOf } from "./outcomes.ts";
import { withOptions } from "./topic_creation.ts";
import { describeBroker } from "./broker_settings.ts";
import type { ClusterView } from "./cluster_view.ts";
import {
  changedConfig,
  ConfigSource,
  type DescribedSetting,
  describeSettings,
  differences,
  effectiveValue,
  explicitSettings,
  NO_CONFIG,
  type Setting,
  type TopicConfig,
} from "./configs.ts";
import {
  type Handler,
  type Handlers,
  type RequestContext,
  requirePermission,
} from "./dispatcher.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import { coordinatorAccessFor } from "./groups/host.ts";
import type { KafkaHost } from "./host.ts";
import type { KafkaRequest } from "./messages/mod.ts";
import { mapInSlices } from "./time_slicing.ts";
import { changeShareGroup, describeShareGroup } from "./share_settings.ts";
import type { TopicConfigs } from "./topic_configs.ts";
import { listOf, settingOf, SettingType } from "./topic_settings.ts";

/** The types of resources that have settings in Kafka. */
export const ResourceType = { topic: 2, broker: 4, group: 32 } as const;
/** The operations of IncrementalAlterConfigs. The last two apply only to lists. */
const ConfigOperation = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

function requireTopic({ resourceType, resourceName }: Resource): void {
  if (resourceType === ResourceType.topic) return;
  const message =
    `Cannot change settings of ${resourceName}: only topics and share groups can be ` +
    "altered. Configure brokers with command-line flags";
  throw new KafkaRefusal(kafkaError.invalidRequest, message);
}

export function configHandlers(
  host: KafkaHost,
  view: ClusterView,
  configs: TopicConfigs,
): Handlers {
  const { newRequestId, clock } = host;
  const alter = async (
    context: RequestContext,
    resource: Resource,
    changesOf: (current: TopicConfig) => readonly Setting[],
    validateOnly: boolean,
  ) => {
    const { resourceType, resourceName: name } = resource;
    const outcome = await outcomeOf(async () => {
      // Kafka's tools remove a broker's replication throttles even if no throttle was ever set. A
      // request that only resets broker settings therefore succeeds and has no effect.
      const isReset = () => changesOf(NO_CONFIG).every(({ value }) => value === null);
      if (resourceType === ResourceType.broker && isReset()) return;
      if (resourceType === ResourceType.group) {
        requirePermission(context, "admin", "*");
        if (!validateOnly) await changeShareGroup(host, name, changesOf(NO_CONFIG));
        return;
      }
      requireTopic(resource);
      requirePermission(context, "admin", name);
      const current = await configs.read(await existingTopic(view, name));
      const requested = changedConfig(current, changesOf(current), host.level?.());
      if (validateOnly) return;
      const { managers } = context.peer;
      const request = { requestId: newRequestId(), name, ...requested.settings };
      const alterRetentionOnly = () =>
        managers.request(alterTopicMethod, { ...request, partitions: null }, CHANGE_TIMEOUT_MS);
      const options = differences(current, requested);
      const alterWithOptions = () =>
        managers.request(configureTopicMethod, { ...request, options }, CHANGE_TIMEOUT_MS);
      await withOptions(`alter topic ${name}`, options, alterWithOptions, alterRetentionOnly);
    });
    return { resourceType, resourceName: name, ...outcome };
  };
  return {
    DescribeConfigs: describeHandler(host, view, configs),
    AlterConfigs: async ({ resources, validateOnly }, context) => ({
      responses: await mapInSlices(clock, resources, (resource) => {
        // A setting that the request omits is reset to its default.
        const changes = (current: TopicConfig) => [
          ...[...explicitSettings(current).keys()].map((name) => ({ name, value: null })),
          ...resource.configs,
        ];
        return alter(context, resource, changes, validateOnly);
      }),
    }),
    IncrementalAlterConfigs: async ({ resources, validateOnly }, context) => ({
      responses: await mapInSlices(clock, resources, (resource) => {
        const changes = (current: TopicConfig) =>
          resource.configs.map((change) => settingAfter(current, change));
        return alter(context, resource, changes, validateOnly);
      }),
    }),
  };
}

type DescribeConfigsRequest = KafkaRequest<"DescribeConfigs">;

function describeHandler(
  host: KafkaHost,
  view: ClusterView,
  topicConfigs: TopicConfigs,
): Handler<"DescribeConfigs"> {
  const settingsOf = async (context: RequestContext, { resourceType, resourceName }: Resource) => {
    if (resourceType === ResourceType.broker) {
      // The empty name stands for the cluster-wide dynamic broker defaults. trilog has none.
      if (resourceName === "") return [];
      const nodes = view.nodes(await view.read([]), context.peer.origin);
      const node = nodes.find(({ nodeId }) => `${nodeId}` === resourceName);
      if (node !== undefined) return describeBroker(node, host.autoCreatesTopics);
      const message = `Cannot describe broker ${resourceName}: no broker has that node id`;
      throw new KafkaRefusal(kafkaError.invalidRequest, message);
    }
    if (resourceType === ResourceType.group) {
      return await describeShareGroup(
        { queue: coordinatorAccessFor(host, context.peer) },
        resourceName,
      );
    }
    if (resourceType !== ResourceType.topic) return [];
    requirePermission(context, "consume", resourceName);
    return describeSettings(await topicConfigs.read(await existingTopic(view, resourceName)));
  };
  return async ({ resources, ...requested }, context) => {
    const results = await mapInSlices(host.clock, resources, async (resource) => {
      const { resourceType, resourceName, configurationKeys: names } = resource;
      const [outcome, settings] = await outcomeAndResultOf(() => settingsOf(context, resource), []);
      const configs = settings.filter(({ name }) => names === null || names.includes(name))
        .map((setting) => describedConfig(resourceType, setting, requested));
      return { resourceType, resourceName, configs, ...outcome };
    }, context.peer.signal);
    return { results };
  };
}

function describedConfig(
  resourceType: number,
  { name, value, defaultValue, isDefault, type, documentation }: DescribedSetting,
  { includeSynonyms, includeDocumentation }: Omit<DescribeConfigsRequest, "resources">,
) {
  const defaultSynonym = { name, value: defaultValue, source: ConfigSource.default };
  const source = resourceType === ResourceType.group ? ConfigSource.group : ConfigSource.topic;
  const synonyms = isDefault ? [defaultSynonym] : [{ name, value, source }, defaultSynonym];
  return {
    name,
    value,
    readOnly: resourceType === ResourceType.broker,
    isDefault,
    configSource: synonyms[0].source,
    isSensitive: false,
    synonyms: includeSynonyms ? synonyms : [],
    configType: type,
    documentation: includeDocumentation ? documentation : null,
  };
}

function settingAfter(
  current: TopicConfig,
  { name, configOperation, value }: Setting & { readonly configOperation: number },
): Setting {
  if (configOperation === ConfigOperation.set) return { name, value };
  if (configOperation === ConfigOperation.delete) return { name, value: null };
  if (settingOf(name)?.type === SettingType.list) {
    const changed = listOf(value ?? "");
    const unchangedItems = listOf(effectiveValue(current, name)).filter((item) =>
      !changed.includes(item)
    );
    const isAdded = configOperation === ConfigOperation.append;
    return { name, value: (isAdded ? [...unchangedItems, ...changed] : unchangedItems).join(",") };
  }
  const message = `Cannot append to or subtract from ${name}: the setting is not a list`;
  throw new KafkaRefusal(kafkaError.invalidConfig, message);
}
