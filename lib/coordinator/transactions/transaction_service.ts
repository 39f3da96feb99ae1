/**
 * This module authorizes transaction requests, and passes them to the transaction coordinators of
 * the coordinator partitions that this broker leads.
 *
 * The request field `asker` identifies the client on whose behalf another server sends the request.
 * Requests for Kafka clients carry a ticket, so that a delayed request cannot affect a later
 * transaction.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { Access } from "../../protocol/access/access.ts";
import { effectiveCall } from "../../protocol/access/delegation.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import type { Client } from "../../client/client.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import type { TransactionCoordinator } from "./coordinator.ts";
import { ticketOf, type Transaction } from "./machine.ts";
import type { AllowedCallers } from "../../protocol/calls.ts";
import {
  addParticipantsMethod,
  beginProducerMethod,
  COORDINATOR_TOPIC,
  endTransactionMethod,
  MAX_TRANSACTION_MS,
  type Method,
  type PartitionRef,
  type TicketRequest,
  type TicketResponse,
  type TransactionalId,
  transactionalIdsMethod,
  transactionOffsetsMethod,
  verifyParticipantMethod,
} from "../../protocol/mod.ts";
import type { CoordinatorPartition } from "../coordinator_partition.ts";
import { TransactionOwners } from "./transaction_owners.ts";

export interface TransactionOptions {
  readonly access: Access;
  readonly client: Client;
  /** Registers the handler of a method that addresses a coordinator partition. */
  readonly handle: <Request extends PartitionRequest, Reply>(
    method: Method<Request, Reply>,
    run: (
      coordinatorPartition: CoordinatorPartition,
      request: Request,
      call: Call,
    ) => Promise<Reply>,
    allowedCallers?: AllowedCallers,
  ) => void;
  /**
   * Returns the partition's transaction coordinator, whose state includes every write that was
   * acknowledged before the call.
   */
  readonly transactionCoordinatorOf: (
    coordinatorPartition: CoordinatorPartition,
  ) => Promise<TransactionCoordinator>;
  /** Records that a group has an offset in a topic. */
  readonly recordTopic: (
    coordinatorPartition: CoordinatorPartition,
    group: string,
    topic: string,
  ) => Promise<void>;
}

export const MAX_ID_LENGTH = 1_000;

export function serveTransactions(options: TransactionOptions): void {
  const owners = new TransactionOwners(options.access, options.client);
  serveChanges(options, owners);
  serveQueries(options, owners);
}

function serveChanges(
  { access, client, handle, transactionCoordinatorOf, recordTopic }: TransactionOptions,
  owners: TransactionOwners,
): void {
  handle(
    beginProducerMethod,
    async (coordinatorPartition, { asker, id, timeoutMs, former }, call) => {
      const { principal } = effectiveCall(call, asker, beginProducerMethod.name);
      access.authorizeAnyTopic(principal, "produce");
      requireValidSettings(id, timeoutMs);
      const coordinator = await transactionCoordinatorOf(coordinatorPartition);
      const begin = (user: string) => coordinator.begin({ id, user, timeoutMs, former });
      return await owners.asOwner(coordinatorPartition, id, principal, begin);
    },
  );
  handle(addParticipantsMethod, async (coordinatorPartition, request, call) => {
    const { id, partitions, groups } = request;
    const { principal } = effectiveCall(call, request.asker, addParticipantsMethod.name);
    access.authorizeAnyTopic(principal, "produce");
    for (const { topic } of partitions) access.authorize(principal, "produce", topic);
    const coordinator = await transactionCoordinatorOf(coordinatorPartition);
    owners.requireMayUse(coordinatorPartition, id, principal);
    const coordinatorPartitions = [...new Set(groups.map(coordinatorPartitionOf))]
      .map((partition) => ({ topic: COORDINATOR_TOPIC, partition }));
    const topicPartitions = await Promise.all(
      [...partitions, ...coordinatorPartitions].map((item) => resolvePartition(client, item)),
    );
    requireNotCancelled(call);
    const joined = coordinator.join(id, request, topicPartitions).then(() => ({}));
    return await withNextTicket(request, joined, {}, () => ticketOfId(coordinatorPartition, id));
  });
  handle(endTransactionMethod, async (coordinatorPartition, request, call) => {
    const { id, producerId, producerEpoch, commit, renew, ticket = null } = request;
    const { principal } = effectiveCall(call, request.asker, endTransactionMethod.name);
    access.authorizeAnyTopic(principal, "produce");
    const coordinator = await transactionCoordinatorOf(coordinatorPartition);
    owners.requireMayUse(coordinatorPartition, id, principal);
    const producer = { producerId, producerEpoch };
    const end = async () => {
      requireNotCancelled(call);
      return await coordinator.end({ id, ...producer, commit, ticket }, renew);
    };
    const ended = commit ? coordinator.commits.runCommit(end) : end();
    return await withNextTicket(
      request,
      ended,
      producer,
      () => ticketOfId(coordinatorPartition, id),
    );
  });
  handle(transactionOffsetsMethod, async (coordinatorPartition, request, call) => {
    const { principal } = effectiveCall(call, request.asker, transactionOffsetsMethod.name);
    for (const { partitionRef: topicPartition } of request.offsets) {
      access.authorize(principal, "consume", topicPartition.topic);
    }
    if (owners.needsCheck(principal, request)) {
      await owners.requireOwnerOf(coordinatorPartition, request, principal);
    }
    const topics = new Set(request.offsets.map(({ partitionRef }) => partitionRef.topic));
    for (const topic of topics) await recordTopic(coordinatorPartition, request.group, topic);
    const coordinator = await transactionCoordinatorOf(coordinatorPartition);
    const offsetsStored = coordinator.holdOffsets(request).then(async (errors) => {
      // A deletion of offsets may have removed a topic meanwhile.
      for (const topic of topics) await recordTopic(coordinatorPartition, request.group, topic);
      return { errors };
    });
    const nextTicket = () => coordinatorPartition.machine.pendingOffsets.ticketOf(request);
    return await withNextTicket(request, offsetsStored, { errors: [] }, nextTicket);
  });
}

