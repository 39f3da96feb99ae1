/** The operations that the dashboard can run if the manager allows it. A preview is a dry run. */

import { TrilogError } from "../../base/errors.ts";
import type { TopicPartition } from "../../client/consumer/consumer_options.ts";
import type { Exchange, Route } from "../../gateways/http/exchange.ts";
import { success } from "../../gateways/http/message.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  drainBrokerMethod,
  dryRunMethod,
  movePartitionMethod,
  rebalanceMethod,
} from "../../protocol/mod.ts";
import { partitionRows } from "../explain/cluster_state.ts";
import { planGroupReset } from "./group_reset.ts";
import type { Operation, OperationContext, OperationServices } from "./operation.ts";
import { counted } from "../../base/text/units.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { argumentWord, flagWord } from "../../base/text/shell_words.ts";
import { withBootstrapFlag } from "../explain/remedies/bootstrap_flag.ts";
import { COORDINATOR_CHANGE, MANAGERS_CHANGE } from "../../base/requests/effects.ts";
import { withStoredResponses } from "../../gateways/http/routes/stored_responses.ts";

const NO_COMMANDS = { move: null, drain: null, rebalance: false };

/**
 * These operations are not single commands of the managers, so a coordinator stores their responses.
 * The others must work while no coordinator does.
 */
const STORED_OPERATIONS = ["rebalance", "reset_group"];

export function operationsRoute({ client, audit }: OperationServices): Route {
  const route = directRoute({ client, audit });
  const stored = withStoredResponses(
    client,
    { ...route, effect: COORDINATOR_CHANGE },
    (parameters) => parameters.text("operation") === "reset_group" ? parameters.text("group") : "",
  );
  const isStored = ({ parameters }: Exchange) =>
    STORED_OPERATIONS.includes(parameters.text("operation")) && !parameters.flag("preview");
  return { ...route, run: (exchange) => (isStored(exchange) ? stored : route).run(exchange) };
}

function directRoute({ client, audit }: OperationServices): Route {
  return {
    method: "POST",
    effect: MANAGERS_CHANGE,
    path: "/dashboard/operation",
    async run({ parameters, managers, received, remainingMs, principal, from, may }: Exchange) {
      const name = parameters.text("operation");
      if (!Object.hasOwn(OPERATIONS, name)) {
        throw new TrilogError(
          "invalid_argument",
          "Cannot run the operation: there is no operation with this name",
        );
      }
      const requestId = received.id || client.newRequestId();
      const caller = { managers, parameters, received, remainingMs, principal, from, may };
      const operation = await OPERATIONS[name]({ ...caller, client, audit, requestId });
      const command = withBootstrapFlag(
        operation.command,
        (await client.refresh(remainingMs())).managers,
      );
      if (parameters.flag("preview")) {
        const effect = await operation.preview();
        return success({ command, effect, pinned: { ...operation.pinned } });
      }
      return success({ command, message: await operation.run() });
    },
  };
}

/** The operations, by their names in requests. */
export const OPERATIONS: Readonly<
  Record<string, (context: OperationContext) => Operation | Promise<Operation>>
> = {
  drain: (context) => setDraining(context, true),
  cancel_drain: (context) => setDraining(context, false),
  rebalance: ({ managers, remainingMs }) => ({
    command: "trilog cluster rebalance",
    async preview() {
      const request = { ...NO_COMMANDS, rebalance: true };
      const { planned } = (await managers.request(dryRunMethod, request, remainingMs())).rebalance!;
      return planned === 0
        ? "No partition needs to move."
        : `The replicas or leaders of ${
          counted(planned, "partition")
        } are moved, four at a time. ` +
          "Producing and consuming continue.";
    },
    async run() {
      const { moving, planned } = await managers.request(rebalanceMethod, null, remainingMs());
      return `Partitions moving now: ${moving}. Further moves planned: ${planned}`;
    },
  }),
  async lead(context) {
    const topicPartition = topicPartitionOf(context);
    const broker = context.parameters.text("broker");
    const status = await statusOf(context);
    return moveTo(context, status, replicasLedBy(status, topicPartition, broker));
  },
  async move(context) {
    const brokers = context.parameters.text("to").split(/[ ,]+/).filter((broker) => broker !== "");
    return moveTo(context, await statusOf(context), brokers);
  },
  reset_group: planGroupReset,
};

