/** This module registers the handlers that append messages and jobs, and that end transactions. */

import { CoordinatorPartition } from "../../coordinator/coordinator_partition.ts";
import { serve } from "../../protocol/calls.ts";
import {
  appendHistoryMethod,
  appendOutboxMethod,
  appendTickMethod,
  appendUniqueMethod,
  closeTransactionsMethod,
  fenceEarmarksMethod,
  findIdMethod,
  forgetIdsMethod,
  produceMethod,
  takeIdMethod,
} from "../../protocol/mod.ts";
import { ServedReplica } from "../../partition/replica/served_replica.ts";
import { fenceEarmarks } from "../produce/earmarking.ts";
import { IdTakeovers } from "../produce/id_takeovers.ts";
import { appendOutbox } from "../produce/outbox_appends.ts";
import { produce } from "../produce/producing.ts";
import { ServedPartition } from "../served_partition.ts";
import type { HandlerContext } from "./context.ts";

export function serveWrites(context: HandlerContext): void {
  const { process, router, replicas, coordinators, metrics } = context;
  router.handle(produceMethod, "produce", (partition, request, call) => {
    call.received.discountStall(partition.leaderSinceMs);
    return metrics.recordProduce(request.batch, produce(partition, request, call));
  });
  serve(
    process.rpc,
    appendHistoryMethod,
    async ({ coordinator, wasDeferred, ...request }, call) => {
      const partition = replicas.requireReplica(
        request.raftGroupId,
        request.epoch,
        ServedPartition,
      );
      // A history gives up its entries on a full disk, so it must not have many when that comes.
      const mayDefer = partition.deferredEntries.permit(coordinator) && !partition.space.isShort();
      call.received.discountStall(partition.leaderSinceMs);
      const writer = wasDeferred ? "jobs" : undefined;
      await metrics.recordProduce(
        request.batch,
        produce(partition, { ...request, acks: "quorum", writer }, call),
      );
      return { mayDefer };
    },
    "peers",
  );
  serve(process.rpc, appendOutboxMethod, (request) => {
    const partition = replicas.requireReplica(request.raftGroupId, request.epoch, ServedPartition);
    const response = appendOutbox(partition, request);
    return metrics.recordProduce(request.batch, response);
  }, "peers");
  serve(process.rpc, fenceEarmarksMethod, (request) => {
    const partition = replicas.requireReplica(request.raftGroupId, request.epoch, ServedPartition);
    return fenceEarmarks(partition, request);
  }, "peers");
  serve(process.rpc, closeTransactionsMethod, async ({ raftGroupId, epoch, ended }) => {
    const servedReplica = replicas.requireReplica(raftGroupId, epoch, ServedReplica);
    if (servedReplica instanceof ServedPartition) await servedReplica.participant.close(ended);
    if (servedReplica instanceof CoordinatorPartition) {
      await coordinators.closeTransactions(servedReplica, ended);
    }
    return {};
  }, "peers");
}

export function serveJobIds(context: HandlerContext): void {
  const { process, router, replicas, jobIds, metrics } = context;
  router.handle(appendUniqueMethod, "produce", (partition, request, call) => {
    call.received.discountStall(partition.leaderSinceMs);
    return metrics.recordProduce(request.batch, jobIds.append(partition, request, call));
  });
  const takeovers = new IdTakeovers(context.coordinatorLink, context.access);
  router.handle(takeIdMethod, "produce", (partition, request, call) => {
    call.received.discountStall(partition.leaderSinceMs);
    return metrics.recordProduce(request.batch, takeovers.take(partition, request, call));
  });
  router.handle(findIdMethod, "inspect", jobIds.find.bind(jobIds));
  router.handle(forgetIdsMethod, "consume", jobIds.forget.bind(jobIds));
  serve(process.rpc, appendTickMethod, (request) => {
    const partition = replicas.requireReplica(request.raftGroupId, request.epoch, ServedPartition);
    return metrics.recordProduce(request.batch, jobIds.appendTick(partition, request));
  }, "peers");
}
