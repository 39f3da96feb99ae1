/**
 * PURE. This module describes a broker's settings under Kafka's names, for DescribeConfigs. They
 * are read-only: each one is either fixed or set by a command-line flag.
 */

import { limits } from "../../base/limits.ts";
import type { DescribedSetting } from "./configs.ts";
import { SettingType, topicSettings } from "./topic_settings.ts";

const { flag, text, int, long, list } = SettingType;
type Row = readonly [name: string, type: number, value: string, documentation: string];

/** Returns the row of a broker setting that reports the default value of a topic setting. */
function topicDefaultRow(name: string, topicName: string): Row {
  const { type, defaultValue, documentation } = topicSettings[topicName];
  return [name, type, defaultValue, documentation];
}

export function describeBroker(
  { nodeId, host, port, rack }: { nodeId: number; host: string; port: number; rack: string | null },
  autoCreatesTopics: boolean,
): DescribedSetting[] {
  const address = `${host}:${port}`;
  const replicas = String(limits.partitionReplicas);
  const rows: readonly Row[] = [
    [
      "advertised.listeners",
      text,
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
    topicDefaultRow("compression.type", "compression.type"),
    ["default.replication.factor", int, replicas, "The number of replicas of every partition."],
    ["delete.topic.enable", flag, "true", "Topics can be deleted."],
    [
      "group.max.session.timeout.ms",
      int,
      "1800000",
      "The maximum session timeout of a group member.",
    ],
    ["group.min.session.timeout.ms", int, "6000", "The minimum session timeout of a group member."],
    topicDefaultRow("log.cleanup.policy", "cleanup.policy"),
    topicDefaultRow("log.retention.bytes", "retention.bytes"),
    topicDefaultRow("log.retention.ms", "retention.ms"),
    ["message.max.bytes", int, String(limits.batchBytes), "The default of max.message.bytes."],
    topicDefaultRow("min.insync.replicas", "min.insync.replicas"),
    ["node.id", int, String(nodeId), "The same as broker.id."],
    ["num.partitions", int, "4", "The number of partitions of an automatically created topic."],
    [
      "offsets.topic.replication.factor",
      int,
      replicas,
      "The number of replicas that store committed offsets.",
    ],
    ["process.roles", list, "broker", "Managers run as separate processes."],
    [
      "socket.request.max.bytes",
      long,
      String(limits.kafkaProduceBytes),
      "The maximum size of a request.",
    ],
    topicDefaultRow("unclean.leader.election.enable", "unclean.leader.election.enable"),
  ];
  return rows.map(([name, type, value, documentation]) => {
    return { name, type, value, defaultValue: value, isDefault: true, documentation };
  });
}
