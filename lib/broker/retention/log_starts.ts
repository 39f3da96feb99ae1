/**
 * This module frees space for a follower whose entries wait for it. A follower cannot skip entries
 * to reach a trim. It therefore asks its leader where the log starts, and deletes its own applied
 * entries before that index.
 */

import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { RpcClient } from "../../consensus/net/rpc_client.ts";
import { callMethod } from "../../protocol/calls.ts";
import { logStartMethod, type ResponseOf } from "../../protocol/mod.ts";
import { dropBefore } from "./retention.ts";
import type { ServedPartition } from "../served_partition.ts";

const REQUEST_TIMEOUT_MS = 2_000;

export function logStartOf(partition: ServedPartition): ResponseOf<typeof logStartMethod> {
  partition.requireLeader("find the start of");
  return {
    firstIndex: partition.replica.store.firstIndex(),
    finishedIndex: partition.finishedIndex,
  };
}

export class LogStarts {
  private readonly requests: BackgroundTasks;

  constructor(private readonly caller: RpcClient, private readonly logger: Logger) {
    this.requests = new BackgroundTasks(logger, "cannot find the start of the leader's log");
  }

  /** Call it regularly for each partition. */
  maintain(partition: ServedPartition): void {
    const { replica, raftGroupId, epoch } = partition;
    const leader = replica.diskFull && !replica.isLeader ? replica.leaderAddress() : undefined;
    if (leader === undefined) return;
    this.requests.start(async () => {
      const request = { raftGroupId, epoch };
      const { firstIndex, finishedIndex } = await callMethod(
        this.caller,
        leader,
        logStartMethod,
        request,
        REQUEST_TIMEOUT_MS,
      );
      if (!replica.diskFull || partition.hasClosed) return;
      // A trim that the last call has started has had time to be confirmed.
      replica.checkpoints.trimBehindLeader(firstIndex);
      const index = Math.max(firstIndex, finishedIndex);
      if (!dropBefore(replica, index)) return;
      this.logger.warn("the disk is full: deleting the entries that the leader no longer needs", {
        partition: partition.label,
        index,
      });
    }, partition);
  }
}
