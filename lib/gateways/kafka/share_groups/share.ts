/**
 * This module handles ShareFetch and ShareAcknowledge (KIP-932). The members of a share group
 * acquire individual messages of any partition from the group's coordinator, and acknowledge each
 * one. Any broker can serve any partition, because the coordinator reads the messages.
 *
 * The coordinator calls a member a worker, a message a job, and Kafka's acquisition lock a lease.
 * In a work request, `leased` lists the deliveries that the worker still has, and is null if the
 * request does not report them.
 */

import { logFailure } from "../../../base/logging/failure_log.ts";
import { sleep } from "../../../base/time/clock.ts";
import { isTemporary, toTrilogError } from "../../../base/errors.ts";
import { BatchBuilder, headersSize } from "../../../protocol/batch/batch_writer.ts";
import { patchBaseOffset } from "../../../protocol/batch/batch_header.ts";
import {
  callCoordinatorPartition,
  coordinatorPartitionOf,
} from "../../../client/connection/coordinators.ts";
import { storedGroupName } from "../../../protocol/groups/group_names.ts";
import { isKeyOnlyHeader } from "../../../protocol/jobs/parent_link.ts";
import {
  UNCHANGED_SETTINGS,
  type WorkJob,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../../../protocol/jobs/work.ts";
import {
  type Handler,
  type Handlers,
  type KafkaPeer,
  type RequestContext,
  requireLogin,
} from "../dispatcher.ts";
import { kafkaError, kafkaErrorOf } from "../wire/error_codes.ts";
import {
  coordinatorAccessFor,
  type GroupsHost,
  mayConsume,
  REQUEST_TIMEOUT_MS,
  topicsIn,
} from "../groups/host.ts";
import { NO_EPOCH } from "../cluster/leader_epochs.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";
import {
  type Acknowledgements,
  applyAcknowledgements,
  hasAcknowledgements,
} from "./share_acknowledgements.ts";
import { HEARTBEAT_INTERVAL_MS, shareHeartbeatHandler } from "./share_heartbeats.ts";
import {
  type AcquiredMessage,
  applyRenewals,
  CLOSE_EPOCH,
  DELIVERY_ENDS,
  isValidMemberId,
  OPEN_EPOCH,
  partitionKey,
  type ShareSession,
  ShareSessions,
  takeExpired,
  workResultOf,
} from "./share_sessions.ts";
import { initialSettings, NO_JOBS } from "./share_settings.ts";

const MAX_WAIT_MS = 30_000;
/**
 * Kafka's default lock duration, which applies until the coordinator has reported the group's
 * value.
 */
const DEFAULT_LEASE_MS = 30_000;
const MAX_RECORDS = 1_000;
const MAX_BYTES = 1024 * 1024;

type FetchedPartition = KafkaResponse<"ShareFetch">["responses"][number]["partitions"][number];

export function shareHandlers(host: GroupsHost): Handlers {
  const shareRequests = new ShareRequests(host);
  return {
    ShareGroupHeartbeat: shareHeartbeatHandler(host),
    ShareFetch: shareRequests.fetch,
    ShareAcknowledge: shareRequests.acknowledge,
  };
}

class ShareRequests {
  private readonly sessions: ShareSessions;

  constructor(private readonly host: GroupsHost) {
    this.sessions = new ShareSessions(host.newRequestId, (session, peer) => {
      // If this fails, the messages are redelivered when the worker's lease expires.
      this.abandon(session, peer).catch(
        logFailure(host.logger, "cannot release the messages of a share session"),
      );
    });
  }

  /**
   * Gives the messages of a disconnected member back to the group for immediate redelivery. The
   * failed delivery counts as an attempt.
   */
  private async abandon(session: ShareSession, peer: KafkaPeer): Promise<void> {
    const group = storedGroupName(session.groupId);
    if (group === null || session.leaseMs === null) return;
    const results = [
      ...takeExpired(session, Infinity, DELIVERY_ENDS.disconnected),
      ...session.unconfirmed.splice(0),
    ];
    const { signal } = new AbortController();
    const context = { version: 0, clientId: null, peer: { ...peer, signal } };
    await this.requestWork(session, group, { ...NO_JOBS, results, leased: [] }, context);
  }

  readonly fetch: Handler<"ShareFetch"> = async (request, context) => {
    const refused = { acquisitionLockTimeoutMs: 0, responses: [] };
    const group = storedGroupName(request.groupId ?? "");
    if (group === null || !isValidFetch(request)) {
      return { errorCode: kafkaError.invalidRequest, ...refused };
    }
    const session = this.sessions.sessionFor(context.peer, request);
    if (typeof session === "number") return { errorCode: session, ...refused };
    updateSessionPartitions(session, request);
    const errorCodes = await this.sendAcknowledgements(session, group, request, context);
    const isClosing = request.shareSessionEpoch === CLOSE_EPOCH;
    const shouldAcquire = !isClosing && request.maxRecords > 0;
    const missing = shouldAcquire
      ? await this.missingPartitions(request)
      : new Map<string, number>();
    let acquiredJobs: ReadonlyMap<string, WorkJob[]> | null = null;
    let isDenied = false;
    try {
      if (shouldAcquire) acquiredJobs = await this.acquire(session, group, request, context);
    } catch (thrown) {
      const { code, message: errorMessage } = toTrilogError(thrown);
      // A consumer group may have taken the name since the member joined.
      if (code === "invalid_argument") {
        return { errorCode: kafkaError.groupIdNotFound, errorMessage, ...refused };
      }
      if (code !== "not_authorized") throw thrown;
      isDenied = true;
    }
    // If the client's password has changed, this throws and closes the connection.
    requireLogin(context.peer);
    const deniedPartitions = shouldAcquire
      ? await this.deniedPartitions(session, context, isDenied)
      : new Set<string>();
    const partitionResponse = (key: string): FetchedPartition => ({
      partitionIndex: Number(key.split("/")[1]),
      errorCode: deniedPartitions.has(key)
        ? kafkaError.topicAuthorizationFailed
        : missing.get(key) ?? kafkaError.none,
      acknowledgeErrorCode: errorCodes.get(key) ?? kafkaError.none,
      ...recordsOf(acquiredJobs?.get(key) ?? []),
    });
    const keys = new Set([
      ...errorCodes.keys(),
      ...acquiredJobs?.keys() ?? [],
      ...deniedPartitions,
      ...missing.keys(),
    ]);
    const topics = Map.groupBy(keys, topicIdIn);
    return {
      errorCode: kafkaError.none,
      acquisitionLockTimeoutMs: session.leaseMs ?? DEFAULT_LEASE_MS,
      responses: [...topics].map(([topicId, keys]) => ({
        topicId,
        partitions: keys.map(partitionResponse),
      })),
    };
  };

  readonly acknowledge: Handler<"ShareAcknowledge"> = async (request, context) => {
    const group = storedGroupName(request.groupId ?? "");
    if (group === null || !isValidMemberId(request.memberId)) {
      return { errorCode: kafkaError.invalidRequest, responses: [] };
    }
    // Only a fetch can open a session.
    const session = request.shareSessionEpoch === OPEN_EPOCH
      ? kafkaError.invalidShareSessionEpoch
      : this.sessions.sessionFor(context.peer, request);
    if (typeof session === "number") return { errorCode: session, responses: [] };
    const errorCodes = await this.sendAcknowledgements(session, group, request, context);
    return {
      errorCode: kafkaError.none,
      acquisitionLockTimeoutMs: session.leaseMs ?? DEFAULT_LEASE_MS,
      responses: request.topics.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          errorCode: errorCodes.get(partitionKey(topicId, partitionIndex)) ?? kafkaError.none,
        })),
      })),
    };
  };

  /** Returns an error code for each partition that a request adds and that does not exist. */
  private async missingPartitions(
    { topics }: KafkaRequest<"ShareFetch">,
  ): Promise<Map<string, number>> {
    const { topicIds } = this.host;
    // A partition with acknowledgements is not new, and looking it up would delay every fetch.
    const added = topics.flatMap(({ topicId, partitions }) =>
      partitions.filter(({ acknowledgementBatches }) => acknowledgementBatches.length === 0)
        .map(({ partitionIndex }) => ({ topicId, partitionIndex }))
    );
    const missing = new Map<string, number>();
    if (added.length === 0) return missing;
    const names = await topicIds.namesOf(added.map(({ topicId }) => topicId));
    const existing = await topicIds.raftGroupsOf([...names.values()]);
    for (const { topicId, partitionIndex } of added) {
      const partitions = existing.get(names.get(topicId) ?? "");
      if (partitions?.[partitionIndex] !== undefined) continue;
      const { unknownTopicId, unknownTopicOrPartition } = kafkaError;
      const errorCode = partitions === undefined ? unknownTopicId : unknownTopicOrPartition;
      missing.set(partitionKey(topicId, partitionIndex), errorCode);
    }
    return missing;
  }

  /**
   * Returns the session's partitions that the client has no permission to fetch. `isAllDenied` is
   * true if the coordinator refused the client.
   */
  private async deniedPartitions(
    { partitions }: ShareSession,
    context: RequestContext,
    isAllDenied: boolean,
  ): Promise<Set<string>> {
    if (!isAllDenied && context.peer.allows("consume", "*")) return new Set();
    const names = await this.host.topicIds.namesOf([...partitions.keys()]);
    const deniedPartitions = [...names].filter(([, topic]) =>
      isAllDenied || !mayConsume(context, [topic])
    );
    return new Set(
      deniedPartitions.flatMap(([id]) =>
        [...partitions.get(id) ?? []].map((index) => partitionKey(id, index))
      ),
    );
  }

  /**
   * Sends the request's acknowledgements to the coordinator. Returns an error code for each
   * partition that had acknowledgements.
   */
  private async sendAcknowledgements(
    session: ShareSession,
    group: string,
    request: Acknowledgements & { readonly shareSessionEpoch: number },
    context: RequestContext,
  ): Promise<Map<string, number>> {
    const nowMs = this.host.clock.monotonicMs();
    const results = takeExpired(session, nowMs, DELIVERY_ENDS.lockExpired);
    const { codes: errorCodes, finished, renewed } = applyAcknowledgements(
      session,
      request,
      nowMs + (session.leaseMs ?? DEFAULT_LEASE_MS),
    );
    results.push(...finished, ...session.unconfirmed.splice(0));
    await this.refuseForbidden(errorCodes, context);
    const isClosing = request.shareSessionEpoch === CLOSE_EPOCH;
    if (isClosing) results.push(...takeExpired(session, Infinity, DELIVERY_ENDS.returned));
    if (results.length + renewed.length === 0 && !isClosing) return errorCodes;
    const leased = isClosing ? [] : renewed.length === 0 ? null : renewed;
    try {
      const { topicIds } = this.host;
      const names = await topicIds.namesOf([...new Set([...errorCodes.keys()].map(topicIdIn))]);
      const existingIds = new Set((await topicIds.idsOf([...names.values()])).values());
      for (const key of errorCodes.keys()) {
        if (!existingIds.has(topicIdIn(key))) errorCodes.set(key, kafkaError.unknownTopicId);
      }
      const response = await this.requestWork(
        session,
        group,
        { ...NO_JOBS, results, leased },
        context,
      );
      if (response !== null) {
        const lostPartitionKeys = applyRenewals(session, renewed, response, nowMs);
        for (const key of lostPartitionKeys) errorCodes.set(key, kafkaError.invalidRecordState);
      }
      // A permission that was revoked during the lookups has kept its topic out of the request.
      await this.refuseForbidden(errorCodes, context);
    } catch (thrown) {
      session.unconfirmed.push(...results);
      for (const key of errorCodes.keys()) errorCodes.set(key, kafkaErrorOf(thrown));
    }
    return errorCodes;
  }

  /**
   * Sets an authorization error for the topics that the client may not consume. The coordinator
   * ignores acknowledgements for those topics.
   */
  private async refuseForbidden(errorCodes: Map<string, number>, context: RequestContext) {
    if (errorCodes.size === 0 || context.peer.allows("consume", "*")) return;
    const names = await this.host.topicIds.namesOf([
      ...new Set([...errorCodes.keys()].map(topicIdIn)),
    ]);
    for (const key of errorCodes.keys()) {
      const topic = names.get(topicIdIn(key));
      if (topic === undefined || mayConsume(context, [topic])) continue;
      errorCodes.set(key, kafkaError.topicAuthorizationFailed);
    }
  }

  /** Acquires new messages and returns them by partition. */
  private async acquire(
    session: ShareSession,
    group: string,
    { maxRecords, maxBytes, maxWaitMs }: KafkaRequest<"ShareFetch">,
    context: RequestContext,
  ): Promise<ReadonlyMap<string, WorkJob[]> | null> {
    const { clock, topicIds } = this.host;
    const waitMs = Math.max(0, Math.min(maxWaitMs, MAX_WAIT_MS));
    // Wait before an empty response, because the client would otherwise fetch again immediately.
    const waitForNothing = () =>
      sleep(clock, Math.min(waitMs, HEARTBEAT_INTERVAL_MS)).then(() => null);
    if (maxBytes <= 0) return await waitForNothing();
    session.sequence += 1;
    const acquiredDeliveries = () =>
      [...session.acquired.values()].flatMap((entry) => [...entry.values()]).map((entry) =>
        entry.delivery
      );
    const work = {
      results: [],
      leased: session.needsResync ? [...acquiredDeliveries(), ...session.unconfirmed] : null,
      sequence: session.sequence,
      maxJobs: Math.min(maxRecords, MAX_RECORDS),
      maxBytes: Math.min(maxBytes, MAX_BYTES),
      maxWaitMs: waitMs,
    };
    let response: WorkResponse | null;
    try {
      response = await this.requestWork(session, group, work, context);
    } catch (thrown) {
      session.needsResync = true;
      if (isTemporary(thrown)) return null;
      if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
      // Refresh the topics, so that the next request omits the one that was deleted.
      await topicIds.allNames();
      return null;
    }
    // The session has no partition that the client may consume.
    if (response === null) return await waitForNothing();
    session.needsResync = false;
    const ids = await topicIds.idsOf(topicsIn(response.jobs));
    if (context.peer.signal.aborted || context.peer.login.isRequired) {
      // The connection or its login ended during the wait, so the member never gets these messages.
      session.unconfirmed.push(
        ...response.jobs.map((job) => workResultOf(job, DELIVERY_ENDS.returned)),
      );
      await this.abandon(session, context.peer);
      return null;
    }
    const isInSession = ({ topic }: WorkJob) => session.partitions.has(ids.get(topic) ?? "");
    // If a topic was deleted and created again, the client does not know the new topic id yet. The
    // messages of that topic are omitted here, and the next request does not list them in `leased`,
    // which gives them back to the group.
    if (!response.jobs.every(isInSession)) session.needsResync = true;
    const jobs = Map.groupBy(
      response.jobs.filter(isInSession),
      ({ topic, partition }) => partitionKey(ids.get(topic)!, partition),
    );
    const untilMs = clock.monotonicMs() + response.leaseMs;
    for (const [key, partitionJobs] of jobs) {
      const acquired = session.acquired.get(key) ?? new Map<number, AcquiredMessage>();
      session.acquired.set(key, acquired);
      for (const { sharePartition, offset, delivery } of partitionJobs) {
        acquired.set(offset, { delivery: { sharePartition, offset, delivery }, untilMs });
      }
    }
    return jobs;
  }

  /**
   * Sends a work request to the coordinator. Returns null if the session has no partition that the
   * client may consume.
   */
  private async requestWork(
    session: ShareSession,
    group: string,
    work: Pick<
      WorkRequest,
      "results" | "leased" | "sequence" | "maxJobs" | "maxBytes" | "maxWaitMs"
    >,
    context: RequestContext,
  ): Promise<WorkResponse | null> {
    // A member may acknowledge messages of a partition that it no longer fetches.
    const acknowledgedTopicIds = work.maxJobs > 0
      ? []
      : [...session.acquired.keys()].map(topicIdIn);
    const names = await this.host.topicIds.namesOf([
      ...session.partitions.keys(),
      ...acknowledgedTopicIds,
    ]);
    const topics = [...names.values()].filter((topic) => mayConsume(context, [topic]));
    const partitionRefs = [...session.partitions].flatMap(([id, partitions]) => {
      const topic = names.get(id);
      if (topic === undefined || !topics.includes(topic)) return [];
      return [...partitions].filter((partition) => partition >= 0).map((partition) => ({
        topic,
        partition,
      }));
    });
    // The coordinator ignores the results for a forbidden topic, and would keep those messages
    // leased for as long as this worker fetches other topics.
    if (topics.length < names.size && work.results.length > 0) session.needsResync = true;
    if (topics.length === 0) return null;
    const isFirstRequest = session.leaseMs === null;
    const request = {
      ...work,
      group,
      worker: session.worker,
      client: (context.clientId ?? "kafka").replaceAll(/[^!-~]/g, "_").slice(0, 100),
      topics,
      partitionRefs,
      // As in Kafka, a new group starts at the end of each partition unless it is configured
      // otherwise.
      fromEnd: true,
      immediate: null,
      progress: null,
      knowsSteps: false,
      knowsFailures: false,
      knowsLargeValues: false,
      knowsLibraryEntries: false,
      knowsEarmarks: false,
      version: 0,
      isLibrary: false,
      settings: isFirstRequest ? await initialSettings(this.host, group) : UNCHANGED_SETTINGS,
    };
    const bounds = { deadlineMs: REQUEST_TIMEOUT_MS + work.maxWaitMs, signal: context.peer.signal };
    const coordinators = coordinatorAccessFor(this.host, context.peer);
    const response = await callCoordinatorPartition(
      coordinators,
      coordinatorPartitionOf(group),
      workMethod,
      request,
      bounds,
      topics,
    );
    session.leaseMs = response.leaseMs;
    return response;
  }
}

