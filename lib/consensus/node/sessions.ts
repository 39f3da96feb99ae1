/**
 * Exactly once for commands (paper 8, thesis 6.3): a client opens a session by a replicated
 * command and numbers its requests in it; a repeated number gets the first answer instead of a
 * second effect. {@link SessionMachine} wraps a state machine with that memory, which is part of
 * the replicated state and of its snapshots.
 */

import { concatBytes } from "../../base/bytes.ts";
import { binary, type Decoded, list, packed, record, whole } from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { mix, mixOf, mixValue } from "../../base/mix.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";
import { Invitations } from "./invitations.ts";
import type { ApplyContext, StateMachine } from "../multiraft/state_machine.ts";
import { frozenState, restoreState, StateReader, streamOf } from "../multiraft/state_stream.ts";

/** First element of a command in the log. Never reuse a number. */
const CommandKind = {
  open: 0,
  /** One command; written before there were batches. */
  runOne: 1,
  /** Applied where a log has it; no node proposes it. */
  close: 2,
  invitation: 3,
  runBatch: 4,
} as const;
/** First element of an answer. */
const AnswerKind = { done: 0, refused: 1 } as const;

/** Number of a session: the index of the entry that opened it, so it is never reused. */
export type SessionId = number;

const address = {
  session: whole,
  /** From 1, rising by one with each new request of the session. */
  sequence: whole,
  /** All answers below this sequence have arrived: they need not be remembered. */
  lowestUnacknowledged: whole,
};
const requestCodec = record({ ...address, commands: list(binary) });
const oneCommandCodec = record({ ...address, command: binary });

/** Commands of the machine that are carried out one after the other and repeated together. */
export type SessionRequest = Decoded<typeof requestCodec>;

export function openSessionCommand(): Uint8Array {
  return pack([CommandKind.open, null]);
}

/** Makes or ends an invitation; `content` is made by `invitations.ts`. */
export function invitationCommand(content: Uint8Array): Uint8Array {
  return pack([CommandKind.invitation, content]);
}

export function sessionCommand(request: SessionRequest): Uint8Array {
  return pack([CommandKind.runBatch, requestCodec.encode(request)]);
}

/** The request in a session command, or null for a command of another kind. */
function requestOf(kind: Packable, content: Packable): SessionRequest | null {
  if (kind === CommandKind.runBatch) return requestCodec.decode(content, "session request");
  if (kind !== CommandKind.runOne) return null;
  const { command, ...rest } = oneCommandCodec.decode(content, "session request");
  return { ...rest, commands: [command] };
}

/** The machine's commands inside a session command, for people to read. */
export function commandsOf(sessionCommand: Uint8Array): readonly Uint8Array[] {
  try {
    const [kind, content] = unpack(sessionCommand) as [number, Packable];
    return requestOf(kind, content)?.commands ?? [];
  } catch {
    return [];
  }
}

/** A stored session command for people to read; `describe` words the machine's own commands. */
export function describeSessionCommand(
  bytes: Uint8Array,
  describe: (command: Uint8Array) => string,
): string {
  const [kind, content] = unpack(bytes) as [number, Packable];
  if (kind === CommandKind.open) return "open a session";
  if (kind === CommandKind.close) return `close session ${content}`;
  if (kind === CommandKind.invitation) return "change an invitation";
  const request = requestOf(kind, content);
  if (request === null) return `a session command of kind ${kind}`;
  const { session, sequence, commands } = request;
  return `${commands.map(describe).join("; ")} (session ${session}, request ${sequence})`;
}

/** Why a command was refused before it reached the machine. */
const REFUSALS = {
  session_expired: "its session is forgotten",
  stale_sequence: "its answer is forgotten",
  overloaded: "too many answers are not fetched",
  malformed: "not a session command",
} as const;
type Refusal = keyof typeof REFUSALS;

/** What a session answer holds; throws its refusal. */
function contentOf(answer: Packable): Packable {
  const [kind, content] = answer as readonly [number, Packable];
  if (kind === AnswerKind.done) return content;
  const code = Object.hasOwn(REFUSALS, `${content}`) ? content as Refusal : "malformed";
  throw new TrilogError(code, `Cannot run command: ${REFUSALS[code]}`);
}

