/**
 * This module forwards the offsets of TxnOffsetCommit to the group's coordinator with a ticket, and
 * keeps the retries of rejected requests in their order.
 */

import { RecentMap } from "../../../base/collections/lru.ts";
import { utf8 } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import { coordinatorPartitionOf } from "../../../client/connection/coordinators.ts";
import {
  type RequestOf,
  type ResponseOf,
  transactionOffsetsMethod,
} from "../../../protocol/mod.ts";
import type { RequestContext } from "../dispatcher.ts";
import { TicketRejected, withTicket } from "../transactions/coordinator_tickets.ts";
import { type GroupsHost, requestOnBehalfOf } from "./host.ts";
import { OffsetOrder } from "./offset_order.ts";

type OffsetsRequest = Omit<
  RequestOf<typeof transactionOffsetsMethod>,
  "raftGroupId" | "epoch" | "asker"
>;

/** The number of producers per connection whose rejected requests are kept in order. */
const MAX_OFFSET_ORDERS = 16;

/** Forwards offsets with their ticket, in the order in which the client first sent them. */
export async function forwardInOrder(
  host: GroupsHost,
  context: RequestContext,
  request: OffsetsRequest,
): Promise<ResponseOf<typeof transactionOffsetsMethod>> {
  const { peer, tickets: { requestNumber = 0, responseCount = 0 } = {} } = context;
  const { group, offsets, producerId, producerEpoch } = request;
  const coordinatorPartition = coordinatorPartitionOf(group);
  // The first offsets of an epoch are never rejected, so nothing else would end an earlier order.
  const subject = `offsets ${coordinatorPartition} ${producerId} ${producerEpoch}`;
  const operation = operationOf(request);
  let order = peer.offsetOrders?.get(subject);
  const rank = order?.takeRank(operation, responseCount) ?? requestNumber;
  const attempt = { group, offsets, operation, rank };
  const forward = (ticket: string | null) =>
    requestOnBehalfOf(host, peer, coordinatorPartition, transactionOffsetsMethod, {
      ...request,
      offsets: order?.withLatest(attempt) ?? offsets,
      ticket,
    });
  try {
    const response = await withTicket(context, subject, operation, forward, true);
    for (const [index, error] of response.errors.entries()) {
      if (error === null) order?.recordStored(attempt, offsets[index]);
    }
    if (order?.isSettled) peer.offsetOrders!.delete(subject);
    return response;
  } catch (thrown) {
    if (!(thrown instanceof TicketRejected)) throw thrown;
    // Another ticket means that an abort or another connection has overtaken the earlier rejections.
    if (order?.ticket !== thrown.nextTicket) order = new OffsetOrder(thrown.nextTicket);
    order.recordRejection(attempt, requestNumber);
    (peer.offsetOrders ??= new RecentMap(MAX_OFFSET_ORDERS)).set(subject, order);
    throw thrown;
  }
}

/** Identifies a request by a sum of hashes, because a retry may list the offsets in another order. */
function operationOf({ group, offsets }: OffsetsRequest): string {
  let sum = 0;
  for (const { partitionRef, offset } of offsets) {
    sum += crc32c(utf8(`${partitionRef.raftGroupId} ${offset}`));
  }
  return `${sum} ${group}`;
}