function setDraining(context: OperationContext, draining: boolean): Operation {
  const { managers, parameters, requestId, remainingMs } = context;
  const broker = parameters.text("broker");
  const drain = { broker, draining };
  return {
    command: `trilog cluster drain ${argumentWord(broker)}${draining ? "" : " --cancel"}`,
    async preview() {
      await managers.request(dryRunMethod, { ...NO_COMMANDS, drain }, remainingMs());
      const now = (await statusOf(context)).brokers.find(({ id }) => id === broker);
      if (now === undefined || now.draining === draining) {
        return `Nothing changes, because ${broker} is ${
          draining ? "already" : "not"
        } being drained.`;
      }
      if (!draining) return `${broker} keeps its replicas and gets new ones again.`;
      return `${broker} gives ${counted(now.hosted, "replica")} and ` +
        `${counted(now.led, "leadership")} to other brokers. Producing and consuming continue.`;
    },
    async run() {
      await managers.request(drainBrokerMethod, { requestId, ...drain }, remainingMs());
      return `${broker} is ${draining ? "" : "not "}being drained`;
    },
  };
}

function topicPartitionOf({ parameters }: OperationContext): TopicPartition {
  return { topic: parameters.text("topic"), partition: parameters.whole("partition") };
}

/** Returns the operation that moves a partition to these brokers. The first becomes the leader. */
function moveTo(context: OperationContext, status: ClusterStatus, brokers: string[]): Operation {
  const { managers, requestId, remainingMs } = context;
  const move = { ...topicPartitionOf(context), brokers };
  const [label, [leader]] = [partitionLabel(move), brokers];
  // The managers accept a dead broker that already has a replica, but it could not lead.
  if (status.brokers.some(({ id, alive }) => id === leader && !alive)) {
    throw new TrilogError("invalid_argument", `Cannot let ${leader} lead ${label}: it is dead`);
  }
  return {
    command: `trilog cluster move ${argumentWord(label)} ${flagWord("to", brokers.join())}`,
    async preview() {
      await managers.request(dryRunMethod, { ...NO_COMMANDS, move }, remainingMs());
      const row = rowOf(status, move);
      const added = brokers.filter((id) => !row?.replicas.includes(id));
      const copying = added.length === 0
        ? "Nothing is copied"
        : `${label} is copied to ${added.join(", ")}`;
      return `${leader} ${
        row?.leader === leader ? "remains" : "becomes"
      } the leader of ${label}. ` +
        `${copying}. Producing and consuming continue.`;
    },
    async run() {
      await managers.request(movePartitionMethod, { requestId, ...move }, remainingMs());
      return `${leader} will lead ${label}, on ${brokers.join(", ")}`;
    },
  };
}

function statusOf({ client, remainingMs }: OperationContext): Promise<ClusterStatus> {
  return client.managers.request(
    clusterStatusMethod,
    { consistency: "linearizable" },
    remainingMs(),
  );
}

function rowOf(status: ClusterStatus, { topic, partition }: TopicPartition) {
  return partitionRows(status, topic).find((candidate) => candidate.partition === partition);
}

/** Returns a partition's brokers, with the new leader first. */
function replicasLedBy(
  status: ClusterStatus,
  topicPartition: TopicPartition,
  broker: string,
): string[] {
  const row = rowOf(status, topicPartition);
  const refuse = (code: "no_such_partition" | "invalid_argument", reason: string) =>
    new TrilogError(
      code,
      `Cannot give ${partitionLabel(topicPartition)} another leader: ${reason}`,
    );
  if (row === undefined) throw refuse("no_such_partition", "there is no such partition");
  if (row.replicas.includes(broker)) {
    return [broker, ...row.replicas.filter((id) => id !== broker)];
  }
  throw refuse(
    "invalid_argument",
    `${broker} has no replica of the partition; the replicas are on ${row.replicas.join(", ")}`,
  );
}