/** The machine's answers to the commands of a {@link SessionRequest}; throws a refusal of it. */
export function sessionAnswers(answer: Packable): readonly Packable[] {
  return contentOf(answer) as readonly Packable[];
}

/** The session that an open command made. */
export function openedSession(answer: Packable): SessionId {
  return whole.decode(contentOf(answer), "session");
}

interface Session {
  /** Answers below this sequence are forgotten; a request below it is `stale_sequence`. */
  lowest: number;
  readonly answers: Map<number, readonly Packable[]>;
}

const sessionCodec = record({
  id: whole,
  lowest: whole,
  answers: list(record({ sequence: whole, answers: list(packed) })),
});
/** Up to version 2 a request had one command, and its answer was stored as bytes. */
const olderSessionCodec = record({
  id: whole,
  lowest: whole,
  answers: list(record({ sequence: whole, answer: binary })),
});
/** Snapshots of version 1 were one value, without invitations. */
const firstSnapshotCodec = record({ sessions: list(olderSessionCodec), machine: binary });
const FIRST_VERSION = 1;
const SECOND_VERSION = 2;
const SNAPSHOT_VERSION = 3;

export class SessionMachine implements StateMachine {
  /** Least recently used first: the order is that of the log, the same everywhere. */
  private sessions = new Map<SessionId, Session>();
  /** Remembered answers of all sessions, which {@link limits.sessionsAnswers} bounds. */
  private answerCount = 0;
  /** Sum of the checksums of the remembered requests and their answers, modulo 2^32. */
  private requestsSum = 0;
  /** Part of the replicated state, like the sessions. */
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

  query(question: Uint8Array): Packable {
    return this.machine.query(question);
  }

  snapshot(level?: number): Uint8Array {
    return concatBytes([...this.freeze(level)]);
  }

  restore(snapshot: Uint8Array): void {
    this.restoreParts([snapshot]);
  }

  freeze(level?: number): Iterable<Uint8Array> {
    // Answers never change once they are given.
    const sessions = [...this.sessions].map(([id, { lowest, answers }]) =>
      sessionCodec.encode({
        id,
        lowest,
        answers: [...answers].map(([sequence, answers]) => ({ sequence, answers })),
      })
    );
    const own = streamOf(SNAPSHOT_VERSION, [...sessions, null, this.invitations.snapshot()]);
    return chained(own, frozenState(this.machine, level));
  }

  /** Of the machine's own state, and of the sessions and requests that are remembered. */
  checksum(level?: number): number {
    return mixOf(this.machine.checksum?.(level) ?? 0, this.sessions.size, this.requestsSum);
  }

  requireKnown(parts: Iterable<Uint8Array>): void {
    const reader = knownReader(parts);
    if (reader.version === null) return;
    for (const _ of reader.list());
    reader.next();
    this.machine.requireKnown?.(reader.rest());
  }

  restoreParts(parts: Iterable<Uint8Array>): void {
    const reader = knownReader(parts);
    if (reader.version === null) return this.restoreFirstVersion(concatBytes([...reader.rest()]));
    const decode = (item: Packable) =>
      reader.version === SECOND_VERSION
        ? this.ofOneCommandEach(olderSessionCodec.decode(item, "session"))
        : sessionCodec.decode(item, "session");
    const sessions = [...reader.list()].map(decode);
    const invitations = binary.decode(reader.next(), "invitations");
    restoreState(this.machine, reader.rest());
    this.takeSessions(sessions);
    this.invitations.restore(invitations);
  }

  private restoreFirstVersion(snapshot: Uint8Array): void {
    const [version, content] = unpack(snapshot) as [number, Packable];
    if (version !== FIRST_VERSION) throw unknownVersion(version);
    const { sessions, machine } = firstSnapshotCodec.decode(content, "sessions");
    restoreState(this.machine, [machine]);
    this.takeSessions(sessions.map((session) => this.ofOneCommandEach(session)));
    this.invitations.clear();
  }

