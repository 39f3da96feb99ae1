/**
 * MACHINE. The state machine of an application: commands as they are declared, each request carried out
 * once, and snapshots of the state together with the remembered requests.
 *
 * A snapshot is a stream (`state_stream.ts`) of version 3: a head, which ends with the number of
 * requests ever; the lists of the application's state; the list of remembered requests.
 */

import { concatBytes } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { isValidName } from "../../base/limits.ts";
import { mixOf } from "../../base/mix.ts";
import { type Packable, unpack } from "../../base/msgpack.ts";
import type { ApplyContext, StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { StateReader, streamOf } from "../../consensus/multiraft/state_stream.ts";
import type { AnyApplication } from "./application.ts";
import { digestOf, type PackedRequest, RequestMemory } from "./request_memory.ts";

/** Snapshots of version 1 were one value: `[1, [...state, [requests ever, requests]]]`. */
const FIRST_VERSION = 1;
const SECOND_VERSION = 2;
const SNAPSHOT_VERSION = 3;

/** A state as of one moment. */
export interface Frozen {
  readonly head: readonly Packable[];
  /** Frames of about 64 KiB; null ends a list. They may be made while commands are applied. */
  readonly lists: Iterable<Packable>;
}

interface AppState {
  /** What replicas compare; see {@link StateMachine.checksum}. */
  checksum(): number;
  /** The state now; `changing`: commands are applied while its lists are taken. */
  frozen(changing: boolean): Frozen;
}

export abstract class AppMachine<State extends AppState> implements StateMachine {
  protected abstract state: State;
  private requests = new RequestMemory();

  constructor(private readonly application: AnyApplication) {}

  get requestsSeen(): number {
    return this.requests.seen;
  }

  apply(bytes: Uint8Array, context: ApplyContext): Packable {
    const { changes, options: { commands, refuse } } = this.application;
    const command = changes.unpack(bytes, levelOf(context));
    if (command === null) return refuse("malformed");
    const { fault, apply } = commands[command.op];
    const { requestId } = command;
    // The command of a node, not of a client: a repeat of it is harmless.
    if (requestId === undefined) return apply(this.state, command, context);
    if (!isValidName(requestId)) return refuse("malformed");
    // A refusal that depends on the command alone is the same at every repeat: not remembered.
    return fault(command) ??
      this.requests.once(requestId, bytes, () => apply(this.state, command, context), refuse);
  }

  query(bytes: Uint8Array): Packable {
    const { questions, answers, options: { commands, refuse } } = this.application;
    const question = questions.unpack(bytes);
    if (question === null) return refuse("malformed");
    if (question.op !== "requests") return commands[question.op].apply(this.state, question);
    return answers.encode({ kind: "requests", requests: this.requestsSeen });
  }

  /** Equal states give equal bytes. */
  snapshot(): Uint8Array {
    return concatBytes([...this.partsOf(this.state.frozen(false))]);
  }

  restore(snapshot: Uint8Array): void {
    this.restoreParts([snapshot]);
  }

  checksum(): number {
    return mixOf(this.state.checksum(), this.requests.seen);
  }

  olderAnswer(packed: Uint8Array): Packable {
    return unpack(packed);
  }

  /** A later call ends an earlier one, whose parts must not be taken any more. */
  freeze(): Iterable<Uint8Array> {
    return this.partsOf(this.state.frozen(true));
  }

  requireKnown(parts: Iterable<Uint8Array>): void {
    this.knownReader(parts);
  }

  /** Throws `unsupported_version` and leaves everything as before, or `malformed`. */
  restoreParts(parts: Iterable<Uint8Array>): void {
    const reader = this.knownReader(parts);
    const { version } = reader;
    if (version === null) return this.restoreFirstVersion(concatBytes([...reader.rest()]));
    const head = reader.next() as readonly Packable[];
    const seen = head[head.length - 1] as number;
    const state = this.read(head, reader);
    const requests = [...reader.list()].flat() as Packable[];
    this.requests = version === SECOND_VERSION
      ? this.readOlderRequests(seen, requests)
      : RequestMemory.restored(seen, requests as unknown as PackedRequest[]);
    this.state = state;
  }

  /** The state of a snapshot: `reader` brings its lists. */
  protected abstract read(head: readonly Packable[], reader: StateReader): State;

  /** The state of a snapshot of version 1. */
  protected abstract readFirstVersion(body: readonly Packable[]): State;

  /** The digest of a command as older snapshots stored it. */
  protected olderDigest(command: Uint8Array): number {
    return digestOf(command);
  }

  private partsOf({ head, lists }: Frozen): Iterable<Uint8Array> {
    const { seen } = this.requests;
    return streamOf(SNAPSHOT_VERSION, framesOf([...head, seen], lists, this.requests.frames()));
  }

  private restoreFirstVersion(snapshot: Uint8Array): void {
    const [version, body] = unpack(snapshot) as [number, readonly Packable[]];
    if (version !== FIRST_VERSION) throw this.unknownVersion(version);
    const [seen, requests] = body[body.length - 1] as [number, readonly Packable[]];
    const state = this.readFirstVersion(body);
    this.requests = this.readOlderRequests(seen, requests);
    this.state = state;
  }

  /** Versions 1 and 2 store the command and the answer of a request as bytes. */
  private readOlderRequests(seen: number, stored: readonly Packable[]): RequestMemory {
    const requests = stored.map((request): PackedRequest => {
      const [id, command, answer] = request as readonly [string, Uint8Array, Uint8Array];
      return [id, this.olderDigest(command), unpack(answer)];
    });
    return RequestMemory.restored(seen, requests);
  }

  /** The first version is no stream, and judged where it is restored. */
  private knownReader(parts: Iterable<Uint8Array>): StateReader {
    const reader = new StateReader(parts);
    const { version } = reader;
    if (version !== null && (version < SECOND_VERSION || version > SNAPSHOT_VERSION)) {
      throw this.unknownVersion(version);
    }
    return reader;
  }

  private unknownVersion(version: number): TrilogError {
    const state = `its snapshot has version ${version}, known is ${SNAPSHOT_VERSION}`;
    const { name } = this.application.options;
    return new TrilogError("unsupported_version", `Cannot restore the ${name}: ${state}`);
  }
}

function* framesOf(head: Packable, ...lists: Iterable<Packable>[]): Iterable<Packable> {
  yield head;
  for (const list of lists) yield* list;
  yield null;
}
