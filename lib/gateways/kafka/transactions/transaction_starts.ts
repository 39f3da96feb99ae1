/**
 * This module keeps a ticket's rejection from making an abort fail. librdkafka aborts without
 * waiting for the response to AddPartitionsToTxn. If that request was rejected, the abort finds no
 * open transaction, and librdkafka treats the error as fatal. Such an abort cannot simply succeed,
 * because it may follow a commit whose response was lost.
 */

import { RecentMap } from "../../../base/collections/lru.ts";
import { coordinatorPartitionOf } from "../../../client/connection/coordinators.ts";
import { transactionalIdsMethod } from "../../../protocol/mod.ts";
import { subjectOfId } from "./coordinator_tickets.ts";
import type { RequestContext } from "../dispatcher.ts";
import { type GroupsHost, requestOnBehalfOf } from "../groups/host.ts";

/** The operations that open a transaction. */
export const ADD_PARTITIONS = "add partitions";
export const ADD_OFFSETS = "add offsets";

const MAX_IDS = 16_384;

export class TransactionStarts {
  /** For each id that has no open transaction, the ticket from its last EndTxn at this broker. */
  private readonly ends = new RecentMap<string, { ticket: string; atMs: number }>(MAX_IDS);

  constructor(private readonly host: GroupsHost) {}

  recordEnd(id: string, ticket: string | null): void {
    if (ticket !== null) this.ends.set(id, { ticket, atMs: this.host.clock.monotonicMs() });
  }

  recordStart(id: string): void {
    this.ends.delete(id);
  }

  /**
   * Returns a ticket with which a new connection can open a transaction at the first attempt. Its
   * requests were sent after its handshake, and thus after any transaction that had ended by then.
   */
  inheritedTicket(id: string, { tickets }: RequestContext): string | null {
    const end = this.ends.get(id);
    return end !== undefined && tickets?.wasSentAfter(end.atMs) ? end.ticket : null;
  }

  /**
   * Returns whether the connection's last request for this id was a rejected attempt to open a
   * transaction, and the id has not changed since. The ticket is compared but never presented,
   * because a delayed attempt and a delayed abort could otherwise end the next transaction.
   */
  async wasRejected(id: string, { tickets, peer }: RequestContext): Promise<boolean> {
    const grant = tickets?.lastGrant(subjectOfId(id));
    if (grant?.retryOf !== ADD_PARTITIONS && grant?.retryOf !== ADD_OFFSETS) return false;
    const partition = coordinatorPartitionOf(id);
    const request = requestOnBehalfOf(this.host, peer, partition, transactionalIdsMethod, { id });
    return (await request).nextTicket === grant.ticket;
  }
}
