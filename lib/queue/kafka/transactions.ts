/**
 * Transactions of Kafka clients. Any broker passes on what the leader of the id's home decides, which is
 * asked on behalf of the client: it judges by that one's rights.
 */

import { toTrilogError } from "../../base/errors.ts";
import { isNewer } from "../../base/levels.ts";
import type { Random } from "../../base/prng.ts";
import { KAFKA_PRODUCERS_FROM } from "../batch/batch_header.ts";
import { homeOf } from "../client/homes.ts";
import { storedGroupName } from "../protocol/group_names.ts";
import {
  beginProducerMethod,
  endTransactionMethod,
  HOMES,
  LONGEST_TRANSACTION_MS,
  type RequestOf,
  takePartMethod,
  type TransactionalId,
  transactionalIdsMethod,
} from "../protocol/mod.ts";
import { subjectOfId, withTicket } from "./coordinator_tickets.ts";
import type { Handler, Handlers, KafkaPeer, RequestContext } from "./dispatcher.ts";
import { kafkaError, type KafkaErrorCode, KafkaRefusal } from "./error_codes.ts";
import {
  askFor,
  groupErrorOf,
  type GroupsHost,
  topicsIn,
  transactionErrorOf,
} from "./groups/host.ts";
import { listedBy } from "./groups/mod.ts";
import type { KafkaHost } from "./host.ts";
import { NamePattern } from "./name_pattern.ts";
import { forParts } from "./parts.ts";

/** Clients are to ask again where the last transaction is not closed everywhere after so long. */
const CLOSING_MS = 1_500;

export function transactionHandlers(host: GroupsHost & KafkaHost): Handlers {
  return {
    InitProducerId: initProducerIdHandler(host),
    AddPartitionsToTxn: addPartitionsHandler(host),
    AddOffsetsToTxn: async ({ transactionalId: id, groupId, ...producer }, context) => {
      const group = storedGroupName(groupId);
      if (group === null) return { errorCode: kafkaError.invalidGroupId };
      const request = { id, ...producer, partitions: [], groups: [group] };
      return { errorCode: await addParticipants(host, context, request) };
    },
    EndTxn: async ({ transactionalId: id, committed: commit, ...producer }, context) => {
      const { peer, version } = context;
      const request = { id, ...producer, commit, renew: false };
      const forward = (ticket: string | null) =>
        askFor(host, peer, homeOf(id), endTransactionMethod, { ...request, ticket });
      const answer = withTicket(
        host,
        context,
        subjectOfId(id),
        commit ? "commit" : "abort",
        forward,
      );
      return { errorCode: await codeOf(answer, version >= 2) };
    },
    DescribeTransactions: async ({ transactionalIds }, { peer }) => ({
      transactionStates: await Promise.all(
        [...new Set(transactionalIds)].map((id) => describe(host, peer, id)),
      ),
    }),
    ListTransactions: listHandler(host),
  };
}

function addParticipants(
  host: GroupsHost,
  context: RequestContext,
  request: Omit<RequestOf<typeof takePartMethod>, "groupId" | "epoch" | "asker">,
): Promise<KafkaErrorCode> {
  const { peer, version } = context;
  const { id, groups } = request;
  const forward = (ticket: string | null) =>
    askFor(host, peer, homeOf(id), takePartMethod, { ...request, ticket }, CLOSING_MS);
  const operation = groups.length > 0 ? "add offsets" : "add partitions";
  return codeOf(withTicket(host, context, subjectOfId(id), operation, forward), version >= 2);
}

function codeOf(answer: Promise<unknown>, knowsFenced: boolean): Promise<KafkaErrorCode> {
  return answer.then(() => kafkaError.none, (thrown) => transactionErrorOf(thrown, knowsFenced));
}

/** Clients without an end may ask for transactions: a line is written at most once in this time. */
const WARN_EVERY_MS = 1_000;

/** Without a transactional id it is drawn at random: two producers never meet in practice. */
export function initProducerIdHandler(host: GroupsHost & KafkaHost): Handler<"InitProducerId"> {
  const { random, logger, clock } = host;
  let warnedMs = -Infinity;
  return async (request, { clientId, peer, version }) => {
    const { transactionalId: id, transactionTimeoutMs: timeoutMs, ...known } = request;
    const { none, invalidTransactionTimeout } = kafkaError;
    if (id === null) {
      return { errorCode: none, producerId: newProducerId(random), producerEpoch: 0 };
    }
    if (timeoutMs < 1 || timeoutMs > LONGEST_TRANSACTION_MS) {
      return { errorCode: invalidTransactionTimeout, producerEpoch: -1 };
    }
    try {
      const former = known.producerId < 0 ? null : known;
      const wanted = { id, timeoutMs, former };
      const producer = askFor(host, peer, homeOf(id), beginProducerMethod, wanted, CLOSING_MS);
      return { errorCode: none, ...await producer };
    } catch (thrown) {
      if (!isNewer(toTrilogError(thrown))) {
        return { errorCode: transactionErrorOf(thrown, version >= 4), producerEpoch: -1 };
      }
      const nowMs = clock.monotonicMs();
      if (nowMs - warnedMs >= WARN_EVERY_MS) {
        warnedMs = nowMs;
        logger.warn("a Kafka client asks for transactions, for which the cluster is too old", {
          client: clientId ?? "",
        });
      }
      // By this code all clients give up at once. After any other, librdkafka asks again without an end.
      const errorCode = kafkaError.transactionalIdAuthorizationFailed;
      return { errorCode, producerEpoch: -1 };
    }
  };
}

