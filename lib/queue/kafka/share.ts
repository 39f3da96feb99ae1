/**
 * Share groups are Kafka's name for work groups: their members take messages one by one from the home
 * of the group, whichever partition they are in, and say what became of each. Any broker serves any
 * partition, since the home reads the messages.
 */

import { sleep } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { RecentMap } from "../../base/lru.ts";
import { BatchBuilder } from "../batch/batch_writer.ts";
import { patchBaseOffset } from "../batch/batch_header.ts";
import { askHome, homeOf } from "../client/homes.ts";
import { storedGroupName } from "../protocol/group_names.ts";
import {
  type Delivery,
  type Outcome,
  UNCHANGED_SETTINGS,
  type WorkAnswer,
  type WorkJob,
  workMethod,
  type WorkRequest,
  type WorkResult,
} from "../protocol/work.ts";
import {
  type Handler,
  type Handlers,
  type KafkaPeer,
  type RequestContext,
  requireLogin,
} from "./dispatcher.ts";
import { kafkaError, kafkaErrorOf } from "./error_codes.ts";
import {
  type GroupsHost,
  homesFor,
  isTemporary,
  mayConsume,
  REQUEST_MS,
  topicsIn,
} from "./groups/host.ts";
import { NO_EPOCH } from "./leader_epochs.ts";
import type { KafkaRequest, KafkaResponse } from "./messages/mod.ts";
import {
  type Acquired,
  applyRenewals,
  CLOSE,
  partKey,
  resultOf,
  type ShareSession,
  ShareSessions,
  takeLapsed,
} from "./share_sessions.ts";
import { firstSettings, NO_JOBS } from "./share_settings.ts";

const HEARTBEAT_MS = 5_000;
const LONGEST_WAIT_MS = 30_000;
/** Kafka's default, until the home has said what holds. */
const USUAL_LEASE_MS = 30_000;
const MOST_RECORDS = 1_000;
const MOST_BYTES = 1024 * 1024;
/** Members that a broker remembers; one that it forgets joins again. */
const MOST_MEMBERS = 10_000;

/** Kafka's words for the fate of a message. A gap is an offset without one. */
const OUTCOMES: readonly (Outcome | null)[] = ["done", "done", "retry", "reject", null];
const GAP = 0;
const RENEW = 4;

type Acknowledged = KafkaRequest<"ShareAcknowledge">["topics"];
type Fetched = KafkaResponse<"ShareFetch">["responses"][number]["partitions"][number];

interface Member {
  readonly topics: readonly string[];
  /** What it was told last. */
  readonly assigned: string;
  /** The epoch of that assignment. It rises whenever the assignment changes. */
  readonly epoch: number;
  /** The epoch in its last heartbeat. It is lower until a response with the assignment arrives. */
  readonly previousEpoch: number;
}

export function shareHandlers(host: GroupsHost): Handlers {
  const share = new Sharing(host);
  return {
    ShareGroupHeartbeat: heartbeatHandler(host),
    ShareFetch: share.fetch,
    ShareAcknowledge: share.acknowledge,
  };
}

/** Every member may have every partition, so members need not be known to the managers. */
function heartbeatHandler(host: GroupsHost): Handler<"ShareGroupHeartbeat"> {
  const members = new RecentMap<string, Member>(MOST_MEMBERS);
  const assignmentOf = async (topics: readonly string[]) => {
    const ids = await host.topicIds.idsOf(topics);
    return await Promise.all([...ids].map(async ([name, topicId]) => {
      // It may have been deleted a moment ago; the next heartbeat tells.
      const { partitions } = await host.queue.topic(name).catch(() => ({ partitions: [] }));
      return { topicId, partitions: partitions.map(({ partition }) => partition) };
    }));
  };
  return async ({ groupId, memberId, memberEpoch, subscribedTopicNames }, context) => {
    const name = JSON.stringify([memberId, groupId]);
    const answer = (errorCode: number, epoch = memberEpoch, assignment: Assigned = null) => ({
      errorCode,
      memberId,
      memberEpoch: epoch,
      heartbeatIntervalMs: HEARTBEAT_MS,
      assignment,
    });
    if (storedGroupName(groupId) === null) return answer(kafkaError.invalidGroupId);
    if (memberEpoch === CLOSE) {
      members.delete(name);
      return answer(kafkaError.none);
    }
    const known = members.get(name);
    if (memberEpoch > 0 && known === undefined) return answer(kafkaError.unknownMemberId);
    const isKnownEpoch = [0, known?.epoch, known?.previousEpoch].includes(memberEpoch);
    if (!isKnownEpoch) return answer(kafkaError.fencedMemberEpoch);
    const topics = subscribedTopicNames ?? known?.topics;
    if (topics === undefined) return answer(kafkaError.invalidRequest);
    if (!mayConsume(context, topics)) return answer(kafkaError.topicAuthorizationFailed);
    const topicPartitions = await assignmentOf(topics);
    const assigned = JSON.stringify(topicPartitions);
    const epoch = (known?.epoch ?? 0) + (known?.assigned === assigned ? 0 : 1);
    members.set(name, { topics, assigned, epoch, previousEpoch: memberEpoch });
    // A member names its topics again after an error, and may have been at another broker meanwhile.
    const isNews = memberEpoch !== epoch || subscribedTopicNames !== null;
    return answer(kafkaError.none, epoch, isNews ? { topicPartitions } : null);
  };
}
type Assigned = KafkaResponse<"ShareGroupHeartbeat">["assignment"];

