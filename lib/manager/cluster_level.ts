/**
 * This module serves the cluster's feature level, which is the feature level of the managers' Raft
 * group. Every registered broker must support a level before the cluster is raised to that level,
 * because the partitions adopt the same level.
 */

import {
  LEVEL_METHOD,
  levelRequestCodec,
  type LevelService,
  levelStateCodec,
} from "../consensus/node/level_service.ts";
import { requireClusterId } from "./metadata/brokers.ts";
import { serve } from "../protocol/calls.ts";
import { method } from "../protocol/method.ts";
import type { GatedContext } from "./gate.ts";
import { harmlessBecause } from "../base/requests/effects.ts";

/**
 * Returns the feature level and the servers that do not support the next one. The request can also
 * raise the level immediately.
 */
export const levelMethod = method(
  LEVEL_METHOD,
  harmlessBecause("the change cannot be reversed"),
  levelRequestCodec,
  levelStateCodec,
);

export function serveLevel(context: GatedContext, levels: LevelService): void {
  const { rpc, machine, leadership, gate } = context;
  levels.otherParticipants = () =>
    machine.state.sortedBrokers().map(({ id, replicaId }) => ({ name: id, replicaId }));
  serve(rpc, levelMethod, async (request, call) => {
    await leadership.awaitCurrentUsers(call);
    if (request.raise) await gate.cluster(request, call);
    // A new cluster has its final feature level only once it has an id.
    requireClusterId(machine.state, "read the feature level");
    return await levels.answer(request);
  });
}
