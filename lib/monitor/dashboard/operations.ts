/**
 * This module implements the operations that can be run from the dashboard if the manager allows
 * it. Each corresponds to a command-line command. The page previews that command and its effect
 * before running it.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Client } from "../../client/client.ts";
import type { TopicPartition } from "../../client/consumer/consumer_options.ts";
import { resetGroup } from "../../client/consumer/group_offsets.ts";
import type { Exchange, Route } from "../../gateways/http/exchange.ts";
import { success } from "../../gateways/http/message.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  drainBrokerMethod,
  movePartitionMethod,
  rebalanceMethod,
} from "../../protocol/mod.ts";
import { partitionRows } from "../explain/cluster_state.ts";
import { drainRefusalOf } from "../explain/remedies/drain_obstacles.ts";
import { evidenceOf } from "../explain/evidence.ts";
import { explainLoss } from "../explain/reports/predicted_loss.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { argumentWord, flagWord } from "../../base/text/shell_words.ts";
import { displayGroupName } from "../../protocol/groups/group_names.ts";
import { withBootstrapFlag } from "../explain/remedies/bootstrap_flag.ts";
import { COORDINATOR_CHANGE, MANAGERS_CHANGE } from "../../base/requests/effects.ts";
import { withStoredResponses } from "../../gateways/http/routes/stored_responses.ts";

interface Operation {
  readonly command: string;
  readonly effect: string;
  /** Whether the managers would refuse the operation in the current state. */
  readonly isRefused?: boolean;
  run(): Promise<string>;
}

/**
 * These operations are not single commands of the managers, so a coordinator stores their responses.
 * The others must work while no coordinator does.
 */
const STORED_OPERATIONS = ["rebalance", "reset_group"];

export function operationsRoute(client: Client): Route {
  const route = directRoute(client);
  const stored = withStoredResponses(
    client,
    { ...route, effect: COORDINATOR_CHANGE },
    (parameters) => parameters.text("operation") === "reset_group" ? parameters.text("group") : "",
  );
  const isStored = ({ parameters }: Exchange) =>
    STORED_OPERATIONS.includes(parameters.text("operation")) && !parameters.flag("preview");
  return { ...route, run: (exchange) => (isStored(exchange) ? stored : route).run(exchange) };
}

function directRoute(client: Client): Route {
  return {
    method: "POST",
    effect: MANAGERS_CHANGE,
    path: "/dashboard/operation",
    async run({ parameters, managers, received, remainingMs }: Exchange) {
      const name = parameters.text("operation");
      if (!Object.hasOwn(OPERATIONS, name)) {
        throw new TrilogError(
          "invalid_argument",
          "Cannot run the operation: there is no operation with this name",
        );
      }
      const requestId = received.id || client.newRequestId();
      const context = { client, managers, parameters, received, requestId, remainingMs };
      const operation = await OPERATIONS[name](context);
      const { effect, isRefused = false } = operation;
      const command = withBootstrapFlag(
        operation.command,
        (await client.refresh(remainingMs())).managers,
      );
      if (parameters.flag("preview")) return success({ command, effect, isRefused });
      return success({ command, message: await operation.run() });
    },
  };
}

/** The context from which an operation is built. */
interface OperationContext
  extends Pick<Exchange, "managers" | "parameters" | "received" | "remainingMs"> {
  readonly client: Client;
  readonly requestId: string;
}

/** The operations, by their names in requests. */
export const OPERATIONS: Readonly<
  Record<string, (context: OperationContext) => Operation | Promise<Operation>>
