/** PURE. Settings of brokers under Kafka's names, for programs that read them: all are fixed or flags. */

import { limits } from "../../base/limits.ts";
import type { DescribedSetting } from "./configs.ts";
import { SettingType, topicSettings } from "./topic_settings.ts";

const { flag, text, int, long, list } = SettingType;
type Row = readonly [name: string, type: number, value: string, documentation: string];

/** A setting that topics have, too: what holds for those that do not set it. */
function ofTopics(name: string, topicName: string): Row {
  const { type, byDefault, documentation } = topicSettings[topicName];
  return [name, type, byDefault, documentation];
}

export function describeBroker(
  { nodeId, host, port, rack }: { nodeId: number; host: string; port: number; rack: string | null },
  makesTopics: boolean,
): DescribedSetting[] {
  const address = `${host}:${port}`;
  const replicas = String(limits.partitionReplicas);
  const rows: readonly Row[] = [
    ["advertised.listeners", text, address, "Where clients and servers reach this broker."],
    ["auto.create.topics.enable", flag, String(makesTopics), "The flag --auto-create."],
    ["broker.id", int, String(nodeId), "Its number, which the managers give."],
    ["broker.rack", text, rack ?? "", "The flag --rack."],
    ofTopics("compression.type", "compression.type"),
    ["default.replication.factor", int, replicas, "Every partition has so many replicas."],
    ["delete.topic.enable", flag, "true", "Topics can be deleted."],
    ["group.max.session.timeout.ms", int, "1800000", "Longest session of a group's member."],
    ["group.min.session.timeout.ms", int, "6000", "Shortest session of a group's member."],
    ofTopics("log.cleanup.policy", "cleanup.policy"),
    ofTopics("log.retention.bytes", "retention.bytes"),
    ofTopics("log.retention.ms", "retention.ms"),
    ["message.max.bytes", int, String(limits.batchBytes), "The largest batch."],
    ofTopics("min.insync.replicas", "min.insync.replicas"),
    ["node.id", int, String(nodeId), "As broker.id."],
    ["num.partitions", int, "4", "Partitions of a topic that is made by its first use."],
    ["offsets.topic.replication.factor", int, replicas, "Committed offsets have as many."],
    ["process.roles", list, "broker", "Managers are processes of their own."],
    ["socket.request.max.bytes", long, String(limits.kafkaProduceBytes), "The largest request."],
    ofTopics("unclean.leader.election.enable", "unclean.leader.election.enable"),
  ];
  return rows.map(([name, type, value, documentation]) => {
    return { name, type, value, byDefault: value, isDefault: true, documentation };
  });
}