class Sharing {
  private readonly sessions: ShareSessions;

  constructor(private readonly host: GroupsHost) {
    this.sessions = new ShareSessions(host.newRequestId, (session, peer) => {
      // Where this fails, the lease of the silent worker does the same.
      this.abandon(session, peer).catch(() => {});
    });
  }

  /** What a member had whose connection has ended goes to others at once; the try counts. */
  private async abandon(session: ShareSession, peer: KafkaPeer): Promise<void> {
    const group = storedGroupName(session.groupId);
    if (group === null || session.leaseMs === null) return;
    const results = [...takeLapsed(session, Infinity, "retry"), ...session.unsent];
    const { signal } = new AbortController();
    const context = { version: 0, clientId: null, peer: { ...peer, signal } };
    await this.ask(session, group, { ...NO_JOBS, results, held: [] }, context);
  }

  readonly fetch: Handler<"ShareFetch"> = async (request, context) => {
    const session = this.sessions.take(context.peer, request);
    const refused = { acquisitionLockTimeoutMs: 0, responses: [] };
    if (typeof session === "number") return { errorCode: session, ...refused };
    noteWanted(session, request);
    const group = storedGroupName(request.groupId ?? "");
    if (group === null) return { errorCode: kafkaError.invalidGroupId, ...refused };
    const codes = await this.finish(session, group, request, context);
    const isOver = request.shareSessionEpoch === CLOSE;
    const takes = !isOver && !request.isRenewAck && request.maxRecords !== 0;
    let taken: ReadonlyMap<string, WorkJob[]> | null = null;
    let isDenied = false;
    try {
      if (takes) taken = await this.take(session, group, request, context);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "not_authorized") throw thrown;
      isDenied = true;
    }
    // The end of the connection returns what was taken for a client whose password has changed.
    requireLogin(context.peer);
    const denied = takes ? await this.denied(session, context, isDenied) : new Set<string>();
    const partOf = (key: string): Fetched => ({
      partitionIndex: Number(key.split("/")[1]),
      errorCode: denied.has(key) ? kafkaError.topicAuthorizationFailed : kafkaError.none,
      acknowledgeErrorCode: codes.get(key) ?? kafkaError.none,
      ...recordsOf(taken?.get(key) ?? []),
    });
    const keys = new Set([...codes.keys(), ...taken?.keys() ?? [], ...denied]);
    const topics = Map.groupBy(keys, topicIdIn);
    return {
      errorCode: kafkaError.none,
      acquisitionLockTimeoutMs: session.leaseMs ?? USUAL_LEASE_MS,
      responses: [...topics].map(([topicId, keys]) => ({ topicId, partitions: keys.map(partOf) })),
    };
  };

  readonly acknowledge: Handler<"ShareAcknowledge"> = async (request, context) => {
    const session = this.sessions.take(context.peer, request);
    if (typeof session === "number") return { errorCode: session, responses: [] };
    const group = storedGroupName(request.groupId ?? "");
    if (group === null) return { errorCode: kafkaError.invalidGroupId, responses: [] };
    const codes = await this.finish(session, group, request, context);
    return {
      errorCode: kafkaError.none,
      acquisitionLockTimeoutMs: session.leaseMs ?? USUAL_LEASE_MS,
      responses: request.topics.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          errorCode: codes.get(partKey(topicId, partitionIndex)) ?? kafkaError.none,
        })),
      })),
    };
  };

  /** The partitions of a session that its client may not fetch; `all`: the group has refused it. */
  private async denied(
    { partitions }: ShareSession,
    context: RequestContext,
    all: boolean,
  ): Promise<Set<string>> {
    if (!all && context.peer.allows("consume", "*")) return new Set();
    const names = await this.host.topicIds.namesOf([...partitions.keys()]);
    const denied = [...names].filter(([, topic]) => all || !mayConsume(context, [topic]));
    return new Set(
      denied.flatMap(([id]) => [...partitions.get(id) ?? []].map((index) => partKey(id, index))),
    );
  }

  /** Says what became of messages; gives a code for each partition that was named with some. */
  private async finish(
    session: ShareSession,
    group: string,
    request: { readonly topics: Acknowledged; readonly shareSessionEpoch: number },
    context: RequestContext,
  ): Promise<Map<string, number>> {
    const nowMs = this.host.clock.monotonicMs();
    const results = takeLapsed(session, nowMs, "retry");
    const { codes, finished, renewed } = judge(session, request.topics, nowMs);
    results.push(...finished, ...session.unsent.splice(0));
    await this.refuseForbidden(codes, context);
    const isOver = request.shareSessionEpoch === CLOSE;
    if (isOver) results.push(...takeLapsed(session, Infinity, "release"));
    if (results.length + renewed.length === 0 && !isOver) return codes;
    const held = isOver ? [] : renewed.length === 0 ? null : renewed;
    try {
      const { topicIds } = this.host;
      const names = await topicIds.namesOf([...new Set([...codes.keys()].map(topicIdIn))]);
      const present = new Set((await topicIds.idsOf([...names.values()])).values());
      for (const key of codes.keys()) {
        if (!present.has(topicIdIn(key))) codes.set(key, kafkaError.unknownTopicId);
      }
      const answer = await this.ask(session, group, { ...NO_JOBS, results, held }, context);
      if (answer !== null) {
        const lost = applyRenewals(session, renewed, answer, nowMs);
        for (const key of lost) codes.set(key, kafkaError.invalidRecordState);
      }
    } catch (thrown) {
      session.unsent.push(...results);
      for (const key of codes.keys()) codes.set(key, kafkaErrorOf(thrown));
    }
    return codes;
  }

  /** The coordinator ignores acknowledgements for topics that the client may not consume. */
  private async refuseForbidden(codes: Map<string, number>, context: RequestContext) {
    if (codes.size === 0 || context.peer.allows("consume", "*")) return;
    const names = await this.host.topicIds.namesOf([...new Set([...codes.keys()].map(topicIdIn))]);
    for (const key of codes.keys()) {
      const topic = names.get(topicIdIn(key));
      if (topic === undefined || mayConsume(context, [topic])) continue;
      codes.set(key, kafkaError.topicAuthorizationFailed);
    }
  }

  /** New messages by partition. */
  private async take(
    session: ShareSession,
    group: string,
    { maxRecords, maxBytes, maxWaitMs }: KafkaRequest<"ShareFetch">,
    context: RequestContext,
  ): Promise<ReadonlyMap<string, WorkJob[]> | null> {
    const { clock, topicIds } = this.host;
    session.turn += 1;
    const all = () =>
      [...session.acquired.values()].flatMap((one) => [...one.values()]).map((one) => one.delivery);
    const work = {
      results: [],
      held: session.isUnsure ? [...all(), ...session.unsent] : null,
      turn: session.turn,
      room: Math.min(maxRecords, MOST_RECORDS),
      roomBytes: Math.min(maxBytes, MOST_BYTES),
      maxWaitMs: Math.min(maxWaitMs, LONGEST_WAIT_MS),
    };
    let answer: WorkAnswer | null;
    try {
      answer = await this.ask(session, group, work, context);
    } catch (thrown) {
      session.isUnsure = true;
      if (isTemporary(thrown)) return null;
      if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
      // The next request leaves out the topic that was deleted.
      await topicIds.allNames();
      return null;
    }
    if (answer === null) {
      // It would ask again at once.
      await sleep(clock, Math.min(work.maxWaitMs, HEARTBEAT_MS));
      return null;
    }
    session.isUnsure = false;
    const ids = await topicIds.idsOf(topicsIn(answer.jobs));
    const isWanted = ({ topic }: WorkJob) => session.partitions.has(ids.get(topic) ?? "");
    // Those of a topic that was made again under its name go back: the client does not know it yet.
    if (!answer.jobs.every(isWanted)) session.isUnsure = true;
    const jobs = Map.groupBy(
      answer.jobs.filter(isWanted),
      ({ topic, partition }) => partKey(ids.get(topic)!, partition),
    );
    const untilMs = clock.monotonicMs() + answer.leaseMs;
    for (const [key, given] of jobs) {
      const acquired = session.acquired.get(key) ?? new Map<number, Acquired>();
      session.acquired.set(key, acquired);
      for (const { lane, offset, delivery } of given) {
        acquired.set(offset, { delivery: { lane, offset, delivery }, untilMs });
      }
    }
    return jobs;
  }

  /** Null where the session has no partition that the client may consume. */
  private async ask(
    session: ShareSession,
    group: string,
    work: Pick<WorkRequest, "results" | "held" | "turn" | "room" | "roomBytes" | "maxWaitMs">,
    context: RequestContext,
  ): Promise<WorkAnswer | null> {
    // A member may finish messages of a partition that it fetches no more.
    const former = work.room > 0 ? [] : [...session.acquired.keys()].map(topicIdIn);
    const names = await this.host.topicIds.namesOf([...session.partitions.keys(), ...former]);
    const topics = [...names.values()].filter((topic) => mayConsume(context, [topic]));
    const places = [...session.partitions].flatMap(([id, partitions]) => {
      const topic = names.get(id);
      if (topic === undefined || !topics.includes(topic)) return [];
      return [...partitions].map((partition) => ({ topic, partition }));
    });
    if (topics.length === 0) return null;
    const isFirst = session.leaseMs === null;
    const request = {
      ...work,
      group,
      worker: session.worker,
      client: (context.clientId ?? "kafka").replaceAll(/[^!-~]/g, "_").slice(0, 100),
      topics,
      places,
      // As with Kafka, a new group begins with what comes from now on, unless it is set otherwise.
      fromEnd: true,
      settings: isFirst ? await firstSettings(this.host, group) : UNCHANGED_SETTINGS,
    };
    const bounds = { deadlineMs: REQUEST_MS + work.maxWaitMs, signal: context.peer.signal };
    const homes = homesFor(this.host, context.peer);
    const answer = await askHome(homes, homeOf(group), workMethod, request, bounds, topics);
    session.leaseMs = answer.leaseMs;
    return answer;
  }
}