function topicIdIn(key: string): string {
  return key.split("/")[0];
}

/** A new session has nothing to acknowledge, and a request that renews locks must not fetch. */
function isValidFetch(request: KafkaRequest<"ShareFetch">): boolean {
  const { memberId, shareSessionEpoch, maxWaitMs, minBytes, maxBytes, maxRecords } = request;
  const fetches = [maxWaitMs, minBytes, maxBytes, maxRecords].some((limit) => limit !== 0);
  return isValidMemberId(memberId) && !(request.isRenewAck && fetches) &&
    !(shareSessionEpoch === OPEN_EPOCH && hasAcknowledgements(request));
}

/**
 * Adds the partitions that a request lists to the session, and removes those that it lists in
 * `forgottenTopicsData`.
 */
function updateSessionPartitions(
  { partitions: sessionPartitions }: ShareSession,
  { topics, forgottenTopicsData }: KafkaRequest<"ShareFetch">,
): void {
  for (const { topicId, partitions } of topics) {
    const existing = sessionPartitions.get(topicId) ?? new Set();
    sessionPartitions.set(topicId, existing);
    for (const { partitionIndex } of partitions) existing.add(partitionIndex);
  }
  for (const { topicId, partitions } of forgottenTopicsData) {
    for (const partition of partitions) sessionPartitions.get(topicId)?.delete(partition);
    if (sessionPartitions.get(topicId)?.size === 0) sessionPartitions.delete(topicId);
  }
}

