/**
 * This module tracks share sessions (KIP-932). A session is the state of one share group member on
 * one broker. A session contains the partitions that the member fetches, and the messages that the
 * member has acquired but not yet acknowledged. A session ends when its connection closes.
 */

import type { Delivery, Outcome, WorkResponse, WorkResult } from "../../../protocol/jobs/work.ts";
import type { KafkaPeer } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";

/** The special session epochs that open and close a session. */
export const OPEN_EPOCH = 0;
export const CLOSE_EPOCH = -1;
/** The maximum number of sessions per connection. A client has one for each of its consumers. */
const MAX_SESSIONS = 64;
const NEW_WORKER = { sequence: 0, needsResync: false, leaseMs: null };

/**
 * An acquired message and the time at which its lock expires. In Kafka, each message's lock expires
 * separately. The coordinator instead renews all leases of a live worker together, so the broker
 * must track the expiry of each lock.
 */
export interface AcquiredMessage {
  readonly delivery: Delivery;
  readonly untilMs: number;
}

export interface ShareSession {
  readonly groupId: string;
  epoch: number;
  /** The worker name that represents this session in the work group. */
  readonly worker: string;
  /** The sequence number of the session's last request for messages. */
  sequence: number;
  /**
   * Whether the coordinator may have delivered messages that the session does not have, for example
   * in a lost response.
   */
  needsResync: boolean;
  /**
   * The results (the outcomes of deliveries) that the coordinator has not confirmed. They are sent
   * again with the next request.
   */
  readonly unconfirmed: WorkResult[];
  /** How long the member may hold a message. It is null until the coordinator has responded. */
  leaseMs: number | null;
  /** The partitions that the member fetches, by topic id. */
  readonly partitions: Map<string, Set<number>>;
  /** The acquired messages, by topic id and partition, and then by offset. */
  readonly acquired: Map<string, Map<number, AcquiredMessage>>;
}

type SessionRequest = Pick<
  KafkaRequest<"ShareFetch">,
  "groupId" | "memberId" | "shareSessionEpoch"
>;

/** The length of a UUID with dashes, which is Kafka's limit for the id of a member. */
const MAX_MEMBER_ID_CHARACTERS = 36;
/** The name of a session's worker is the member id, this separator and a unique suffix. */
const WORKER_SEPARATOR = "@";

export function isValidMemberId(memberId: string | null): boolean {
  return memberId !== null && memberId !== "" && memberId.length <= MAX_MEMBER_ID_CHARACTERS;
}

/**
 * Returns the id of the member that a worker represents. A member has one worker for each broker
 * that it fetches from. Any other worker counts as a member of its own.
 */
export function memberIdOf(worker: string): string {
  const end = worker.lastIndexOf(WORKER_SEPARATOR);
  return end > 0 ? worker.slice(0, end) : worker;
}

export function partitionKey(topicId: string, partition: number): string {
  return `${topicId}/${partition}`;
}

/** A way in which a delivery to a member ends. */
export type DeliveryEnd = Pick<WorkResult, "outcome" | "error" | "isAbandoned">;

function failure(outcome: Outcome, message: string, isAbandoned: boolean): DeliveryEnd {
  return { outcome, error: { message, stack: null }, isAbandoned };
}

/**
 * The ways in which a delivery ends. A member that crashes or hangs fails its whole batch, although
 * one message may be the cause. The messages of that batch are reported with `isAbandoned`, which
 * tells the coordinator to redeliver them one at a time. Only the message that causes the failure
 * then reaches the delivery limit.
 */
export const DELIVERY_ENDS = {
  accepted: { outcome: "done", error: null },
  released: failure("retry", "The share consumer released the message", false),
  rejected: failure("reject", "The share consumer rejected the message", false),
  lockExpired: failure("retry", "The share consumer's lock on the message expired", true),
  disconnected: failure("retry", "The share consumer disconnected while it held the message", true),
  /** The member has closed its session, or has never received the message. */
  returned: { outcome: "release", error: null },
} as const satisfies Record<string, DeliveryEnd>;

/**
 * Returns the result to report for a delivery. It has no retry delay, because Kafka redelivers
 * immediately.
 */
