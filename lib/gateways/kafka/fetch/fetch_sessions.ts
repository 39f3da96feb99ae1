/**
 * This module keeps a broker's fetch sessions (KIP-227). A session belongs to the connection that
 * opened it, and a connection has at most one. No other client can therefore use or close it, and
 * it serves one request at a time. A client whose session is gone starts again with a full fetch.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { Random } from "../../../base/prng.ts";
import { principalName } from "../../../protocol/access/access.ts";
import type { KafkaPeer, RequestContext } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import { entriesOf, type FetchRequest, FetchSession } from "./fetch_session.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../../base/server_limits.ts";

/** The session epochs of a fetch that opens a session, and of one that closes or has none. */
const OPENING_EPOCH = 0;
const FINAL_EPOCH = -1;
const MAX_SESSION_ID = 2 ** 31 - 1;
const FIRST_VERSION_WITH_TOPIC_IDS = 13;

/** A session that has not been used for this long makes room for another, as in Kafka. */
export const EVICTABLE_AFTER_MS = 120_000;

/** The limits on {@link FetchSession.entries}. */
type SessionLimits = Pick<ServerLimits, "entriesPerFetchSession" | "entriesOfAllFetchSessions">;

export class FetchSessions {
  /** The sessions, least recently used first. */
  private readonly sessions = new Map<KafkaPeer, FetchSession>();
  private readonly knownPeers = new WeakSet<KafkaPeer>();
  private entries = 0;
  /** The entries by user, and the user to which those of each session are charged. */
  private readonly userEntries = new Map<string, number>();
  private readonly users = new WeakMap<FetchSession, string>();

  constructor(
    private readonly clock: Clock,
    private readonly random: Random,
    private readonly limits: SessionLimits = DEFAULT_LIMITS,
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
    const user = principalName(peer.login.principal!);
    const wanted = entriesOf(request);
    if (wanted > this.limits.entriesPerFetchSession || !this.makeRoom(user, wanted)) return null;
    if (!this.knownPeers.has(peer)) {
      this.knownPeers.add(peer);
      peer.signal.addEventListener("abort", () => this.close(peer), { once: true });
    }
    const id = 1 + Math.floor(this.random.next() * MAX_SESSION_ID);
    const session = new FetchSession(id, usesTopicIds, this.clock);
    this.users.set(session, user);
    return this.update(peer, session, request) ? session : null;
  }

  /** Returns false, and closes the session, if it would exceed a limit. */
  private update(peer: KafkaPeer, session: FetchSession, request: FetchRequest): boolean {
    const perSession = this.limits.entriesPerFetchSession;
    // The request is measured first, because applying a huge one would block the process.
    if (entriesOf(request) <= perSession) {
      const before = session.entries;
      session.update(request);
      if (session.entries !== before) this.charge(session, session.entries - before);
      this.sessions.delete(peer);
      this.sessions.set(peer, session);
      if (session.entries <= perSession && this.makeRoom(this.users.get(session)!, 0)) return true;
    }
    this.close(peer);
    return false;
  }

  /**
   * Evicts sessions until `added` more entries of a user are within the limit, and returns whether
   * they are. Unused sessions go first, and then those of users that would still have more entries.
   */
  private makeRoom(user: string, added: number): boolean {
    const allowed = this.limits.entriesOfAllFetchSessions - added;
    if (this.entries <= allowed) return true;
    const nowMs = this.clock.monotonicMs();
    for (const [peer, { usedMs }] of this.sessions) {
      if (this.entries <= allowed || nowMs - usedMs < EVICTABLE_AFTER_MS) break;
      this.close(peer);
    }
    const wanted = (this.userEntries.get(user) ?? 0) + added;
    while (this.entries > allowed) {
      const [largest, entries] = [...this.userEntries]
        .reduce((left, right) => right[1] > left[1] ? right : left, [user, 0]);
      if (entries <= wanted) return false;
      const [peer] = this.sessions.entries().find(([, one]) => this.users.get(one) === largest)!;
      this.close(peer);
    }
    return true;
  }

  private charge(session: FetchSession, added: number): void {
    const user = this.users.get(session)!;
    const entries = (this.userEntries.get(user) ?? 0) + added;
    if (entries === 0) this.userEntries.delete(user);
    else this.userEntries.set(user, entries);
    this.entries += added;
  }

  private close(peer: KafkaPeer): void {
    const session = this.sessions.get(peer);
    if (session === undefined) return;
    session.close();
    this.charge(session, -session.entries);
    this.sessions.delete(peer);
  }
}