function serveQueries(
  { handle, transactionCoordinatorOf }: TransactionOptions,
  owners: TransactionOwners,
): void {
  handle(transactionalIdsMethod, async (coordinatorPartition, { asker, id }, call) => {
    await transactionCoordinatorOf(coordinatorPartition);
    await coordinatorPartition.replica.readBarrier();
    const { transactions } = coordinatorPartition.machine;
    const item = id === null ? undefined : transactions.get(id);
    const requested = id === null ? [...transactions.all()] : item === undefined ? [] : [item];
    const { principal } = effectiveCall(call, asker, transactionalIdsMethod.name);
    const visible = requested.filter(({ id }) =>
      owners.mayUse(coordinatorPartition, id, principal)
    );
    const nextTicket = id !== null && visible.length > 0 ? ticketOf(visible[0]) : null;
    return { ids: visible.map(describeTransaction), nextTicket };
  });
  handle(
    verifyParticipantMethod,
    async (coordinatorPartition, { partitionRef: topicPartition, ...producer }) => {
      const coordinator = await transactionCoordinatorOf(coordinatorPartition);
      const { replica } = coordinatorPartition;
      await replica.readBarrier();
      await coordinator.joinRecreated(producer, topicPartition);
      const latest = { term: replica.raft.term, index: replica.appliedIndex };
      const ended = coordinatorPartition.machine.transactions.outcomeFor(
        producer,
        topicPartition.raftGroupId,
        latest,
      );
      const owner = coordinatorPartition.machine.transactions.ofProducer(producer.producerId)?.user;
      return { open: ended === null, ended, owner: owner ?? null };
    },
    "peers",
  );
}

/**
 * Adds the next ticket to the response if the request contained a ticket. If that ticket is stale,
 * the function does not throw, because an error cannot carry the next ticket. It returns the fields
 * of `unchanged` with `isTicketStale` instead.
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

function ticketOfId({ machine }: CoordinatorPartition, id: string): string | null {
  const transaction = machine.transactions.get(id);
  return transaction === undefined ? null : ticketOf(transaction);
}

async function resolvePartition(
  client: Client,
  { topic, partition }: Omit<PartitionRef, "raftGroupId">,
) {
  const { raftGroupId } = await client.route(topic, partition);
  return { topic, partition, raftGroupId };
}

function requireValidSettings(id: string, timeoutMs: number): void {
  const reason = id === "" || id.length > MAX_ID_LENGTH
    ? `a transactional id must have 1 to ${MAX_ID_LENGTH} characters`
    : timeoutMs < 1 || timeoutMs > MAX_TRANSACTION_MS
    ? `the transaction timeout must be between 1 and ${MAX_TRANSACTION_MS} ms`
    : null;
  if (reason === null) return;
  throw new TrilogError("invalid_argument", `Cannot begin transactions: ${reason}`);
}

/**
 * Throws if the caller has cancelled the request. The caller may have retried the request and then
 * begun its next transaction. For a Kafka client that transaction has the same epoch, so the epoch
 * would not prevent the late request from affecting it.
 */
function requireNotCancelled({ signal }: Call): void {
  if (!signal.aborted) return;
  throw new TrilogError(
    "cancelled",
    "Cannot change the transaction: the caller has cancelled the request",
  );
}

function describeTransaction(transaction: Transaction): TransactionalId {
  const {
    id,
    producerId,
    producerEpoch,
    timeoutMs,
    state,
    sinceMs,
    partitionRefs: topicPartitions,
    ended,
  } = transaction;
  const partitions = topicPartitions.filter(({ topic }) => topic !== COORDINATOR_TOPIC)
    .map(({ topic, partition }) => ({ topic, partition }));
  const committed = ended?.commit ?? null;
  return { id, producerId, producerEpoch, timeoutMs, state, committed, sinceMs, partitions };
}
