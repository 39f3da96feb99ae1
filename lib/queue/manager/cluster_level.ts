/**
 * The level of a whole cluster is that of its managers. It concerns every registered broker, since
 * partitions follow it.
 */

import {
  LEVEL_METHOD,
  levelRequestCodec,
  type LevelService,
  levelStateCodec,
} from "../../consensus/node/level_service.ts";
import { serve } from "../protocol/calls.ts";
import { method } from "../protocol/method.ts";
import type { GatedContext } from "./gate.ts";

/** The level, and who is missing for the next one; it may be raised at once. */
export const levelMethod = method(LEVEL_METHOD, levelRequestCodec, levelStateCodec);

export function serveLevel(context: GatedContext, levels: LevelService): void {
  const { rpc, machine, leadership, gate } = context;
  levels.others = () =>
    machine.state.sortedBrokers().map(({ id, replicaId }) => ({ name: id, replicaId }));
  serve(rpc, levelMethod, async (request, call) => {
    await leadership.rightsKnown(call);
    if (request.raise) await gate.cluster(request, call);
    return await levels.answer(request);
  });
}
