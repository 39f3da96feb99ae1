/**
 * PURE. This module describes a broker's settings under Kafka's names, for DescribeConfigs. They
 * are read-only: each one is either fixed or set by a command-line flag.
 */

import { limits } from "../../../base/limits.ts";
import {
  defaultConfig,
  type DescribedSetting,
  describeSettings,
  type TopicDefaults,
} from "./configs.ts";
import { SettingType } from "./topic_settings.ts";

const { flag, text, short, int, list } = SettingType;
type Row = readonly [name: string, type: number, value: string, documentation: string];

/** Returns the broker settings that report the defaults of topic settings. */
function describeTopicDefaults(defaults: TopicDefaults): DescribedSetting[] {
  return describeSettings(defaultConfig(defaults)).flatMap((setting) => {
    const name = setting.name === "retention.ms" ? "log.retention.ms" : setting.brokerName;
    return name ? [{ ...setting, name, brokerName: name }] : [];
  });
}

export function describeBroker(
  { nodeId, host, port, rack }: { nodeId: number; host: string; port: number; rack: string | null },
  autoCreatesTopics: boolean,
  defaults: TopicDefaults,
): DescribedSetting[] {
  const address = `${host}:${port}`;
  const replicas = String(defaults.replicationFactor);
  const rows: readonly Row[] = [
    [
      "advertised.listeners",
      list,
      address,
      "The address at which clients and servers reach this broker.",
    ],
    [
      "auto.create.topics.enable",
      flag,
      String(autoCreatesTopics),
      "The value of the flag --auto-create.",
    ],
    ["broker.id", int, String(nodeId), "The node id of this broker, which the managers assign."],
    ["broker.rack", text, rack ?? "", "The value of the flag --rack."],
    ["default.replication.factor", int, replicas, "The number of replicas of every partition."],
    ["delete.topic.enable", flag, "true", "Topics can be deleted."],
    [
      "group.max.session.timeout.ms",
      int,
      "1800000",
      "The maximum session timeout of a group member.",
    ],
    ["group.min.session.timeout.ms", int, "6000", "The minimum session timeout of a group member."],
    ["node.id", int, String(nodeId), "The same as broker.id."],
    ["num.partitions", int, "4", "The number of partitions of an automatically created topic."],
    [
      "offsets.topic.replication.factor",
      short,
      replicas,
      "The number of replicas that store committed offsets.",
    ],
    ["process.roles", list, "broker", "Managers run as separate processes."],
    [
      "socket.request.max.bytes",
      int,
      String(limits.kafkaProduceBytes),
      "The maximum size of a request.",
    ],
  ];
  const described = rows.map(([name, type, value, documentation]) => {
    return { name, type, value, defaultValue: value, isDefault: true, documentation };
  });
  return [...described, ...describeTopicDefaults(defaults)]
    .sort((left, right) => left.name < right.name ? -1 : 1);
}