function topicIdIn(partKey: string): string {
  return partKey.split("/")[0];
}

/** Takes what a member says of its messages; `codes`: for each partition that it names with some. */
function judge(session: ShareSession, topics: Acknowledged, nowMs: number) {
  const codes = new Map<string, number>();
  const finished: WorkResult[] = [];
  const renewed: Delivery[] = [];
  const untilMs = nowMs + (session.leaseMs ?? USUAL_LEASE_MS);
  for (const { topicId, partitions } of topics) {
    for (const { partitionIndex, acknowledgementBatches } of partitions) {
      if (acknowledgementBatches.length === 0) continue;
      const key = partKey(topicId, partitionIndex);
      const acquired = session.acquired.get(key) ?? new Map<number, Acquired>();
      codes.set(key, kafkaError.none);
      for (const [offset, type] of acknowledged(acknowledgementBatches)) {
        const delivery = acquired.get(offset)?.delivery;
        const outcome = OUTCOMES[type] ?? null;
        if (delivery === undefined) {
          if (type !== GAP) codes.set(key, kafkaError.invalidRecordState);
        } else if (type === RENEW) {
          acquired.set(offset, { delivery, untilMs });
          renewed.push(delivery);
        } else if (outcome !== null) {
          acquired.delete(offset);
          finished.push(resultOf(delivery, outcome));
        }
      }
    }
  }
  return { codes, finished, renewed };
}

