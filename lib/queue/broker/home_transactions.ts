/** Transactions at the homes that this broker leads: who may ask for what, and the way to all others. */

import { TrilogError } from "../../base/errors.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { type Access, CLUSTER } from "../access/access.ts";
import { speaking } from "../access/delegation.ts";
import type { Client } from "../client/client.ts";
import { askHome, homeOf } from "../client/homes.ts";
import type { PositionKeeper } from "../groups/position_keeper.ts";
import { TransactionKeeper } from "../groups/transaction_keeper.ts";
import type { Transaction } from "../groups/transactions.ts";
import type { Reach } from "../protocol/calls.ts";
import {
  type Asker,
  beginProducerMethod,
  closeTransactionsMethod,
  endTransactionMethod,
  HOMES,
  HOMES_TOPIC,
  keepOffsetsMethod,
  LONGEST_TRANSACTION_MS,
  type Method,
  type Place,
  takePartMethod,
  takesPartMethod,
  type TransactionalId,
  transactionalIdsMethod,
} from "../protocol/mod.ts";
import type { ServedPartition } from "./served_partition.ts";

interface HomeRequest {
  readonly groupId: string;
  readonly epoch: number;
}

export interface TransactionOptions {
  readonly access: Access;
  readonly queue: Client;
  /** Serves a method of the homes that are led here. */
  readonly handle: <Request extends HomeRequest, Answer>(
    method: Method<Request, Answer>,
    run: (home: ServedPartition, request: Request, call: Call) => Promise<Answer>,
    reach?: Reach,
  ) => void;
  /** The coordinator there, whose state is as new as any that was acknowledged before. */
  readonly keeperOf: (home: ServedPartition) => Promise<TransactionKeeper>;
}

const REQUEST_MS = 2_500;
const MOST_ID_CHARACTERS = 1_000;

export function serveTransactions(options: TransactionOptions): void {
  const { access, queue, handle, keeperOf } = options;
  handle(beginProducerMethod, async (home, { asker, id, timeoutMs, former }, call) => {
    const { principal } = speaking(call, asker, beginProducerMethod.name);
    access.authorizeSomewhere(principal, "produce");
    requireUsable(id, timeoutMs);
    const keeper = await keeperOf(home);
    requireOwn(options, home, id, call, asker);
    const user = principal.kind === "user" ? principal.name : "";
    return await keeper.begin({ id, user, timeoutMs, former });
  });
  handle(takePartMethod, async (home, request, call) => {
    const { id, partitions, groups } = request;
    const { principal } = speaking(call, request.asker, takePartMethod.name);
    access.authorizeSomewhere(principal, "produce");
    for (const { topic } of partitions) access.authorize(principal, "produce", topic);
    const keeper = await keeperOf(home);
    requireOwn(options, home, id, call, request.asker);
    const homes = [...new Set(groups.map(homeOf))];
    const wanted = [
      ...partitions,
      ...homes.map((partition) => ({ topic: HOMES_TOPIC, partition })),
    ];
    const places = await Promise.all(wanted.map((one) => placeOf(queue, one)));
    requireWaiting(call);
    await keeper.join(id, request, places);
    return {};
  });
  handle(endTransactionMethod, async (home, request, call) => {
    const { id, producerId, producerEpoch, commit, renew } = request;
    const { principal } = speaking(call, request.asker, endTransactionMethod.name);
    access.authorizeSomewhere(principal, "produce");
    const keeper = await keeperOf(home);
    requireOwn(options, home, id, call, request.asker);
    requireWaiting(call);
    return await keeper.end({ id, producerId, producerEpoch, commit }, renew);
  });
  handle(keepOffsetsMethod, async (home, request, call) => {
    const { principal } = speaking(call, request.asker, keepOffsetsMethod.name);
    for (const { place } of request.offsets) access.authorize(principal, "consume", place.topic);
    return { errors: await (await keeperOf(home)).hold(request) };
  });
  handle(transactionalIdsMethod, async (home, { asker, id }, call) => {
    await keeperOf(home);
    await home.replica.readBarrier();
    const { transactions } = home.home!;
    const one = id === null ? undefined : transactions.get(id);
    const wanted = id === null ? [...transactions.all()] : one === undefined ? [] : [one];
    const ids = wanted
      .filter(({ id }) => isOwn(options, home, id, call, asker));
    return { ids: ids.map(shown) };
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

/** The coordinator of one leadership of a home. */
export function newTransactionKeeper({ home, term, isOver, positions, queue }: {
  readonly home: ServedPartition;
  readonly term: number;
  readonly isOver: () => boolean;
  readonly positions: PositionKeeper;
  readonly queue: Client;
}): TransactionKeeper {
  const { groupId, topic, partition, replica } = home;
  const deadlineMs = REQUEST_MS;
  return new TransactionKeeper({
    clock: queue.clock,
    random: queue.random,
    machine: home.home!,
    home: partition,
    term,
    isOver,
    stampMs: () => replica.stampMs(),
    propose: (command) => replica.propose(command),
    know: (place) => positions.know(place),
    close: (place, ended) => {
      const bounds = { deadlineMs, pin: { groupId: place.groupId } };
      const { topic, partition } = place;
      return queue.partitionRequest(topic, partition, closeTransactionsMethod, { ended }, bounds);
    },
    async outcomeOf(producer) {
      const request = { ...producer, place: { topic, partition, groupId } };
      const coordinator = producer.producerId % HOMES;
      const bounds = { deadlineMs };
      return (await askHome(queue, coordinator, takesPartMethod, request, bounds, [])).ended;
    },
  });
}

async function placeOf(
  queue: Client,
  { topic, partition }: Pick<Place, "topic" | "partition">,
): Promise<Place> {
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
 * Who asks may have given up, and have repeated it by now: the next transaction, which has the same epoch
 * for Kafka's clients, is not to get what was meant for this one.
 */
function requireWaiting({ signal }: Call): void {
  if (!signal.aborted) return;
  throw new TrilogError("cancelled", "Cannot change transaction: nobody waits for it any more");
}

/** An id belongs to the user who used it first. */
function requireOwn(
  options: Pick<TransactionOptions, "access">,
  home: ServedPartition,
  id: string,
  call: Call,
  asker: Asker | null,
): void {
  if (isOwn(options, home, id, call, asker)) return;
  const state = "it is another user's; take another one";
  throw new TrilogError("not_authorized", `Cannot use transactional id ${id}: ${state}`);
}

function isOwn(
  { access }: Pick<TransactionOptions, "access">,
  { home }: ServedPartition,
  id: string,
  call: Call,
  asker: Asker | null,
): boolean {
  const { principal } = speaking(call, asker, "");
  const user = home!.transactions.get(id)?.user || null;
  if (user === null || (principal.kind === "user" && principal.name === user)) return true;
  return access.allows(principal, "admin", CLUSTER);
}

function shown(transaction: Transaction): TransactionalId {
  const { id, producerId, producerEpoch, timeoutMs, state, sinceMs, places, ended } = transaction;
  const partitions = places.filter(({ topic }) => topic !== HOMES_TOPIC)
    .map(({ topic, partition }) => ({ topic, partition }));
  const committed = ended?.commit ?? null;
  return { id, producerId, producerEpoch, timeoutMs, state, committed, sinceMs, partitions };
}
