/** This module implements the HTTP routes for the servers of the cluster. */

import {
  type BrokerStatus,
  type ClusterStatus,
  clusterStatusMethod,
  COORDINATOR_TOPIC,
  drainBrokerMethod,
  type ManagerStatus,
  removeBrokerMethod,
} from "../../../protocol/mod.ts";
import { type ApiClient, consistencyOf, type Exchange } from "../exchange.ts";
import { type JsonFields, success } from "../message.ts";

/** A manager counts as alive if it has responded to the leader within this time. */
const MANAGER_ALIVE_MS = 5_000;

export function clusterHandlers(client: ApiClient) {
  const statusOf = (exchange: Exchange) => {
    const request = { consistency: consistencyOf(exchange) };
    return client.managers.request(clusterStatusMethod, request, exchange.remainingMs());
  };
  return {
    async "GET /brokers"(exchange: Exchange) {
      const status = await statusOf(exchange);
      return success({ brokers: status.brokers.map((broker) => brokerFields(broker, status)) });
    },
    async "GET /managers"(exchange: Exchange) {
      const { managers } = await statusOf(exchange);
      // The API calls the leading manager the "writer".
      const writer = managers.find((
        { role },
      ) => role === "leader");
      return success({ writer: writer?.id ?? null, managers: managers.map(managerFields) });
    },
    async "POST /brokers/drain"({ parameters, managers, remainingMs }: Exchange) {
      const broker = parameters.text("broker");
      const draining = !parameters.flag("cancel");
      const request = { requestId: client.newRequestId(), broker, draining };
      await managers.request(drainBrokerMethod, request, remainingMs());
      const reason = draining
        ? "is being drained; GET /brokers shows the progress"
        : "is in use again";
      return success({ message: `Broker ${broker} ${reason}` });
    },
    async "POST /brokers/remove"({ parameters, managers, remainingMs }: Exchange) {
      const broker = parameters.text("broker");
      const request = { requestId: client.newRequestId(), broker };
      await managers.request(removeBrokerMethod, request, remainingMs());
      return success({ message: `Broker ${broker} removed` });
    },
  };
}

function brokerFields(broker: BrokerStatus, { partitions }: ClusterStatus): JsonFields {
  const { id, address, rack, alive, draining, held: replicaCount, lastHeartbeatMs, replicaId } =
    broker;
  // Include only the topics that `GET /topics` lists.
  const names = (list: ClusterStatus["partitions"]) =>
    list.filter(({ topic }) => topic !== COORDINATOR_TOPIC).map(({ topic, partition }) =>
      `${topic}/${partition}`
    );
  return {
    id,
    address,
    rack,
    alive,
    draining,
    // This counts all replicas for which the broker may have data, including replicas that are
    // being moved to other brokers.
    replicas_held: replicaCount,
    // This is the time since the leading manager received the last heartbeat.
    last_heartbeat_ms: lastHeartbeatMs,
    partitions_led: names(partitions.filter(({ leader }) => leader === replicaId)),
    partitions_hosted: names(partitions.filter(({ replicas }) => replicas.includes(replicaId))),
  };
}

function managerFields(
  { id, address, role, behind: entriesBehind, lastHeardMs: lastContactMs }: ManagerStatus,
): JsonFields {
  const writer = role === "leader";
  return {
    id,
    address,
    role,
    writer,
    alive: writer || (lastContactMs !== null && lastContactMs < MANAGER_ALIVE_MS),
    last_heartbeat_ms: writer ? 0 : lastContactMs,
    entries_behind: writer ? 0 : entriesBehind,
  };
}
