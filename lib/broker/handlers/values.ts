/** These handlers let coordinators append and read the chunks of large values. */

import { LARGE_VALUES_LEVEL } from "../../base/levels.ts";
import { produceResponse } from "../../partition/commands.ts";
import { validateBatch } from "../../protocol/batch/batch_reader.ts";
import { appendChunksMethod, fetchChunksMethod } from "../../protocol/mod.ts";
import { requireLevel } from "../feature_level.ts";
import { fetchRanges } from "../fetch/range_fetching.ts";
import type { HandlerContext } from "./context.ts";

const ACTION = "store large values in";

export function serveChunks({ clock, router, coordinatorLink }: HandlerContext): void {
  router.handleForValues(appendChunksMethod, async (partition, { batch }) => {
    partition.requireLeader(ACTION);
    validateBatch(batch);
    await requireLevel(partition, LARGE_VALUES_LEVEL, coordinatorLink, ACTION);
    partition.memory.requireRoom(ACTION);
    partition.requireSpace(ACTION, batch.length, "steps");
    const { response } = await partition.replica.propose(batch);
    return { baseOffset: produceResponse.decode(response).baseOffset };
  });
  router.handleForValues(fetchChunksMethod, (partition, request) => {
    partition.requireLeader("read large values from");
    return fetchRanges(partition, request, clock);
  });
}
