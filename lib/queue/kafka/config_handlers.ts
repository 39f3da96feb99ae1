/** Reads and changes the settings of topics for Kafka clients, and describes those of brokers. */

import { alterTopicMethod, configureTopicMethod } from "../protocol/mod.ts";
import { existingTopic } from "./administration.ts";
import { CHANGE_MS, outcomeOf, resultOf } from "./outcomes.ts";
import { withOptions } from "./topic_creation.ts";
import { describeBroker } from "./broker_settings.ts";
import type { ClusterView } from "./cluster_view.ts";
import {
  changedConfig,
  ConfigSource,
  type DescribedSetting,
  describeSettings,
  differences,
  givenSettings,
  NO_CONFIG,
  type Setting,
  type TopicConfig,
  valueOf,
} from "./configs.ts";
import { type Handler, type Handlers, type RequestContext, requireRight } from "./dispatcher.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import { homesFor } from "./groups/host.ts";
import type { KafkaHost } from "./host.ts";
import type { KafkaRequest } from "./messages/mod.ts";
import { forParts } from "./parts.ts";
import { changeShareGroup, describeShareGroup } from "./share_settings.ts";
import type { TopicConfigs } from "./topic_configs.ts";
import { listOf, settingOf, SettingType } from "./topic_settings.ts";

/** Kinds of resources that have settings in Kafka. */
export const ResourceType = { topic: 2, broker: 4, group: 32 } as const;
/** What an incremental change does to a setting; the last two are for lists. */
const ConfigOperation = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

function requireTopic({ resourceType, resourceName }: Resource): void {
  if (resourceType === ResourceType.topic) return;
  const message =
    `Cannot change settings of ${resourceName}: only topics and share groups have settings here; those ` +
    "of brokers are flags of their command";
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
    changesOf: (present: TopicConfig) => readonly Setting[],
    validateOnly: boolean,
  ) => {
    const { resourceType, resourceName: name } = resource;
    const outcome = await outcomeOf(async () => {
      // Tools take limits of replication back that they never set.
      const isReset = () => changesOf(NO_CONFIG).every(({ value }) => value === null);
      if (resourceType === ResourceType.broker && isReset()) return;
      if (resourceType === ResourceType.group) {
        requireRight(context, "admin", "*");
        if (!validateOnly) await changeShareGroup(host, name, changesOf(NO_CONFIG));
        return;
      }
      requireTopic(resource);
      requireRight(context, "admin", name);
      const present = await configs.read(await existingTopic(view, name));
      const wanted = changedConfig(present, changesOf(present));
      if (validateOnly) return;
      const { managers } = context.peer;
      const request = { requestId: newRequestId(), name, ...wanted.settings };
      const alone = () =>
        managers.request(alterTopicMethod, { ...request, partitions: null }, CHANGE_MS);
      const options = differences(present, wanted);
      const both = () => managers.request(configureTopicMethod, { ...request, options }, CHANGE_MS);
      await withOptions(`alter topic ${name}`, options, both, alone);
    });
    return { resourceType, resourceName: name, ...outcome };
  };
  return {
    DescribeConfigs: describeHandler(host, view, configs),
    AlterConfigs: async ({ resources, validateOnly }, context) => ({
      responses: await forParts(clock, resources, (resource) => {
        // What is not named goes back to its default.
        const changes = (present: TopicConfig) => [
          ...[...givenSettings(present).keys()].map((name) => ({ name, value: null })),
          ...resource.configs,
        ];
        return alter(context, resource, changes, validateOnly);
      }),
    }),
    IncrementalAlterConfigs: async ({ resources, validateOnly }, context) => ({
      responses: await forParts(clock, resources, (resource) => {
        const changes = (present: TopicConfig) =>
          resource.configs.map((change) => settingAfter(present, change));
        return alter(context, resource, changes, validateOnly);
      }),
    }),
  };
}

type Description = KafkaRequest<"DescribeConfigs">;

function describeHandler(
  host: KafkaHost,
  view: ClusterView,
  topicConfigs: TopicConfigs,
): Handler<"DescribeConfigs"> {
  const settingsOf = async (context: RequestContext, { resourceType, resourceName }: Resource) => {
    if (resourceType === ResourceType.broker) {
      // "" are the defaults of all brokers that can be changed while they run: there are none.
      if (resourceName === "") return [];
      const nodes = view.nodes(await view.read([]), context.peer.origin);
      const node = nodes.find(({ nodeId }) => `${nodeId}` === resourceName);
      if (node !== undefined) return describeBroker(node, host.makesTopics);
      const message = `Cannot describe broker ${resourceName}: there is none of that number`;
      throw new KafkaRefusal(kafkaError.invalidRequest, message);
    }
    if (resourceType === ResourceType.group) {
      return await describeShareGroup({ queue: homesFor(host, context.peer) }, resourceName);
    }
    if (resourceType !== ResourceType.topic) return [];
    requireRight(context, "consume", resourceName);
    return describeSettings(await topicConfigs.read(await existingTopic(view, resourceName)));
  };
  return async ({ resources, ...wanted }, context) => {
    const results = await forParts(host.clock, resources, async (resource) => {
      const { resourceType, resourceName, configurationKeys: names } = resource;
      const [outcome, settings] = await resultOf(() => settingsOf(context, resource), []);
      const configs = settings.filter(({ name }) => names === null || names.includes(name))
        .map((setting) => describedConfig(resourceType, setting, wanted));
      return { resourceType, resourceName, configs, ...outcome };
    }, context.peer.signal);
    return { results };
  };
}

function describedConfig(
  resourceType: number,
  { name, value, byDefault, isDefault, type, documentation }: DescribedSetting,
  { includeSynonyms, includeDocumentation }: Omit<Description, "resources">,
) {
  const ofDefault = { name, value: byDefault, source: ConfigSource.default };
  const source = resourceType === ResourceType.group ? ConfigSource.group : ConfigSource.topic;
  const synonyms = isDefault ? [ofDefault] : [{ name, value, source }, ofDefault];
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
  present: TopicConfig,
  { name, configOperation, value }: Setting & { readonly configOperation: number },
): Setting {
  if (configOperation === ConfigOperation.set) return { name, value };
  if (configOperation === ConfigOperation.delete) return { name, value: null };
  if (settingOf(name)?.type === SettingType.list) {
    const changed = listOf(value ?? "");
    const others = listOf(valueOf(present, name)).filter((item) => !changed.includes(item));
    const isAdded = configOperation === ConfigOperation.append;
    return { name, value: (isAdded ? [...others, ...changed] : others).join(",") };
  }
  const message = `Cannot add to or subtract from ${name}: it is no list`;
  throw new KafkaRefusal(kafkaError.invalidConfig, message);
}
