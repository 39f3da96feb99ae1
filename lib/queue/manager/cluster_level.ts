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
import { HOMES_SINCE, HOMES_TOPIC } from "../protocol/mod.ts";
import type { GatedContext } from "./gate.ts";

/** The level, and who is missing for the next one; it may be raised at once. */
export const levelMethod = method(LEVEL_METHOD, levelRequestCodec, levelStateCodec);

const NAME_IS_TAKEN = `the topic ${HOMES_TOPIC} has a name that the cluster needs for itself ` +
  `from level ${HOMES_SINCE} on. Copy the messages that you need to a topic with as many partitions: ` +
  `\`trilog consume ${HOMES_TOPIC} --json | trilog produce NEW --input json\`, ` +
  `then run \`trilog topic delete ${HOMES_TOPIC}\``;

export function serveLevel(context: GatedContext, levels: LevelService): void {
  const { rpc, machine, leadership, gate } = context;
  levels.others = () =>
    machine.state.sortedBrokers().map(({ id, replicaId }) => ({ name: id, replicaId }));
  levels.obstacle = (level) =>
    level < HOMES_SINCE && machine.state.topics.has(HOMES_TOPIC) ? NAME_IS_TAKEN : null;
  serve(rpc, levelMethod, async (request, call) => {
    await leadership.rightsKnown(call);
    if (request.raise) await gate.cluster(request, call);
    return await levels.answer(request);
  });
}
