/** Attaches a connection's tickets to the transactional requests that a broker forwards. */

import { TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import { askerOf } from "../access/delegation.ts";
import { askHomeOf } from "../client/homes.ts";
import { type TicketResponse, transactionalIdsMethod } from "../protocol/transactional_ids.ts";
import type { RequestContext } from "./dispatcher.ts";
import { type GroupsHost, REQUEST_MS } from "./groups/host.ts";

/** Coordinators of earlier releases would reject a request that carries a ticket. */
export function usesTickets({ level }: Pick<GroupsHost, "level">): boolean {
  return (level?.() ?? HIGHEST_LEVEL) >= THIRD_LEVEL;
}

/** The subject of the tickets that the coordinator of a transactional id issues. */
export function subjectOfId(id: string): string {
  return `id ${id}`;
}

export class TicketRejected extends TrilogError {
  constructor() {
    const reason = "the request may belong to an earlier transaction; send it again";
    super("unavailable", `Cannot continue transaction: ${reason}`);
  }
}

/** Forwards a request with its ticket and keeps the next one; rejects with {@link TicketRejected}. */
export async function withTicket<Response extends TicketResponse>(
  host: GroupsHost,
  { tickets }: RequestContext,
  subject: string,
  operation: string,
  forward: (ticket: string | null) => Promise<Response>,
): Promise<Response> {
  if (tickets === undefined || !usesTickets(host)) return await forward(null);
  const response = await forward(tickets.present(subject, operation));
  const { nextTicket = null, isTicketStale = false } = response;
  if (nextTicket !== null) tickets.grant(subject, nextTicket, isTicketStale ? operation : null);
  if (isTicketStale) throw new TicketRejected();
  return response;
}

/**
 * kafkajs never retries EndTxn or AddOffsetsToTxn, but sends FindCoordinator before each of them. That
 * response grants the ticket, so that a change of broker costs no rejection. Returns whether the
 * client should send its next request on this connection.
 */
export async function grantTicketInAdvance(
  host: GroupsHost,
  { tickets, peer }: RequestContext,
  id: string,
): Promise<boolean> {
  if (tickets === undefined || tickets.hasClientName || !usesTickets(host)) return false;
  const request = { asker: askerOf(peer.login.principal!, peer.host), id };
  try {
    const response = await askHomeOf(host.queue, id, transactionalIdsMethod, request, REQUEST_MS);
    const { nextTicket = null } = response;
    if (nextTicket !== null) tickets.grant(subjectOfId(id), nextTicket, null);
    return true;
  } catch (thrown) {
    if (thrown instanceof TrilogError) return false;
    throw thrown;
  }
}