  /** What a replica has that carried out the same commands itself: the checksums must be equal. */
  private ofOneCommandEach(
    { id, lowest, answers }: Decoded<typeof olderSessionCodec>,
  ): Decoded<typeof sessionCodec> {
    const own = answers.map(({ sequence, answer }) => {
      // The answer is a view into a larger buffer, which must not be kept alive.
      const bytes = answer.slice();
      const { machine } = this;
      const value = machine.olderAnswer === undefined ? bytes : machine.olderAnswer(bytes);
      return { sequence, answers: [value] };
    });
    return { id, lowest, answers: own };
  }

  private takeSessions(sessions: readonly Decoded<typeof sessionCodec>[]): void {
    this.sessions = new Map(sessions.map(({ id, lowest, answers }) => [id, {
      lowest,
      answers: new Map(answers.map(({ sequence, answers }) => [sequence, answers])),
    }]));
    this.answerCount = 0;
    this.requestsSum = 0;
    for (const [id, { answers }] of this.sessions) {
      for (const [sequence, answer] of answers) this.sumUp(id, sequence, answer, 1);
    }
  }

  private open(context: ApplyContext): Packable {
    this.sessions.set(context.index, { lowest: 1, answers: new Map() });
    if (this.sessions.size > this.maxSessions) this.evictOldest();
    return done(context.index);
  }

  /** Carries out the commands in their order, unless the session remembers their answers. */
  private runBatch(request: SessionRequest, context: ApplyContext): Packable {
    const { session: id, sequence, lowestUnacknowledged, commands } = request;
    const session = this.sessions.get(id);
    if (session === undefined) return refused("session_expired");
    this.sessions.delete(id);
    this.sessions.set(id, session);
    const remembered = session.answers.get(sequence);
    if (remembered !== undefined) return done(remembered);
    if (sequence < session.lowest) return refused("stale_sequence");
    this.forget(id, session, lowestUnacknowledged);
    if (session.answers.size >= limits.sessionAnswers) return refused("overloaded");
    const answers = commands.map((command) => this.machine.apply(command, context));
    session.answers.set(sequence, answers);
    this.sumUp(id, sequence, answers, 1);
    while (this.answerCount > limits.sessionsAnswers && this.sessions.size > 1) this.evictOldest();
    return done(answers);
  }

  /** Drops the answers below `lowest`, which their client has. */
  private forget(id: SessionId, session: Session, lowest: number): void {
    if (lowest <= session.lowest) return;
    session.lowest = lowest;
    for (const [sequence, answers] of session.answers) {
      if (sequence >= lowest) continue;
      session.answers.delete(sequence);
      this.sumUp(id, sequence, answers, -1);
    }
  }

  private evictOldest(): void {
    const [oldest] = this.sessions.keys();
    this.end(oldest);
  }

  private end(id: SessionId): void {
    const session = this.sessions.get(id);
    if (session === undefined) return;
    for (const [sequence, answer] of session.answers) this.sumUp(id, sequence, answer, -1);
    this.sessions.delete(id);
  }

  /** Counts a request in or out. */
  private sumUp(id: SessionId, sequence: number, answers: readonly Packable[], sign: 1 | -1) {
    this.answerCount += sign * answers.length;
    const sum = mixValue(mix(id, sequence), answers);
    this.requestsSum = (this.requestsSum + sign * sum) | 0;
  }
}

function* chained(...streams: readonly Iterable<Uint8Array>[]): Generator<Uint8Array, void, void> {
  for (const stream of streams) yield* stream;
}

/** The first version is no stream, and judged where it is restored. */
function knownReader(parts: Iterable<Uint8Array>): StateReader {
  const reader = new StateReader(parts);
  const { version } = reader;
  if (version !== null && (version < SECOND_VERSION || version > SNAPSHOT_VERSION)) {
    throw unknownVersion(version);
  }
  return reader;
}

function unknownVersion(version: number): TrilogError {
  const state = `snapshot version ${version} is not known here`;
  return new TrilogError("unsupported_version", `Cannot restore sessions: ${state}`);
}

function done(answer: Packable): Packable {
  return [AnswerKind.done, answer];
}

function refused(code: Refusal): Packable {
  return [AnswerKind.refused, code];
}
