/**
 * What an operator may do from the page, where the manager allows it. Each operation is one of the
 * command line's; the page shows that command and the expected effect before it is run.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Client } from "../../queue/client/client.ts";
import type { TopicPartition } from "../../queue/client/consumer_options.ts";
import { resetGroup } from "../../queue/client/group_offsets.ts";
import type { Exchange, Route } from "../../queue/http/exchange.ts";
import { success } from "../../queue/http/message.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  drainBrokerMethod,
  movePartitionMethod,
  rebalanceMethod,
} from "../../queue/protocol/mod.ts";
import { neededBrokers, partitionRows } from "../explain/cluster_state.ts";
import { evidenceOf } from "../explain/evidence.ts";
import { explainLoss } from "../explain/subjects.ts";
import { copied } from "../explain/wording.ts";

interface Operation {
  readonly command: string;
  readonly effect: string;
  /** The managers would refuse it as things are. */
  readonly isRefused?: boolean;
  run(): Promise<string>;
}

export function operationsRoute(client: Client): Route {
  return {
    method: "POST",
    path: "/dashboard/operation",
    async run({ parameters, managers, leftMs }: Exchange) {
      const name = parameters.text("operation");
      if (!Object.hasOwn(OPERATIONS, name)) {
        throw new TrilogError("invalid_argument", "Cannot use operation: it is not known");
      }
      const requestId = client.newRequestId();
      const asked = { client, managers, parameters, requestId, leftMs };
      const operation = await OPERATIONS[name](asked);
      const { effect, isRefused = false } = operation;
      const command = copied(operation.command, (await client.refresh(leftMs())).managers);
      if (parameters.flag("preview")) return success({ command, effect, isRefused });
      return success({ command, message: await operation.run() });
    },
  };
}

/** What an operation is made from. */
interface Asked extends Pick<Exchange, "managers" | "parameters" | "leftMs"> {
  readonly client: Client;
  readonly requestId: string;
}

/** By their names in requests. */
export const OPERATIONS: Readonly<
  Record<string, (asked: Asked) => Operation | Promise<Operation>>
> = {
  async drain(asked) {
    const broker = asked.parameters.text("broker");
    return {
      command: `trilog cluster drain ${broker}`,
      ...drainEffect(await statusOf(asked), broker),
      run: setDraining(asked, broker, true),
    };
  },
  cancel_drain(asked) {
    const broker = asked.parameters.text("broker");
    return {
      command: `trilog cluster drain ${broker} --cancel`,
      effect: `${broker} keeps its replicas and gets new ones again.`,
      run: setDraining(asked, broker, false),
    };
  },
  rebalance: ({ managers, leftMs }) => ({
    command: "trilog cluster rebalance",
    effect: "Replicas and leaders are evened out over the brokers, four partitions at a time. " +
      "Producing and consuming go on.",
    run: async () => {
      const { moving, planned } = await managers.request(rebalanceMethod, null, leftMs());
      return `${moving} partitions are moving, ${planned} are planned`;
    },
  }),
  async lead(asked) {
    const place = placeOf(asked);
    const broker = asked.parameters.text("broker");
    const brokers = replicasLedBy(await statusOf(asked), place, broker);
    return moveTo(asked, place, brokers, {
      effect: `${broker} becomes the leader of ${labelOf(place)} within a few seconds. ` +
        "Nothing is copied; producing and consuming go on.",
      done: `${broker} is to lead ${labelOf(place)}`,
    });
  },
  move(asked) {
    const place = placeOf(asked);
    const brokers = asked.parameters.text("to").split(/[ ,]+/).filter((broker) => broker !== "");
    return moveTo(asked, place, brokers, {
      effect: `${labelOf(place)} is copied to ${brokers.join(", ")}, and ${brokers[0]} ` +
        "becomes its leader. Producing and consuming go on.",
      done: `${labelOf(place)} is on its way`,
    });
  },
  reset_group({ client, managers, parameters }) {
    const [group, topic] = [parameters.text("group"), parameters.text("topic")];
    const to = parameters.text("to");
    if (to !== "earliest" && to !== "latest") {
      throw new TrilogError("invalid_argument", "Cannot reset group: to is earliest or latest");
    }
    const effect = to === "earliest"
      ? "reads all messages that are kept once more"
      : "skips all messages that are there now";
    return {
      command: `trilog group reset ${group} --topic ${topic} --to ${to}`,
      effect: `Group ${group} ${effect}. It must have no members.`,
      run: async () => {
        const partitions = await resetGroup(client, group, topic, { kind: to }, { managers });
        return `Group ${group} was reset in ${partitions.length} partitions`;
      },
    };
  },
};

function setDraining({ managers, requestId, leftMs }: Asked, broker: string, draining: boolean) {
  return async () => {
    await managers.request(drainBrokerMethod, { requestId, broker, draining }, leftMs());
    return `${broker} is ${draining ? "being emptied" : "in use again"}`;
  };
}

function placeOf({ parameters }: Asked): TopicPartition {
  return { topic: parameters.text("topic"), partition: parameters.whole("partition") };
}

function labelOf({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}

/** Places a partition on these brokers, the leader first. */
function moveTo(
  { managers, requestId, leftMs }: Asked,
  place: TopicPartition,
  brokers: readonly string[],
  { effect, done }: { readonly effect: string; readonly done: string },
): Operation {
  return {
    command: `trilog cluster move ${labelOf(place)} --to ${brokers.join()}`,
    effect,
    run: async () => {
      await managers.request(movePartitionMethod, { requestId, ...place, brokers }, leftMs());
      return done;
    },
  };
}

function statusOf({ client, leftMs }: Asked): Promise<ClusterStatus> {
  return client.managers.request(clusterStatusMethod, { consistency: "linearizable" }, leftMs());
}

/** The brokers of a partition, with the one that is to lead first. */
function replicasLedBy(status: ClusterStatus, place: TopicPartition, broker: string): string[] {
  const { topic, partition } = place;
  const row = partitionRows(status, topic).find((one) => one.partition === partition);
  const refuse = (code: "no_such_partition" | "invalid_argument", state: string) =>
    new TrilogError(code, `Cannot give ${topic}/${partition} another leader: ${state}`);
  if (row === undefined) throw refuse("no_such_partition", "there is no such partition");
  if (row.replicas.includes(broker)) {
    return [broker, ...row.replicas.filter((id) => id !== broker)];
  }
  throw refuse("invalid_argument", `${broker} has no replica; ${row.replicas.join(", ")} have one`);
}

/** What the cluster would be without the broker, which is what draining it leads to. */
function drainEffect(status: ClusterStatus, broker: string): Omit<Operation, "command" | "run"> {
  const found = status.brokers.find(({ id }) => id === broker);
  // Refuses unknown names.
  explainLoss([broker], evidenceOf(status));
  const others = status.brokers.filter(({ id, alive, draining }) =>
    alive && !draining && id !== broker
  );
  const needed = neededBrokers(status);
  if (others.length < needed) {
    const effect = `The managers refuse this now: ${others.length} other brokers are alive, and ` +
      `${needed} are needed for the replicas of a partition.`;
    return { effect, isRefused: true };
  }
  const effect = `The ${found?.hosted ?? 0} replicas on ${broker} are copied to other brokers, ` +
    `and ${found?.led ?? 0} partitions get another leader. Producing and consuming go on.`;
  return { effect };
}
