/**
 * This module serves the managers' methods for resumable restores; see `./metadata/restores.ts`. A
 * restore creates its topics as closed, which means that clients cannot use them yet. The restore
 * also stages its users, which means that they are stored but not active yet. Opening the restore
 * makes the topics and the users available.
 */

import { TrilogError } from "../base/errors.ts";
import type { Call } from "../consensus/net/rpc.ts";
import { CLUSTER } from "../protocol/access/access.ts";
import type { Command } from "./metadata/command.ts";
import { requireClusterId } from "./metadata/brokers.ts";
import {
  createClosedTopic,
  endRestore,
  openCluster,
  openRestore,
  recordOrigin,
  stageUsers,
} from "./metadata/restores.ts";
import { sortedValues } from "./metadata/state.ts";
import { serve } from "../protocol/calls.ts";
import * as protocol from "../protocol/mod.ts";
import type { GatedContext } from "./gate.ts";
import type { PermissionCheck } from "./leadership.ts";
import { refuseCostlyVerifiers } from "./user_service.ts";
import { sentence } from "../base/text/sentence.ts";
import { topicNoun } from "../protocol/nouns.ts";

export function serveRestores(context: GatedContext): void {
  const { rpc, machine, leadership, gate } = context;
  const serveChange = <Request>(
    method: protocol.Method<Request, protocol.Changed>,
    command: Command<Request, protocol.Changed>,
    check: PermissionCheck<Request>,
  ) =>
    serve(rpc, method, async (request, call) => {
      // The checks read the state, which must include the caller's earlier requests.
      await leadership.barrier(call);
      await check(request, call);
      return await leadership.run(command, request, "", call);
    });
  // A restore requires permission to create its topics. If it includes users, it requires
  // permission to administer the cluster.
  const requireRestore = (restoreId: string, call: Call, addedTopics: readonly string[] = []) => {
    // The scan below would make a restore of thousands of topics quadratic.
    if (gate.allows(call, "admin", CLUSTER)) return gate.cluster(null, call);
    const { restoredTopics, stagedUsers } = machine.state;
    const belongsToRestore = (record: { readonly restoreId: string }) =>
      record.restoreId === restoreId;
    const stored = [...restoredTopics.values()].filter(belongsToRestore).map(({ topic }) => topic);
    const topics = [...addedTopics, ...stored];
    if (topics.length === 0 || stagedUsers.values().some(belongsToRestore)) {
      gate.cluster(null, call);
    }
    for (const topic of topics) gate.require(call, "admin", topic);
  };
  serveChange(protocol.createClosedTopicMethod, createClosedTopic, (request, call) => {
    const { restoreId, name, partitions } = request;
    // The id of a restore is not secret, and a foreign topic would keep the restore from finishing.
    requireRestore(restoreId, call, [name]);
    if (name === protocol.COORDINATOR_TOPIC) {
      const message = sentence`Cannot restore ${topicNoun(name)}: it is an internal topic`;
      throw new TrilogError("invalid_topic", message);
    }
    if (!machine.state.topics.has(name)) gate.reservePartitions(call, name, partitions);
  });
  serveChange(protocol.recordOriginMethod, recordOrigin, gate.cluster);
  serveChange(protocol.stageUsersMethod, stageUsers, (request, call) => {
    gate.cluster(request, call);
    gate.requireToken("restore the users");
    for (const { verifiers } of request.users) refuseCostlyVerifiers(verifiers);
  });
  serve(rpc, protocol.openRestoreMethod, async (request, call) => {
    await leadership.barrier(call);
    if (request.users > 0 || request.routine !== null || machine.state.isClosed) {
      gate.cluster(request, call);
    }
    requireRestore(request.restoreId, call);
    // The administrator of some topics must not move everyone's later queues, or attract clients.
    const limited = gate.allows(call, "admin", CLUSTER)
      ? {}
      : { offsetRange: 0, restoredFrom: null, replacesCluster: false };
    return await leadership.run(openRestore, { ...request, ...limited }, "", call);
  });
  serveChange(
    protocol.endRestoreMethod,
    endRestore,
    ({ restoreId }, call) => requireRestore(restoreId, call),
  );
  serveChange(protocol.openClusterMethod, openCluster, (request, call) => {
    gate.cluster(request, call);
    requireClusterId(machine.state, "open the cluster");
  });
  serveReads(context);
}

function serveReads({ rpc, machine, leadership }: GatedContext): void {
  serve(rpc, protocol.originMethod, async ({ topic }, call) => {
    await leadership.barrier(call);
    const { state } = machine;
    protocol.requireOpenCluster(state, "read the origin of the cluster");
    return {
      clusterId: requireClusterId(state, "read the origin of the cluster"),
      restoredFrom: state.restoredFrom,
      topic: topic === null ? null : state.topicOrigins.get(topic) ?? null,
    };
  });
  serve(rpc, protocol.restoredTopicsMethod, async (_, call) => {
    await leadership.barrier(call);
    const { restoredTopics, offsetRange, isClosed } = machine.state;
    return { topics: sortedValues(restoredTopics), offsetRange, isClosed };
  });
}