/** Partitions that a session has from now on. */
function noteWanted(
  { partitions: wanted }: ShareSession,
  { topics, forgottenTopicsData }: KafkaRequest<"ShareFetch">,
): void {
  for (const { topicId, partitions } of topics) {
    const known = wanted.get(topicId) ?? new Set();
    wanted.set(topicId, known);
    for (const { partitionIndex } of partitions) known.add(partitionIndex);
  }
  for (const { topicId, partitions } of forgottenTopicsData) {
    for (const partition of partitions) wanted.get(topicId)?.delete(partition);
    if (wanted.get(topicId)?.size === 0) wanted.delete(topicId);
  }
}

/** Offsets with the type that each has; one type may stand for a whole range. */
function* acknowledged(
  batches: Acknowledged[number]["partitions"][number]["acknowledgementBatches"],
): Generator<readonly [offset: number, type: number], void, void> {
  for (const { firstOffset, lastOffset, acknowledgeTypes } of batches) {
    const end = Math.min(lastOffset, firstOffset + MOST_RECORDS * 10);
    for (let offset = firstOffset; offset <= end; offset += 1) {
      yield [offset, acknowledgeTypes[offset - firstOffset] ?? acknowledgeTypes[0] ?? GAP];
    }
  }
}

/** Messages as batches without gaps, and how often each was handed out. */
function recordsOf(jobs: readonly WorkJob[]): Pick<Fetched, "records" | "acquiredRecords"> {
  const sorted = [...jobs].sort((left, right) => left.offset - right.offset);
  const records: Uint8Array[] = [];
  const acquiredRecords: { firstOffset: number; lastOffset: number; deliveryCount: number }[] = [];
  for (let from = 0; from < sorted.length;) {
    const { offset: firstOffset, attempt } = sorted[from];
    const builder = new BatchBuilder();
    let to = from;
    for (; to < sorted.length; to += 1) {
      const { offset, key, value, timestampMs, headers } = sorted[to];
      const bytes = (key?.length ?? 0) + (value?.length ?? 0);
      const follows = offset === firstOffset + to - from && sorted[to].attempt === attempt;
      if (!follows || (to > from && !builder.hasRoomFor(bytes))) break;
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
