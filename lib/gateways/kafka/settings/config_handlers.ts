/**
 * This module handles DescribeConfigs and ListConfigResources, and registers the handlers that
 * change settings.
 */

import { describeBroker } from "./broker_settings.ts";
import type { ClusterView } from "../cluster/cluster_view.ts";
import { configChangeHandlers } from "./config_changes.ts";
import {
  ConfigSource,
  defaultSourceOf,
  type DescribedSetting,
  describeSettings,
  ResourceType,
  topicDefaultsOf,
} from "./configs.ts";
import {
  type Handler,
  type Handlers,
  type RequestContext,
  requirePermission,
} from "../dispatcher.ts";
import { kafkaError, KafkaRefusal } from "../wire/error_codes.ts";
import { coordinatorAccessFor } from "../groups/host.ts";
import type { KafkaHost } from "../host.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { outcomeAndResultOf } from "../outcomes.ts";
import { describeShareGroup } from "../share_groups/share_settings.ts";
import { mapInSlices } from "../time_slicing.ts";
import type { TopicConfigs } from "./topic_configs.ts";

type DescribeConfigsRequest = KafkaRequest<"DescribeConfigs">;
type Resource = DescribeConfigsRequest["resources"][number];

export function configHandlers(
  host: KafkaHost,
  view: ClusterView,
  configs: TopicConfigs,
): Handlers {
  return {
    DescribeConfigs: describeHandler(host, view, configs),
    ListConfigResources: listHandler(view),
    ...configChangeHandlers(host, view, configs),
  };
}

function isResourceType(type: number): boolean {
  return Object.values<number>(ResourceType).includes(type);
}

function listHandler(view: ClusterView): Handler<"ListConfigResources"> {
  return async ({ resourceTypes }, { version, peer }) => {
    if (!resourceTypes.every(isResourceType)) {
      return { errorCode: kafkaError.unsupportedVersion, configResources: [] };
    }
    const metadata = await view.read(null);
    const topics = metadata.topics.filter(({ name }) => peer.allows("consume", name));
    const all = [
      ...topics.map(({ name }) => ({ resourceName: name, resourceType: ResourceType.topic })),
      ...view.nodes(metadata).flatMap(({ nodeId }) =>
        [ResourceType.broker, ResourceType.brokerLogger]
          .map((resourceType) => ({ resourceName: String(nodeId), resourceType }))
      ),
    ];
    // Version 0 lists only client metrics subscriptions, which trilog does not have.
    const isRequested = ({ resourceType }: (typeof all)[number]) =>
      version > 0 && (resourceTypes.length === 0 || resourceTypes.includes(resourceType));
    return { errorCode: kafkaError.none, configResources: all.filter(isRequested) };
  };
}

function describeHandler(
  host: KafkaHost,
  view: ClusterView,
  topicConfigs: TopicConfigs,
): Handler<"DescribeConfigs"> {
  const brokerSettings = async ({ peer }: RequestContext, name: string) => {
    const metadata = await view.read([]);
    const node = view.nodes(metadata, peer.origin).find(({ nodeId }) => `${nodeId}` === name);
    if (node === undefined) throw invalidRequest(`broker ${name}`, "no broker has that node id");
    return describeBroker(node, host.autoCreatesTopics, topicDefaultsOf(metadata));
  };
  const settingsOf = async (context: RequestContext, resource: Resource) => {
    const { resourceType, resourceName: name } = resource;
    if (resourceType === ResourceType.topic) {
      requirePermission(context, "consume", name);
      return describeSettings(await topicConfigs.read(view, name));
    }
    // The empty name stands for the cluster-wide dynamic broker defaults. trilog has none.
    if (resourceType === ResourceType.broker) {
      return name === "" ? [] : await brokerSettings(context, name);
    }
    if (!isResourceType(resourceType)) {
      throw invalidRequest(name, `there is no resource type ${resourceType}`);
    }
    if (name === "") throw invalidRequest("a resource", "its name is empty");
    if (resourceType === ResourceType.group) {
      return await describeShareGroup({ client: coordinatorAccessFor(host, context.peer) }, name);
    }
    // A broker has no loggers, but it must exist.
    if (resourceType === ResourceType.brokerLogger) await brokerSettings(context, name);
    return [];
  };
  return async ({ resources, ...requested }, context) => {
    const results = await mapInSlices(host.clock, resources, async (resource) => {
      const { resourceType, resourceName } = resource;
      const names = new Set(resource.configurationKeys ?? []);
      const [outcome, settings] = await outcomeAndResultOf(() => settingsOf(context, resource), []);
      const configs = settings.filter(({ name }) => names.size === 0 || names.has(name))
        .map((setting) => describedConfig(resourceType, setting, requested));
      return { resourceType, resourceName, configs, ...outcome };
    }, context.peer.signal);
    return { results };
  };
}

function describedConfig(
  resourceType: number,
  setting: DescribedSetting,
  { includeSynonyms, includeDocumentation }: Omit<DescribeConfigsRequest, "resources">,
) {
  const { name, value, defaultValue, isDefault, type, documentation, brokerName = name } = setting;
  const defaultSource = defaultSourceOf(setting);
  const source = resourceType === ResourceType.group ? ConfigSource.group : ConfigSource.topic;
  const synonyms = [
    ...isDefault ? [] : [{ name, value, source }],
    ...brokerName === null
      ? []
      : [{ name: brokerName, value: defaultValue, source: defaultSource }],
  ];
  return {
    name,
    value,
    readOnly: resourceType === ResourceType.broker,
    isDefault,
    configSource: isDefault ? defaultSource : source,
    isSensitive: false,
    synonyms: includeSynonyms ? synonyms : [],
    configType: type,
    documentation: includeDocumentation ? documentation : null,
  };
}

function invalidRequest(subject: string, reason: string): KafkaRefusal {
  const message = `Cannot describe ${subject.slice(0, 249)}: ${reason}`;
  return new KafkaRefusal(kafkaError.invalidRequest, message);
}
