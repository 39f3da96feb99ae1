/**
 * This module keeps a broker's fetch sessions (KIP-227). A session belongs to the connection that
 * opened it, and a connection has at most one. No other client can therefore use or close it, and
 * it serves one request at a time. A client whose session is gone starts again with a full fetch.
 */

import type { Clock } from "../../base/clock.ts";
import type { Random } from "../../base/prng.ts";
import type { KafkaPeer, RequestContext } from "./dispatcher.ts";
import { kafkaError } from "./error_codes.ts";
import { entriesOf, type FetchRequest, FetchSession } from "./fetch_session.ts";

/** The session epochs of a fetch that opens a session, and of one that closes or has none. */
const OPENING_EPOCH = 0;
const FINAL_EPOCH = -1;
const MAX_SESSION_ID = 2 ** 31 - 1;
const FIRST_VERSION_WITH_TOPIC_IDS = 13;

/** A session that has not been used for this long makes room for another, as in Kafka. */
export const EVICTABLE_AFTER_MS = 120_000;

/** The limits on {@link FetchSession.entries}. An entry takes about 400 bytes. */
export interface SessionLimits {
  readonly perSession: number;
  readonly total: number;
}

const DEFAULT_LIMITS: SessionLimits = { perSession: 20_000, total: 100_000 };

export class FetchSessions {
  /** The sessions, least recently used first. */
  private readonly sessions = new Map<KafkaPeer, FetchSession>();
  private readonly knownPeers = new WeakSet<KafkaPeer>();
  private entries = 0;

  constructor(
    private readonly clock: Clock,
    private readonly random: Random,
    private readonly limits = DEFAULT_LIMITS,
  ) {}

  /**
   * Applies a request to its session. Returns that session, null if the request is served without
   * one, or the error code for the whole request.
   */
  resolve(
    request: FetchRequest,
    { peer, version }: Pick<RequestContext, "peer" | "version">,
  ): FetchSession | number | null {
    const { sessionId, sessionEpoch } = request;
    const usesTopicIds = version >= FIRST_VERSION_WITH_TOPIC_IDS;
    if (sessionEpoch === OPENING_EPOCH) return this.open(request, peer, usesTopicIds);
    const session = this.sessions.get(peer);
    if (sessionEpoch === FINAL_EPOCH) {
      if (session?.id === sessionId) this.close(peer);
      return null;
    }
    if (session?.id !== sessionId) return kafkaError.fetchSessionIdNotFound;
    if (session.epoch !== sessionEpoch) return kafkaError.invalidFetchSessionEpoch;
    if (session.usesTopicIds !== usesTopicIds) return kafkaError.fetchSessionTopicIdError;
    if (!this.update(peer, session, request)) return kafkaError.fetchSessionIdNotFound;
    if (session.entries > 0) return session;
    // As in Kafka, a session ends when it forgets its last partition.
    this.close(peer);
    return null;
  }

  private open(request: FetchRequest, peer: KafkaPeer, usesTopicIds: boolean): FetchSession | null {
    this.close(peer);
    if (!this.makeRoom(this.entries + entriesOf(request))) return null;
    if (!this.knownPeers.has(peer)) {
      this.knownPeers.add(peer);
      peer.signal.addEventListener("abort", () => this.close(peer), { once: true });
    }
    const id = 1 + Math.floor(this.random.next() * MAX_SESSION_ID);
    const session = new FetchSession(id, usesTopicIds, this.clock);
    return this.update(peer, session, request) ? session : null;
  }

  /** Returns false, and closes the session, if it would exceed a limit. */
  private update(peer: KafkaPeer, session: FetchSession, request: FetchRequest): boolean {
    const { perSession } = this.limits;
    // The request is measured first, because applying a huge one would block the process.
    if (entriesOf(request) <= perSession) {
      this.entries -= session.entries;
      session.update(request);
      this.entries += session.entries;
      this.sessions.delete(peer);
      this.sessions.set(peer, session);
      if (session.entries <= perSession && this.makeRoom(this.entries)) return true;
    }
    this.close(peer);
    return false;
  }

  /**
   * Evicts unused sessions until `wanted` entries, which include all present ones, are within the
   * limit. Returns whether they are.
   */
  private makeRoom(wanted: number): boolean {
    const { total } = this.limits;
    if (wanted <= total) return true;
    const nowMs = this.clock.monotonicMs();
    for (const [peer, { usedMs, entries }] of this.sessions) {
      if (wanted <= total || nowMs - usedMs < EVICTABLE_AFTER_MS) break;
      wanted -= entries;
      this.close(peer);
    }
    return wanted <= total;
  }

  private close(peer: KafkaPeer): void {
    const session = this.sessions.get(peer);
    if (session === undefined) return;
    session.close();
    this.entries -= session.entries;
    this.sessions.delete(peer);
  }
}
