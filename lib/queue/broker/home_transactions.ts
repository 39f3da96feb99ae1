/** Transactions at the homes that this broker leads: who may ask for what. */

import { TrilogError } from "../../base/errors.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { Access } from "../access/access.ts";
import { speaking } from "../access/delegation.ts";
import type { PartitionRequest } from "../client/access.ts";
import type { Client } from "../client/client.ts";
import { homeOf } from "../client/homes.ts";
import type { TransactionKeeper } from "../groups/transaction_keeper.ts";
import { ticketOf, type Transaction } from "../groups/transactions.ts";
import type { Reach } from "../protocol/calls.ts";
import {
  beginProducerMethod,
  endTransactionMethod,
  HOMES_TOPIC,
  keepOffsetsMethod,
  LONGEST_TRANSACTION_MS,
  type Method,
  type Place,
  takePartMethod,
  takesPartMethod,
  type TicketRequest,
  type TicketResponse,
  type TransactionalId,
  transactionalIdsMethod,
} from "../protocol/mod.ts";
import type { ServedPartition } from "./served_partition.ts";
import { TransactionOwners } from "./transaction_owners.ts";

export interface TransactionOptions {
  readonly access: Access;
  readonly queue: Client;
  /** Serves a method of the homes that are led here. */
  readonly handle: <Request extends PartitionRequest, Answer>(
    method: Method<Request, Answer>,
    run: (home: ServedPartition, request: Request, call: Call) => Promise<Answer>,
    reach?: Reach,
  ) => void;
  /** The coordinator there, whose state is as new as any that was acknowledged before. */
  readonly keeperOf: (home: ServedPartition) => Promise<TransactionKeeper>;
}

const MOST_ID_CHARACTERS = 1_000;

export function serveTransactions({ access, queue, handle, keeperOf }: TransactionOptions): void {
  const owners = new TransactionOwners(access, queue);
  handle(beginProducerMethod, async (home, { asker, id, timeoutMs, former }, call) => {
    const { principal } = speaking(call, asker, beginProducerMethod.name);
    access.authorizeSomewhere(principal, "produce");
    requireUsable(id, timeoutMs);
    const keeper = await keeperOf(home);
    const begin = (user: string) => keeper.begin({ id, user, timeoutMs, former });
    return await owners.asOwner(home, id, principal, begin);
  });
  handle(takePartMethod, async (home, request, call) => {
    const { id, partitions, groups } = request;
    const { principal } = speaking(call, request.asker, takePartMethod.name);
    access.authorizeSomewhere(principal, "produce");
    for (const { topic } of partitions) access.authorize(principal, "produce", topic);
    const keeper = await keeperOf(home);
    owners.requireOwn(home, id, principal);
    const homes = [...new Set(groups.map(homeOf))]
      .map((partition) => ({ topic: HOMES_TOPIC, partition }));
    const places = await Promise.all([...partitions, ...homes].map((one) => placeOf(queue, one)));
    requireWaiting(call);
    const joined = keeper.join(id, request, places).then(() => ({}));
    return await withNextTicket(request, joined, {}, () => ticketOfId(home, id));
  });
  handle(endTransactionMethod, async (home, request, call) => {
    const { id, producerId, producerEpoch, commit, renew, ticket = null } = request;
    const { principal } = speaking(call, request.asker, endTransactionMethod.name);
    access.authorizeSomewhere(principal, "produce");
    const keeper = await keeperOf(home);
    owners.requireOwn(home, id, principal);
    const producer = { producerId, producerEpoch };
    const end = async () => {
      requireWaiting(call);
      return await keeper.end({ id, ...producer, commit, ticket }, renew);
    };
    const ended = commit ? keeper.commits.pass(end) : end();
    return await withNextTicket(request, ended, producer, () => ticketOfId(home, id));
  });
  handle(keepOffsetsMethod, async (home, request, call) => {
    const { principal } = speaking(call, request.asker, keepOffsetsMethod.name);
    for (const { place } of request.offsets) access.authorize(principal, "consume", place.topic);
    const held = (await keeperOf(home)).hold(request).then((errors) => ({ errors }));
    const nextTicket = () => home.home!.heldOffsets.ticketOf(request);
    return await withNextTicket(request, held, { errors: [] }, nextTicket);
  });
  handle(transactionalIdsMethod, async (home, { asker, id }, call) => {
    await keeperOf(home);
    await home.replica.readBarrier();
    const { transactions } = home.home!;
    const one = id === null ? undefined : transactions.get(id);
    const wanted = id === null ? [...transactions.all()] : one === undefined ? [] : [one];
    const { principal } = speaking(call, asker, transactionalIdsMethod.name);
    const own = wanted.filter(({ id }) => owners.isOwn(home, id, principal));
    const nextTicket = id !== null && own.length > 0 ? ticketOf(own[0]) : null;
    return { ids: own.map(shown), nextTicket };
  });
  handle(takesPartMethod, async (home, { place, ...producer }) => {
    await keeperOf(home);
    const { replica } = home;
    await replica.readBarrier();
    const latest = { term: replica.raft.term, index: replica.appliedIndex };
    const ended = home.home!.transactions.outcomeIn(producer, place.groupId, latest);
    return { open: ended === null, ended };
  }, "peers");
}

/**
 * Adds the next ticket to the response, where the request has presented one. A stale ticket yields a
 * response too, with the fields of `unchanged`, because an error cannot carry the next ticket.
 */
async function withNextTicket<Response extends object>(
  { ticket = null }: TicketRequest,
  change: Promise<Response>,
  unchanged: Response,
  nextTicket: () => string | null,
): Promise<Response & TicketResponse> {
  if (ticket === null) return await change;
  try {
    const response = await change;
    return { ...response, nextTicket: nextTicket() };
  } catch (thrown) {
    if (!(thrown instanceof TrilogError) || thrown.code !== "stale_sequence") throw thrown;
    return { ...unchanged, nextTicket: nextTicket(), isTicketStale: true };
  }
}

function ticketOfId({ home }: ServedPartition, id: string): string | null {
  const known = home!.transactions.get(id);
  return known === undefined ? null : ticketOf(known);
}

async function placeOf(queue: Client, { topic, partition }: Omit<Place, "groupId">) {
  const { groupId } = await queue.route(topic, partition);
  return { topic, partition, groupId };
}

function requireUsable(id: string, timeoutMs: number): void {
  const state = id === "" || id.length > MOST_ID_CHARACTERS
    ? `a transactional id has 1 to ${MOST_ID_CHARACTERS} characters`
    : timeoutMs < 1 || timeoutMs > LONGEST_TRANSACTION_MS
    ? `a transaction may be open for 1 to ${LONGEST_TRANSACTION_MS} ms`
    : null;
  if (state === null) return;
  throw new TrilogError("invalid_argument", `Cannot begin transactions: ${state}`);
}

/**
 * The caller may have given up and retried by now: the next transaction, which has the same epoch
 * for Kafka's clients, is not to get what was meant for this one.
 */
function requireWaiting({ signal }: Call): void {
  if (!signal.aborted) return;
  throw new TrilogError("cancelled", "Cannot change transaction: nobody waits for it any more");
}

function shown(transaction: Transaction): TransactionalId {
  const { id, producerId, producerEpoch, timeoutMs, state, sinceMs, places, ended } = transaction;
  const partitions = places.filter(({ topic }) => topic !== HOMES_TOPIC)
    .map(({ topic, partition }) => ({ topic, partition }));
  const committed = ended?.commit ?? null;
  return { id, producerId, producerEpoch, timeoutMs, state, committed, sinceMs, partitions };
}
