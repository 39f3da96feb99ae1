/**
 * MACHINE. This module provides the base state machine of an application. It applies the declared
 * commands, and remembers recent requests so that a retry is not executed twice. Its snapshots
 * contain both the application's state and the remembered requests.
 *
 * A snapshot is a stream (`state_stream.ts`) of version 3. It begins with a "head", which is an
 * array of single values that ends with the total number of requests. The lists of the
 * application's state follow, and then the list of remembered requests.
 */

import { concatBytes } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { isValidName } from "../../base/limits.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import { type Packable, unpack } from "../../base/encoding/msgpack.ts";
import type { ApplyContext, StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { StateReader, streamOf } from "../../consensus/multiraft/snapshots/state_stream.ts";
import type { AnyApplication } from "./application.ts";
import { digestOf, type PackedRequest, RequestMemory } from "./request_memory.ts";

/** A version 1 snapshot is a single value, `[1, [...state, [total requests, requests]]]`. */
const FIRST_VERSION = 1;
const SECOND_VERSION = 2;
const SNAPSHOT_VERSION = 3;

/** A point-in-time view of the state. */
export interface FrozenState {
  readonly head: readonly Packable[];
  /**
   * Frames of about 64 KiB, with null at the end of each list. They may be built while commands are
   * applied.
   */
  readonly lists: Iterable<Packable>;
}

interface AppState {
  /** Returns the checksum that replicas compare. See {@link StateMachine.checksum}. */
  checksum(): number;
  /**
   * Returns a view of the current state. Pass `changing` if commands are applied while its lists
   * are read.
   */
  frozen(changing: boolean): FrozenState;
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
    const { validate, apply } = commands[command.op];
    const { requestId } = command;
    // A command without an id comes from a node rather than a client, and duplicates of it are
    // harmless.
    if (requestId === undefined) return apply(this.state, command, context);
    if (!isValidName(requestId)) return refuse("malformed");
    // A refusal that depends only on the command is the same on every retry, so it is not
    // remembered.
    return validate(command) ??
      this.requests.executeOnce(
        requestId,
        bytes,
        () => apply(this.state, command, context),
        refuse,
      );
  }

  query(bytes: Uint8Array): Packable {
    const { queries, responses, options: { commands, refuse } } = this.application;
    const query = queries.unpack(bytes);
    if (query === null) return refuse("malformed");
    if (query.op !== "requests") return commands[query.op].apply(this.state, query);
    return responses.encode({ kind: "requests", requests: this.requestsSeen });
  }

  /** Returns a snapshot. Equal states give equal bytes. */
  snapshot(): Uint8Array {
    return concatBytes([...this.partsOf(this.state.frozen(false))]);
  }

  restore(snapshot: Uint8Array): void {
    this.restoreParts([snapshot]);
  }

  checksum(): number {
    return mixOf(this.state.checksum(), this.requests.seen);
  }

  decodeLegacyResponse(packed: Uint8Array): Packable {
    return unpack(packed);
  }

  /**
   * Returns the parts of a snapshot lazily. A later call invalidates the iterator of an earlier
   * one.
   */
  freeze(): Iterable<Uint8Array> {
    return this.partsOf(this.state.frozen(true));
  }

  requireKnown(parts: Iterable<Uint8Array>): void {
    this.checkedReader(parts);
  }

  /**
   * Restores a snapshot. Throws `unsupported_version`, leaving the state unchanged, or `malformed`.
   */
  restoreParts(parts: Iterable<Uint8Array>): void {
    for (const _ of this.restoreInSteps(parts));
  }

  /** Restores a snapshot, and yields after each frame of the application's state. */
  protected *restoreInSteps(parts: Iterable<Uint8Array>): Generator<void, void, void> {
    const reader = this.checkedReader(parts);
    const { version } = reader;
    if (version === null) {
      return this.restoreFirstVersion(concatBytes([...reader.remainingParts()]));
    }
    const head = reader.next() as readonly Packable[];
    const requestCount = head[head.length - 1] as number;
    const state = yield* this.read(head, reader);
    const requests = [...reader.list()].flat() as Packable[];
    this.requests = version === SECOND_VERSION
      ? this.readOlderRequests(requestCount, requests)
      : RequestMemory.restored(requestCount, requests as unknown as PackedRequest[]);
    this.state = state;
  }

  /** Replaces the state and the remembered requests with those of another machine. */
  protected takeStateOf(other: AppMachine<State>): void {
    this.state = other.state;
    this.requests = other.requests;
  }

  /** Reads the state from a snapshot, and yields after each frame. `reader` supplies its lists. */
  protected abstract read(
    head: readonly Packable[],
    reader: StateReader,
  ): Generator<void, State, void>;

  /** Reads the state from a version 1 snapshot. */
  protected abstract readFirstVersion(body: readonly Packable[]): State;

  /** Returns the digest of a command from the form in which older snapshots stored it. */
  protected olderDigest(command: Uint8Array): number {
    return digestOf(command);
  }

  private partsOf({ head, lists }: FrozenState): Iterable<Uint8Array> {
    const { seen: requestCount } = this.requests;
    return streamOf(
      SNAPSHOT_VERSION,
      framesOf([...head, requestCount], lists, this.requests.frames()),
    );
  }

  private restoreFirstVersion(snapshot: Uint8Array): void {
    const [version, body] = unpack(snapshot) as [number, readonly Packable[]];
    if (version !== FIRST_VERSION) throw this.unknownVersion(version);
    const [requestCount, requests] = body[body.length - 1] as [number, readonly Packable[]];
    const state = this.readFirstVersion(body);
    this.requests = this.readOlderRequests(requestCount, requests);
    this.state = state;
  }

  /** Versions 1 and 2 store a request's command and response as bytes. */
  private readOlderRequests(requestCount: number, stored: readonly Packable[]): RequestMemory {
    const requests = stored.map((request): PackedRequest => {
      const [id, command, response] = request as readonly [string, Uint8Array, Uint8Array];
      return [id, this.olderDigest(command), unpack(response)];
    });
    return RequestMemory.restored(requestCount, requests);
  }

  /**
   * Returns a reader after checking the snapshot's version. Version 1 is not a stream and is
   * checked during the restore.
   */
  private checkedReader(parts: Iterable<Uint8Array>): StateReader {
    const reader = new StateReader(parts);
    const { version } = reader;
    if (version !== null && (version < SECOND_VERSION || version > SNAPSHOT_VERSION)) {
      throw this.unknownVersion(version);
    }
    return reader;
  }

  private unknownVersion(version: number): TrilogError {
    const state = `its snapshot has version ${version}, but this build supports versions up to ` +
      `${SNAPSHOT_VERSION}`;
    const { name } = this.application.options;
    return new TrilogError("unsupported_version", `Cannot restore the ${name}: ${state}`);
  }
}

function* framesOf(head: Packable, ...lists: Iterable<Packable>[]): Iterable<Packable> {
  yield head;
  for (const list of lists) yield* list;
  yield null;
}