function newProducerId(random: Random): number {
  return KAFKA_PRODUCERS_FROM + random.below(2 ** 25) * 2 ** 26 + random.below(2 ** 26);
}

function addPartitionsHandler(host: GroupsHost): Handler<"AddPartitionsToTxn"> {
  return async (request, context) => {
    const { v3AndBelowTransactionalId: id, v3AndBelowTopics: topics } = request;
    const { v3AndBelowProducerId: producerId, v3AndBelowProducerEpoch: producerEpoch } = request;
    const answerWith = (codeFor: (topic: string) => KafkaErrorCode) => ({
      resultsByTopicV3AndBelow: topics.map(({ name, partitions }) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => {
          return { partitionIndex, partitionErrorCode: codeFor(name) };
        }),
      })),
    });
    const isRefused = (topic: string) => !context.peer.allows("produce", topic);
    if (topics.some(({ name }) => isRefused(name))) {
      const { topicAuthorizationFailed, operationNotAttempted } = kafkaError;
      return answerWith((name) =>
        isRefused(name) ? topicAuthorizationFailed : operationNotAttempted
      );
    }
    const partitions = topics.flatMap(({ name: topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition }))
    );
    const wanted = { id, producerId, producerEpoch, partitions, groups: [] };
    const code = await addParticipants(host, context, wanted);
    return answerWith(() => code);
  };
}

/** As Kafka calls the states of a transaction. */
function stateOf({ state, committed }: TransactionalId): string {
  if (state === "open") return "Ongoing";
  if (committed === null) return "Empty";
  const outcome = committed ? "Commit" : "Abort";
  return `${state === "ended" ? "Prepare" : "Complete"}${outcome}`;
}

const STATES = [
  ...["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"],
  ...["Dead", "PrepareEpochFence"],
];

async function describe(host: GroupsHost, peer: KafkaPeer, transactionalId: string) {
  const nothing = {
    transactionalId,
    transactionState: "",
    transactionTimeoutMs: 0,
    transactionStartTimeMs: -1,
    producerId: -1,
    producerEpoch: -1,
    topics: [],
  };
  try {
    const id = transactionalId;
    const { ids: [known] } = await askFor(host, peer, homeOf(id), transactionalIdsMethod, { id });
    if (known === undefined) return { ...nothing, errorCode: kafkaError.transactionalIdNotFound };
    const { partitions, producerId, producerEpoch, timeoutMs, state, sinceMs } = known;
    const topics = topicsIn(partitions).map((topic) => ({
      topic,
      partitions: partitions.filter((one) => one.topic === topic).map(({ partition }) => partition),
    }));
    return {
      errorCode: kafkaError.none,
      transactionalId,
      transactionState: stateOf(known),
      transactionTimeoutMs: timeoutMs,
      transactionStartTimeMs: state === "open" ? sinceMs : -1,
      producerId,
      producerEpoch,
      topics,
    };
  } catch (thrown) {
    return { ...nothing, errorCode: groupErrorOf(thrown, kafkaError.coordinatorLoadInProgress) };
  }
}

/** Clients ask all brokers and put the answers together: each lists its share. */
function listHandler(host: GroupsHost): Handler<"ListTransactions"> {
  return async (request, { peer }) => {
    const { stateFilters, producerIdFilters, durationFilter, transactionalIdPattern } = request;
    const unknownStateFilters = stateFilters.filter((state) => !STATES.includes(state));
    const nothing = { unknownStateFilters, transactionStates: [] };
    try {
      const pattern = new NamePattern(transactionalIdPattern || "");
      const { self, alive } = await host.nodes();
      const idsAt = (home: number) =>
        askFor(host, peer, home, transactionalIdsMethod, { id: null });
      const homes = Array.from({ length: HOMES }, (_, home) => idsAt(home));
      const nowMs = host.clock.wallMs();
      const all = (await Promise.all(homes)).flatMap(({ ids }) => ids);
      const matches = ({ id }: TransactionalId) => pattern.matches(id);
      const verdicts = transactionalIdPattern ? await forParts(host.clock, all, matches) : null;
      const transactionStates = all.filter((_, at) => verdicts?.[at] ?? true)
        .filter(({ id }) => alive.length === 0 || listedBy(id, alive).nodeId === self.nodeId)
        .filter(({ sinceMs, state }) =>
          durationFilter < 0 || (state === "open" && nowMs - sinceMs > durationFilter)
        )
        .map((known) => ({
          transactionalId: known.id,
          producerId: known.producerId,
          transactionState: stateOf(known),
        }))
        .filter(({ producerId, transactionState }) =>
          (producerIdFilters.length === 0 || producerIdFilters.includes(producerId)) &&
          (stateFilters.length === 0 || stateFilters.includes(transactionState))
        );
      return { errorCode: kafkaError.none, unknownStateFilters, transactionStates };
    } catch (thrown) {
      if (thrown instanceof KafkaRefusal) return { ...nothing, errorCode: thrown.kafkaCode };
      // Up to level 1 there are no transactions.
      const errorCode = isNewer(toTrilogError(thrown))
        ? kafkaError.none
        : kafkaError.coordinatorNotAvailable;
      return { ...nothing, errorCode };
    }
  };
}
