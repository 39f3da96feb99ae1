/**
 * What the member of a share group has on one broker (KIP-932): the partitions that it fetches, and the
 * messages that it was given and has not acknowledged. It ends with the connection.
 */

import type { Delivery, Outcome, WorkAnswer, WorkResult } from "../protocol/work.ts";
import type { KafkaPeer } from "./dispatcher.ts";
import { kafkaError } from "./error_codes.ts";
import type { KafkaRequest } from "./messages/mod.ts";

/** Session epochs that open and close one. */
const OPEN = 0;
export const CLOSE = -1;
/** A client has one for each of its consumers. */
const MOST_SESSIONS = 64;
const NEW_WORKER = { turn: 0, isUnsure: false, leaseMs: null };

/** The home renews the leases of a worker that lives; Kafka's members have a time for each message. */
export interface Acquired {
  readonly delivery: Delivery;
  readonly untilMs: number;
}

export interface ShareSession {
  readonly groupId: string;
  epoch: number;
  /** Its name as a worker of the group. */
  readonly worker: string;
  /** Number of its last request for messages. */
  turn: number;
  /** An answer with messages may have got lost. */
  isUnsure: boolean;
  /** What the home has not confirmed; it is said again. */
  readonly unsent: WorkResult[];
  /** How long it may keep a message; null before the home has answered. */
  leaseMs: number | null;
  /** By topic id. */
  readonly partitions: Map<string, Set<number>>;
  /** By topic id and partition, then by offset. */
  readonly acquired: Map<string, Map<number, Acquired>>;
}

type SessionRequest = Pick<
  KafkaRequest<"ShareFetch">,
  "groupId" | "memberId" | "shareSessionEpoch"
>;

export function partKey(topicId: string, partition: number): string {
  return `${topicId}/${partition}`;
}

/** Kafka hands a message out again without a pause. */
export function resultOf(delivery: Delivery, outcome: Outcome): WorkResult {
  return { ...delivery, outcome, pauseMs: 0 };
}

/** Takes the messages out of a session whose time ends at `nowMs` or before. */
export function takeLapsed(
  { acquired }: ShareSession,
  nowMs: number,
  outcome: Outcome,
): WorkResult[] {
  const lapsed: WorkResult[] = [];
  for (const messages of acquired.values()) {
    for (const [offset, { delivery, untilMs }] of messages) {
      if (untilMs > nowMs) continue;
      messages.delete(offset);
      lapsed.push(resultOf(delivery, outcome));
    }
  }
  return lapsed;
}

/**
 * Gives renewed locks the duration in the coordinator's response, which the member is told too. Drops
 * the locks that the coordinator refused to renew, and returns the keys of their partitions.
 */
export function applyRenewals(
  { acquired }: ShareSession,
  renewed: readonly Delivery[],
  { leaseMs, lost }: WorkAnswer,
  nowMs: number,
): Set<string> {
  const refused = new Set<string>();
  if (renewed.length === 0) return refused;
  const idOf = ({ lane, offset }: Delivery) => `${lane}/${offset}`;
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
  private readonly open = new WeakMap<KafkaPeer, Map<string, ShareSession>>();

  /** `onLost`: the connection of a session has ended that was not closed. */
  constructor(
    private readonly newWorker: () => string,
    private readonly onLost: (session: ShareSession, peer: KafkaPeer) => void,
  ) {}

  private of(peer: KafkaPeer): Map<string, ShareSession> {
    const known = this.open.get(peer);
    if (known !== undefined) return known;
    const sessions = new Map<string, ShareSession>();
    this.open.set(peer, sessions);
    peer.signal.addEventListener("abort", () => sessions.forEach((one) => this.onLost(one, peer)));
    return sessions;
  }

  /** The session that a request belongs to, or the code of its refusal. */
  take(peer: KafkaPeer, request: SessionRequest): ShareSession | number {
    const { groupId, memberId, shareSessionEpoch } = request;
    const sessions = this.of(peer);
    const name = JSON.stringify([memberId, groupId]);
    const session = sessions.get(name);
    if (shareSessionEpoch === OPEN) {
      const [oldest] = sessions.keys();
      if (session === undefined && sessions.size >= MOST_SESSIONS) sessions.delete(oldest);
      // A member that begins anew keeps the messages that it has.
      const kept = session ??
        { ...NEW_WORKER, worker: this.newWorker(), unsent: [], acquired: new Map() };
      const opened = { ...kept, groupId: groupId ?? "", epoch: OPEN, partitions: new Map() };
      sessions.set(name, opened);
      return opened;
    }
    if (session === undefined) return kafkaError.shareSessionNotFound;
    if (shareSessionEpoch === CLOSE) sessions.delete(name);
    else if (shareSessionEpoch !== session.epoch + 1) return kafkaError.invalidShareSessionEpoch;
    else session.epoch = shareSessionEpoch;
    return session;
  }
}