> = {
  async drain(context) {
    const broker = context.parameters.text("broker");
    return {
      command: `trilog cluster drain ${argumentWord(broker)}`,
      ...drainEffect(await statusOf(context), broker),
      run: setDraining(context, broker, true),
    };
  },
  cancel_drain(context) {
    const broker = context.parameters.text("broker");
    return {
      command: `trilog cluster drain ${argumentWord(broker)} --cancel`,
      effect: `${broker} keeps its replicas and gets new ones again.`,
      run: setDraining(context, broker, false),
    };
  },
  rebalance: ({ managers, remainingMs }) => ({
    command: "trilog cluster rebalance",
    effect: "Replicas and leaders are balanced across the brokers, four partitions at a time. " +
      "Producing and consuming continue.",
    run: async () => {
      const { moving, planned } = await managers.request(rebalanceMethod, null, remainingMs());
      return `Partitions moving now: ${moving}. Further moves planned: ${planned}`;
    },
  }),
  async lead(context) {
    const topicPartition = topicPartitionOf(context);
    const broker = context.parameters.text("broker");
    const brokers = replicasLedBy(await statusOf(context), topicPartition, broker);
    return moveTo(context, topicPartition, brokers, {
      effect:
        `${broker} becomes the leader of ${
          partitionLabel(topicPartition)
        } within a few seconds. Nothing is ` +
        "copied; producing and consuming continue.",
      done: `${broker} will lead ${partitionLabel(topicPartition)}`,
    });
  },
  move(context) {
    const topicPartition = topicPartitionOf(context);
    const brokers = context.parameters.text("to").split(/[ ,]+/).filter((broker) => broker !== "");
    return moveTo(context, topicPartition, brokers, {
      effect:
        `${partitionLabel(topicPartition)} is copied to ${brokers.join(", ")}, and ${
          brokers[0]
        } becomes its ` +
        "leader. Producing and consuming continue.",
      done: `${partitionLabel(topicPartition)} is being moved`,
    });
  },
  reset_group(context) {
    const { client, parameters } = context;
    const [group, topic] = [parameters.text("group"), parameters.text("topic")];
    const to = parameters.text("to");
    if (to !== "earliest" && to !== "latest") {
      throw new TrilogError(
        "invalid_argument",
        "Cannot reset group: the parameter 'to' must be earliest or latest",
      );
    }
    const effect = to === "earliest"
      ? "reads all retained messages again"
      : "skips all existing messages";
    return {
      command: `trilog group reset ${argumentWord(displayGroupName(group))} ` +
        `${flagWord("topic", topic)} --to ${to}`,
      effect: `Group ${group} ${effect}. The group must have no members.`,
      run: async () => {
        const managers = managersForReset(context);
        const partitions = await resetGroup(client, group, topic, { kind: to }, { managers });
        return `Group ${group} was reset in ${partitions.length} partitions`;
      },
    };
  },
};

/**
 * A reset reserves a generation with the method that commits use, which is not administrative. All
 * copies get the same generation, so a later reset or a new member fences them.
 */
function managersForReset(
  { managers, received, requestId }: OperationContext,
): Exchange["managers"] {
  return {
    async request(method, request, deadlineMs) {
      await received.admitChange();
      return await managers.request(method, { ...request, requestId }, deadlineMs);
    },
  };
}

function setDraining(
  { managers, requestId, remainingMs }: OperationContext,
  broker: string,
  draining: boolean,
) {
  return async () => {
    await managers.request(drainBrokerMethod, { requestId, broker, draining }, remainingMs());
    return `${broker} is ${draining ? "being drained" : "in use again"}`;
  };
}

function topicPartitionOf({ parameters }: OperationContext): TopicPartition {
  return { topic: parameters.text("topic"), partition: parameters.whole("partition") };
}

/** Returns the operation that moves a partition to these brokers. The first becomes the leader. */
function moveTo(
  { managers, requestId, remainingMs }: OperationContext,
  topicPartition: TopicPartition,
  brokers: readonly string[],
  { effect, done: successMessage }: { readonly effect: string; readonly done: string },
): Operation {
  return {
    command: `trilog cluster move ${argumentWord(partitionLabel(topicPartition))} ` +
      `${flagWord("to", brokers.join())}`,
    effect,
    run: async () => {
      await managers.request(
        movePartitionMethod,
        { requestId, ...topicPartition, brokers },
        remainingMs(),
      );
      return successMessage;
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

/** Returns a partition's brokers, with the new leader first. */
function replicasLedBy(
  status: ClusterStatus,
  topicPartition: TopicPartition,
  broker: string,
): string[] {
  const { topic, partition } = topicPartition;
  const row = partitionRows(status, topic).find((candidate) => candidate.partition === partition);
  const refuse = (code: "no_such_partition" | "invalid_argument", reason: string) =>
    new TrilogError(code, `Cannot give ${topic}/${partition} another leader: ${reason}`);
  if (row === undefined) throw refuse("no_such_partition", "there is no such partition");
  if (row.replicas.includes(broker)) {
    return [broker, ...row.replicas.filter((id) => id !== broker)];
  }
  throw refuse(
    "invalid_argument",
    `${broker} has no replica of the partition; the replicas are on ${row.replicas.join(", ")}`,
  );
}

/** Describes the effect of draining a broker. */
function drainEffect(status: ClusterStatus, broker: string): Omit<Operation, "command" | "run"> {
  const brokerStatus = status.brokers.find(({ id }) => id === broker);
  // This call throws if the broker is unknown.
  explainLoss([broker], evidenceOf(status));
  const refusal = drainRefusalOf(broker, status);
  if (refusal !== null) {
    return { effect: `The managers would refuse this now: ${refusal}.`, isRefused: true };
  }
  const effect =
    `The ${brokerStatus?.hosted ?? 0} replicas on ${broker} are copied to other brokers, and ` +
    `${brokerStatus?.led ?? 0} partitions get another leader. Producing and consuming continue.`;
  return { effect };
}