export function workResultOf(
  { sharePartition, offset, delivery }: Delivery,
  end: DeliveryEnd,
): WorkResult {
  return { sharePartition, offset, delivery, delayMs: 0, ...end };
}

/**
 * Removes from a session every message whose lock expires at or before `nowMs`. Returns the results
 * to report to the coordinator for those messages.
 */
export function takeExpired(
  { acquired }: ShareSession,
  nowMs: number,
  end: DeliveryEnd,
): WorkResult[] {
  const expired: WorkResult[] = [];
  for (const messages of acquired.values()) {
    for (const [offset, { delivery, untilMs }] of messages) {
      if (untilMs > nowMs) continue;
      messages.delete(offset);
      expired.push(workResultOf(delivery, end));
    }
  }
  return expired;
}

/**
 * Extends the renewed locks by the lease duration in the coordinator's response. The member
 * receives the same duration. Drops the locks that the coordinator refused to renew, and returns
 * the keys of their partitions.
 */
export function applyRenewals(
  { acquired }: ShareSession,
  renewed: readonly Delivery[],
  { leaseMs, lost }: WorkResponse,
  nowMs: number,
): Set<string> {
  const refused = new Set<string>();
  if (renewed.length === 0) return refused;
  const idOf = ({ sharePartition, offset }: Delivery) => `${sharePartition}/${offset}`;
  const [renewedIds, lostIds] = [renewed, lost].map((list) => new Set(list.map(idOf)));
  for (const [key, messages] of acquired) {
    for (const [offset, { delivery }] of messages) {
      if (lostIds.has(idOf(delivery))) {
        messages.delete(offset);
        refused.add(key);
      } else if (renewedIds.has(idOf(delivery))) {
        messages.set(offset, { delivery, untilMs: nowMs + leaseMs });
      }
    }
  }
  return refused;
}

export class ShareSessions {
  private readonly sessionsByPeer = new WeakMap<KafkaPeer, Map<string, ShareSession>>();

  /** `onDisconnect` is called for each session that is still open when its connection closes. */
  constructor(
    private readonly newWorker: () => string,
    private readonly onDisconnect: (session: ShareSession, peer: KafkaPeer) => void,
  ) {}

  private sessionsOf(peer: KafkaPeer): Map<string, ShareSession> {
    const existing = this.sessionsByPeer.get(peer);
    if (existing !== undefined) return existing;
    const sessions = new Map<string, ShareSession>();
    this.sessionsByPeer.set(peer, sessions);
    peer.signal.addEventListener(
      "abort",
      () => sessions.forEach((session) => this.onDisconnect(session, peer)),
    );
    return sessions;
  }

  /** Returns the session that a request belongs to, or an error code. */
  sessionFor(peer: KafkaPeer, request: SessionRequest): ShareSession | number {
    const { groupId, memberId, shareSessionEpoch } = request;
    const sessions = this.sessionsOf(peer);
    const name = JSON.stringify([memberId, groupId]);
    const session = sessions.get(name);
    if (shareSessionEpoch === OPEN_EPOCH) {
      const [oldest] = sessions.keys();
      if (session === undefined && sessions.size >= MAX_SESSIONS) sessions.delete(oldest);
      // A member that reopens its session keeps the messages that it has acquired.
      const retained = session ?? {
        ...NEW_WORKER,
        worker: (memberId ?? "").replaceAll(/[^!-~]/g, "_") + WORKER_SEPARATOR + this.newWorker(),
        unconfirmed: [],
        acquired: new Map(),
      };
      const opened = {
        ...retained,
        groupId: groupId ?? "",
        epoch: OPEN_EPOCH,
        partitions: new Map(),
      };
      sessions.set(name, opened);
      return opened;
    }
    if (session === undefined) return kafkaError.shareSessionNotFound;
    if (shareSessionEpoch === CLOSE_EPOCH) sessions.delete(name);
    else if (shareSessionEpoch !== session.epoch + 1) return kafkaError.invalidShareSessionEpoch;
    else session.epoch = shareSessionEpoch;
    return session;
  }
}
