/**
 * This module provides exactly-once execution of commands (section 8 of the Raft paper, section 6.3
 * of the thesis). A client opens a session with a replicated command and numbers its requests
 * within it. A request with a repeated number gets the original response and has no second effect.
 * {@link SessionMachine} wraps a state machine with the session table, which is part of the
 * replicated state and its snapshots.
 */

import { concatBytes, equalBytes } from "../../base/encoding/bytes.ts";
import { binary, type Decoded, list, packed, record, whole } from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { TIME_STEPS_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { mix, mixOf, mixValue } from "../../base/encoding/mix.ts";
import { pack, type Packable, unpack } from "../../base/encoding/msgpack.ts";
import { Invitations } from "./invitations.ts";
import type { ApplyContext, BackdatedEntries, StateMachine } from "../multiraft/state_machine.ts";
import {
  frozenState,
  restoreState,
  StateReader,
  streamOf,
} from "../multiraft/snapshots/state_stream.ts";

/** The first element of a command in the log. Never reuse a number. */
const CommandKind = {
  open: 0,
  /** A single command. It occurs only in logs that were written before batching existed. */
  runOne: 1,
  /** Closes a session. It is applied if a log contains it, but no node proposes it. */
  close: 2,
  invitation: 3,
  runBatch: 4,
  /** The application's command for a step of the log's time. The leader never repeats it. */
  timeStep: 5,
} as const;
/** The first element of a response. */
const ResponseKind = { done: 0, refused: 1 } as const;

/** Below feature level 8, a leader stored MessagePack's nil in place of a refused request's copy. */
const REFUSED_COPY = Uint8Array.of(0xc0);

/** A session's id. It is the index of the entry that opened the session, so it is never reused. */
export type SessionId = number;

const requestHeaderFields = {
  session: whole,
  /** The request's sequence number within the session, starting at 1. */
  sequence: whole,
  /** The client has received all responses below this sequence number, so they can be discarded. */
  lowestUnacknowledged: whole,
};
const requestCodec = record({ ...requestHeaderFields, commands: list(binary) });
const oneCommandCodec = record({ ...requestHeaderFields, command: binary });

/** A batch of commands that are applied in order and retried as a unit. */
export type SessionRequest = Decoded<typeof requestCodec>;

export function openSessionCommand(): Uint8Array {
  return pack([CommandKind.open, null]);
}

/**
 * Returns a command that creates or revokes an invitation, which allows a new node to join.
 * `content` comes from `invitations.ts`.
 */
export function invitationCommand(content: Uint8Array): Uint8Array {
  return pack([CommandKind.invitation, content]);
}

export function sessionCommand(request: SessionRequest): Uint8Array {
  return pack([CommandKind.runBatch, requestCodec.encode(request)]);
}

/** Returns the request in a session command, or null for a command of another kind. */
function requestOf(kind: Packable, content: Packable): SessionRequest | null {
  if (kind === CommandKind.runBatch) return requestCodec.decode(content, "session request");
  if (kind !== CommandKind.runOne) return null;
  const { command, ...header } = oneCommandCodec.decode(content, "session request");
  return { ...header, commands: [command] };
}

/** Extracts the application's commands from a session command. A malformed one has none. */
export function commandsOf(sessionCommand: Uint8Array): readonly Uint8Array[] {
  try {
    const [kind, content] = unpack(sessionCommand) as [number, Packable];
    return requestOf(kind, content)?.commands ?? [];
  } catch {
    return [];
  }
}

/**
 * Describes a stored session command for display. `describe` formats the application's commands.
 */
export function describeSessionCommand(
  bytes: Uint8Array,
  describe: (command: Uint8Array) => string,
): string {
  const [kind, content] = unpack(bytes) as [number, Packable];
  if (kind === CommandKind.open) return "open a session";
  if (kind === CommandKind.close) return `close session ${content}`;
  if (kind === CommandKind.invitation) return "change an invitation";
  if (kind === CommandKind.timeStep && content instanceof Uint8Array) return describe(content);
  const request = requestOf(kind, content);
  if (request === null) return `a session command of kind ${kind}`;
  const { session, sequence, commands } = request;
  const texts = commands.map((one) =>
    equalBytes(one, REFUSED_COPY) ? "a copy of a refused request" : describe(one)
  );
  return `${texts.join("; ")} (session ${session}, request ${sequence})`;
}

/** The reasons for refusing a command before it reaches the application's state machine. */
const REFUSALS = {
  session_expired: "its session has expired",
  stale_sequence: "its response has already been acknowledged and discarded",
  overloaded: "its session has too many unacknowledged responses",
  malformed: "not a session command",
} as const;
type Refusal = keyof typeof REFUSALS;

/** Returns the content of a session response, or throws its refusal. */
function contentOf(response: Packable): Packable {
  const [kind, content] = response as readonly [number, Packable];
  if (kind === ResponseKind.done) return content;
  const code = Object.hasOwn(REFUSALS, `${content}`) ? content as Refusal : "malformed";
  throw new TrilogError(code, `Cannot run command: ${REFUSALS[code]}`);
}

/** Returns the responses to the commands of a {@link SessionRequest}, or throws its refusal. */
export function sessionResponses(response: Packable): readonly Packable[] {
  return contentOf(response) as readonly Packable[];
}

/** Returns the session id from the response to an open command. */
export function openedSession(response: Packable): SessionId {
  return whole.decode(contentOf(response), "session");
}

interface Session {
  /**
   * Responses below this sequence number are discarded, and requests below it fail with
   * `stale_sequence`.
   */
  lowest: number;
  readonly responses: Map<number, readonly Packable[]>;
}

const sessionCodec = record({
  id: whole,
  lowest: whole,
  responses: list(record({ sequence: whole, responses: list(packed) })),
});
/**
 * The session format up to version 2, in which a request had one command and its response was
 * stored as bytes.
 */
const legacySessionCodec = record({
  id: whole,
  lowest: whole,
  responses: list(record({ sequence: whole, answer: binary })),
});
/** A version 1 snapshot is a single value and has no invitations. */
const firstSnapshotCodec = record({ sessions: list(legacySessionCodec), machine: binary });
const FIRST_VERSION = 1;
const SECOND_VERSION = 2;
const SNAPSHOT_VERSION = 3;
/** A session is one frame, and its responses are limited only by their number. */
const MAX_SESSION_BYTES = 2 ** 31;

export class SessionMachine implements StateMachine {
  /**
   * The sessions, least recently used first. The order follows the log, so it is the same on all
   * replicas.
   */
  private sessions = new Map<SessionId, Session>();
  /**
   * The number of stored responses in all sessions. It is limited by
   * {@link limits.responsesOfAllSessions}.
   */
  private responseCount = 0;
  /** The sum of the checksums of all stored requests and responses, modulo 2^32. */
  private requestsChecksum = 0;
  /** The invitations, which are part of the replicated state. */
  readonly invitations = new Invitations();

  constructor(
    private readonly machine: StateMachine,
    private readonly maxSessions: number = limits.sessions,
  ) {}

  apply(command: Uint8Array, context: ApplyContext): Packable {
    try {
      const decoded = unpack(command);
      if (!Array.isArray(decoded) || decoded.length !== 2) return refused("malformed");
      const [kind, content] = decoded;
      const request = requestOf(kind, content);
      if (request !== null) return this.runBatch(request, context);
      if (kind === CommandKind.open) return this.open(context);
      if (kind === CommandKind.timeStep && levelOf(context) >= TIME_STEPS_LEVEL) {
        return done(this.machine.apply(binary.decode(content, "time step"), context));
      }
      if (kind === CommandKind.invitation) {
        this.invitations.apply(binary.decode(content, "invitation"), context.timeMs);
      } else if (kind === CommandKind.close && typeof content === "number") this.end(content);
      else return refused("malformed");
      return done(null);
    } catch (error) {
      if (error instanceof TrilogError && error.code === "malformed") return refused("malformed");
      throw error;
    }
  }

  /** Returns the responses to a request that has been applied, until its client acknowledges them. */
  responsesTo(id: SessionId, sequence: number): readonly Packable[] | undefined {
    return this.sessions.get(id)?.responses.get(sequence);
  }

  timeStepCommand(stepMs: number, backdated?: BackdatedEntries): Uint8Array | null {
    const command = this.machine.timeStepCommand?.(stepMs, backdated) ?? null;
    return command && pack([CommandKind.timeStep, command]);
  }

  migrate(from: number): void {
    this.machine.migrate?.(from);
  }

  query(query: Uint8Array): Packable {
    return this.machine.query(query);
  }

  snapshot(level?: number): Uint8Array {
    return concatBytes([...this.freeze(level)]);
  }

  restore(snapshot: Uint8Array): void {
    this.restoreParts([snapshot]);
  }

  freeze(level?: number): Iterable<Uint8Array> {
    // A shallow copy is enough, because responses are never mutated.
    const sessions = [...this.sessions].map(([id, { lowest, responses }]) =>
      sessionCodec.encode({
        id,
        lowest,
        responses: [...responses].map(([sequence, responses]) => ({ sequence, responses })),
      })
    );
    const sessionStream = streamOf(SNAPSHOT_VERSION, [
      ...sessions,
      null,
      this.invitations.snapshot(),
    ]);
    return chained(sessionStream, frozenState(this.machine, level));
  }

  /** Returns a checksum of the application's state, the sessions and the stored responses. */
  checksum(level?: number): number {
    return mixOf(this.machine.checksum?.(level) ?? 0, this.sessions.size, this.requestsChecksum);
  }

  requireKnown(parts: Iterable<Uint8Array>): void {
    const reader = versionCheckedReader(parts);
    if (reader.version === null) return;
    for (const _ of reader.list());
    reader.next();
    this.machine.requireKnown?.(reader.remainingParts());
  }

  restoreParts(parts: Iterable<Uint8Array>): void {
    const reader = versionCheckedReader(parts);
    if (reader.version === null) {
      return this.restoreFirstVersion(concatBytes([...reader.remainingParts()]));
    }
    const decode = (item: Packable) =>
      reader.version === SECOND_VERSION
        ? this.fromLegacySession(legacySessionCodec.decode(item, "session"))
        : sessionCodec.decode(item, "session");
    const sessions = [...reader.list()].map(decode);
    const invitations = binary.decode(reader.next(), "invitations");
    restoreState(this.machine, reader.remainingParts());
    this.loadSessions(sessions);
    this.invitations.restore(invitations);
  }

  private restoreFirstVersion(snapshot: Uint8Array): void {
    const [version, content] = unpack(snapshot) as [number, Packable];
    if (version !== FIRST_VERSION) throw unknownVersion(version);
    const { sessions, machine } = firstSnapshotCodec.decode(content, "sessions");
    restoreState(this.machine, [machine]);
    this.loadSessions(sessions.map((session) => this.fromLegacySession(session)));
    this.invitations.clear();
  }

  /**
   * Converts a session from an old snapshot. The result must equal the state of a replica that
   * applied the same commands itself, so that their checksums match.
   */
  private fromLegacySession(
    { id, lowest, responses }: Decoded<typeof legacySessionCodec>,
  ): Decoded<typeof sessionCodec> {
    const converted = responses.map(({ sequence, answer: response }) => {
      // The response is copied because it is a view into a larger buffer, which must not be kept
      // alive.
      const bytes = response.slice();
      const { machine } = this;
      const value = machine.decodeLegacyResponse === undefined
        ? bytes
        : machine.decodeLegacyResponse(bytes);
      return { sequence, responses: [value] };
    });
    return { id, lowest, responses: converted };
  }

  private loadSessions(sessions: readonly Decoded<typeof sessionCodec>[]): void {
    this.sessions = new Map(sessions.map(({ id, lowest, responses }) => [id, {
      lowest,
      responses: new Map(responses.map(({ sequence, responses }) => [sequence, responses])),
    }]));
    this.responseCount = 0;
    this.requestsChecksum = 0;
    for (const [id, { responses }] of this.sessions) {
      for (const [sequence, response] of responses) this.updateTotals(id, sequence, response, 1);
    }
  }

  private open(context: ApplyContext): Packable {
    this.sessions.set(context.index, { lowest: 1, responses: new Map() });
    if (this.sessions.size > this.maxSessions) this.evictOldest();
    return done(context.index);
  }

  /** Applies the commands in order, unless the session has already stored their responses. */
  private runBatch(request: SessionRequest, context: ApplyContext): Packable {
    const { session: id, sequence, lowestUnacknowledged, commands } = request;
    const session = this.sessions.get(id);
    if (session === undefined) return refused("session_expired");
    this.sessions.delete(id);
    this.sessions.set(id, session);
    const storedResponses = session.responses.get(sequence);
    if (storedResponses !== undefined) return done(storedResponses);
    if (sequence < session.lowest) return refused("stale_sequence");
    this.discardResponses(id, session, lowestUnacknowledged);
    if (session.responses.size >= limits.responsesPerSession) return refused("overloaded");
    const responses = commands.map((command) => this.machine.apply(command, context));
    session.responses.set(sequence, responses);
    this.updateTotals(id, sequence, responses, 1);
    while (this.responseCount > limits.responsesOfAllSessions && this.sessions.size > 1) {
      this.evictOldest();
    }
    return done(responses);
  }

  /** Discards the responses below `lowest`, which the client has received. */
  private discardResponses(id: SessionId, session: Session, lowest: number): void {
    if (lowest <= session.lowest) return;
    session.lowest = lowest;
    for (const [sequence, responses] of session.responses) {
      if (sequence >= lowest) continue;
      session.responses.delete(sequence);
      this.updateTotals(id, sequence, responses, -1);
    }
  }

  private evictOldest(): void {
    const [oldest] = this.sessions.keys();
    this.end(oldest);
  }

  private end(id: SessionId): void {
    const session = this.sessions.get(id);
    if (session === undefined) return;
    for (const [sequence, response] of session.responses) {
      this.updateTotals(id, sequence, response, -1);
    }
    this.sessions.delete(id);
  }

  /** Adds a request to the response count and checksum, or subtracts it if `sign` is -1. */
  private updateTotals(
    id: SessionId,
    sequence: number,
    responses: readonly Packable[],
    sign: 1 | -1,
  ) {
    this.responseCount += sign * responses.length;
    const sum = mixValue(mix(id, sequence), responses);
    this.requestsChecksum = (this.requestsChecksum + sign * sum) | 0;
  }
}

function* chained(...streams: readonly Iterable<Uint8Array>[]): Generator<Uint8Array, void, void> {
  for (const stream of streams) yield* stream;
}

/**
 * Opens a snapshot stream and checks its version. A version 1 snapshot is not a stream and is
 * checked when it is restored.
 */
function versionCheckedReader(parts: Iterable<Uint8Array>): StateReader {
  const reader = new StateReader(parts, MAX_SESSION_BYTES);
  const { version } = reader;
  if (version !== null && (version < SECOND_VERSION || version > SNAPSHOT_VERSION)) {
    throw unknownVersion(version);
  }
  return reader;
}

function unknownVersion(version: number): TrilogError {
  const reason = `snapshot version ${version} is not supported by this version of trilog`;
  return new TrilogError("unsupported_version", `Cannot restore sessions: ${reason}`);
}

function done(response: Packable): Packable {
  return [ResponseKind.done, response];
}

function refused(code: Refusal): Packable {
  return [ResponseKind.refused, code];
}