/**
 * Packs messages into batches of consecutive offsets, and returns them with their delivery counts.
 */
function recordsOf(
  jobs: readonly WorkJob[],
): Pick<FetchedPartition, "records" | "acquiredRecords"> {
  const sorted = [...jobs].sort((left, right) => left.offset - right.offset);
  const records: Uint8Array[] = [];
  const acquiredRecords: { firstOffset: number; lastOffset: number; deliveryCount: number }[] = [];
  for (let from = 0; from < sorted.length;) {
    const { offset: firstOffset, attempt } = sorted[from];
    const builder = new BatchBuilder();
    let to = from;
    for (; to < sorted.length; to += 1) {
      const { offset, key, value, timestampMs } = sorted[to];
      const headers = sorted[to].headers.filter((header) => !isKeyOnlyHeader(header));
      const bytes = (key?.length ?? 0) + (value?.length ?? 0) + headersSize(headers);
      const continuesBatch = offset === firstOffset + to - from && sorted[to].attempt === attempt;
      if (!continuesBatch || (to > from && !builder.hasCapacityFor(bytes))) break;
      builder.add(key, value, timestampMs, headers);
    }
    const batch = builder.finish();
    patchBaseOffset(batch, firstOffset, NO_EPOCH);
    records.push(batch);
    const lastOffset = firstOffset + to - from - 1;
    acquiredRecords.push({ firstOffset, lastOffset, deliveryCount: Math.min(attempt, 32_767) });
    from = to;
  }
  return { records, acquiredRecords };
}
