/**
 * PURE. This module splits changes to many consumer groups into commands that are quick to apply.
 * Applying a command reassigns the partitions of every group that it changes, and blocks each
 * replica for that time.
 */

import { limits } from "../../base/limits.ts";

/** The target for the number of partitions that one command reassigns. */
export const MAX_COMMAND_PARTITIONS = 8_192;
/**
 * The target for the size of one command, which is sent to the other replicas in a single message.
 */
export const MAX_COMMAND_BYTES = limits.appendBytes;

/**
 * Splits items into chunks of one command each. The items of one group stay together, so that the
 * group is rebalanced only once, unless they are too large for one command. `partitionsOf` returns
 * the number of partitions of an item's group.
 */
export function splitIntoChunks<Item>(
  items: readonly Item[],
  groupOf: (item: Item) => string,
  partitionsOf: (item: Item) => number,
): Item[][] {
  const chunks: Item[][] = [];
  let partitionsLeft = 0;
  let bytesLeft = 0;
  for (const groupItems of Map.groupBy(items, groupOf).values()) {
    const partitions = groupItems.reduce((max, item) => Math.max(max, partitionsOf(item)), 0);
    let needsNewChunk = partitions > partitionsLeft;
    for (const item of groupItems) {
      // This overestimates the size, because the stored form has no field names.
      const bytes = JSON.stringify(item).length;
      if (chunks.length === 0 || needsNewChunk || bytes > bytesLeft) {
        chunks.push([]);
        partitionsLeft = MAX_COMMAND_PARTITIONS;
        bytesLeft = MAX_COMMAND_BYTES;
        needsNewChunk = false;
      }
      chunks[chunks.length - 1].push(item);
      bytesLeft -= bytes;
    }
    partitionsLeft -= partitions;
  }
  return chunks;
}
