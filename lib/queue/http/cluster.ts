/** Routes about the topics and the servers of the cluster. */

import {
  type BrokerStatus,
  type ClusterStatus,
  clusterStatusMethod,
  createTopicMethod,
  deleteTopicMethod,
  drainBrokerMethod,
  HOMES_TOPIC,
  type ManagerStatus,
  metadataMethod,
  removeBrokerMethod,
} from "../protocol/mod.ts";
import { consistencyOf, type Exchange, type Queue } from "./exchange.ts";
import { type JsonFields, success } from "./message.ts";

/** A manager that the leader heard within this time lives. */
const MANAGER_ALIVE_MS = 5_000;

export function topicHandlers(queue: Queue) {
  return {
    async "POST /topics"({ parameters, managers, leftMs }: Exchange) {
      const name = parameters.text("name", "topic_name");
      const partitions = parameters.optionalWhole("number_of_partitions") ?? 1;
      const settings = { retentionBytes: 0, retentionMs: 0 };
      const request = { requestId: queue.newRequestId(), name, partitions, settings };
      await managers.request(createTopicMethod, request, leftMs());
      return success({ message: `Topic ${name} created with ${partitions} partition(s)` });
    },
    async "GET /topics"(exchange: Exchange) {
      const request = { topics: null, consistency: consistencyOf(exchange) };
      const { topics } = await queue.managers.request(metadataMethod, request, exchange.leftMs());
      return success({ topics: topics.map(({ name }) => name) });
    },
    async "DELETE /topics"({ parameters, managers, leftMs }: Exchange) {
      const name = parameters.text("name", "topic_name");
      const request = { requestId: queue.newRequestId(), name };
      await managers.request(deleteTopicMethod, request, leftMs());
      return success({ message: `Topic ${name} deleted with all its messages` });
    },
  };
}

export function clusterHandlers(queue: Queue) {
  const statusOf = (exchange: Exchange) => {
    const request = { consistency: consistencyOf(exchange) };
    return queue.managers.request(clusterStatusMethod, request, exchange.leftMs());
  };
  return {
    async "GET /brokers"(exchange: Exchange) {
      const status = await statusOf(exchange);
      return success({ brokers: status.brokers.map((broker) => brokerFields(broker, status)) });
    },
    async "GET /managers"(exchange: Exchange) {
      const { managers } = await statusOf(exchange);
      const writer = managers.find(({ role }) => role === "leader");
      return success({ writer: writer?.id ?? null, managers: managers.map(managerFields) });
    },
    async "POST /brokers/drain"({ parameters, managers, leftMs }: Exchange) {
      const broker = parameters.text("broker");
      const draining = !parameters.flag("cancel");
      const request = { requestId: queue.newRequestId(), broker, draining };
      await managers.request(drainBrokerMethod, request, leftMs());
      const state = draining ? "is being emptied: GET /brokers shows how far" : "is in use again";
      return success({ message: `Broker ${broker} ${state}` });
    },
    async "POST /brokers/remove"({ parameters, managers, leftMs }: Exchange) {
      const broker = parameters.text("broker");
      const request = { requestId: queue.newRequestId(), broker };
      await managers.request(removeBrokerMethod, request, leftMs());
      return success({ message: `Broker ${broker} removed` });
    },
  };
}

function brokerFields(broker: BrokerStatus, { partitions }: ClusterStatus): JsonFields {
  const { id, address, rack, alive, draining, held, lastHeartbeatMs, replicaId } = broker;
  // Only topics that `GET /topics` lists.
  const names = (list: ClusterStatus["partitions"]) =>
    list.filter(({ topic }) => topic !== HOMES_TOPIC).map(({ topic, partition }) =>
      `${topic}/${partition}`
    );
  return {
    id,
    address,
    rack,
    alive,
    draining,
    // Replicas that it may have data of, also of partitions that are on their way elsewhere.
    replicas_held: held,
    // Milliseconds since then, as the leading manager heard it.
    last_heartbeat_ms: lastHeartbeatMs,
    partitions_led: names(partitions.filter(({ leader }) => leader === replicaId)),
    partitions_hosted: names(partitions.filter(({ replicas }) => replicas.includes(replicaId))),
  };
}

function managerFields({ id, address, role, behind, lastHeardMs }: ManagerStatus): JsonFields {
  const writer = role === "leader";
  return {
    id,
    address,
    role,
    writer,
    alive: writer || (lastHeardMs !== null && lastHeardMs < MANAGER_ALIVE_MS),
    last_heartbeat_ms: writer ? 0 : lastHeardMs,
    entries_behind: writer ? 0 : behind,
  };
}
