/**
 * This module makes a user's machine a state machine of the node. It adds the version, the ids of
 * commands, and a running checksum of all results, by which members and replays are compared.
 */

import { batched } from "../../base/collections/batched.ts";
import { concatBytes, pooledUtf8 } from "../../base/encoding/bytes.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { TrilogError } from "../../base/errors.ts";
import { StateReader, streamOf } from "../../consensus/multiraft/snapshots/state_stream.ts";
import type { ApplyContext, StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { type PackedRequest, RequestMemory } from "../replicated_app/request_memory.ts";
import { decodeCommand } from "./commands.ts";
import type { Machine } from "./machine.ts";
import {
  formatAt,
  type ItemFrame,
  ItemFrames,
  JSON_FORMAT,
  restoreItems,
  VALUES_FORMAT,
} from "./snapshot_items.ts";
import { callUser, createMachine, refusePromise } from "./user_machine.ts";
import { fromText, isThenable, toText } from "./values.ts";
import type { ReplayMark } from "../../consensus/storage/directory/replay_mark.ts";

const FRAME_BYTES = 64 * 1024;

/** A result's text, or a failure. An error's message is left out, because runtimes word it differently. */
export type Response =
  | string
  | readonly ["apply_failed", position: number]
  | readonly ["id_reused"];

export class MachineAdapter<M extends Machine = Machine> implements StateMachine {
  /** Is called during a command whose `apply` has thrown. `index` is that of its log entry. */
  onThrow: (thrown: unknown, index: number) => void = () => {};
  /** The mark that a replay must meet. */
  expected: ReplayMark | null = null;
  /** The length of the history, which counts commands, their repetitions and upgrades. */
  position = 0;
  sequence = 0;
  version = 1;
  private resultsChecksum = 0;
  private requests: RequestMemory | null = null;
  private frozenView: ItemFrames | null = null;
  private current: { readonly machine: M; readonly knownVersion: number } | null = null;

  constructor(private readonly factory: () => M) {}

  get machine(): M {
    return this.created().machine;
  }

  /** The highest version that the user's code knows. */
  get knownVersion(): number {
    return this.created().knownVersion;
  }

  /** Whether the state has yet to be compared with {@link expected}. */
  get isReplaying(): boolean {
    return this.position < (this.expected?.position ?? 0);
  }

  /** The factory may empty a database, so it must not run before the node has locked its directory. */
  private created(): NonNullable<typeof this.current> {
    if (this.current !== null) return this.current;
    const machine = createMachine(this.factory);
    return this.current = { machine, knownVersion: machine.version ?? 1 };
  }

  apply(bytes: Uint8Array, context: Pick<ApplyContext, "index" | "timeMs">): Response {
    const { 0: version, 1: text, 2: id } = decodeCommand(bytes);
    this.position += 1;
    // A new cluster has no history that would need earlier rules.
    if (text === null || this.position === 1) this.setVersion(Math.max(version, this.version));
    const response = text === null ? `${this.version}` : this.runOnce(text, id, context);
    if (this.missesMark()) {
      throw new TrilogError(
        "replay_differs",
        `Cannot replay the log: up to command ${this.sequence}, the machine gives other results or ` +
          "another checksum than before. Start the previous release. Make apply deterministic, and " +
          "let changed rules depend on the version in its context",
      );
    }
    return response;
  }

  /** Sets the mark at a start. After a stop it lies at the checkpoint, where no replay passes it. */
  expect(mark: ReplayMark | null): void {
    this.expected = mark;
    if (!this.missesMark()) return;
    throw new TrilogError(
      "replay_differs",
      `Cannot restore the snapshot: after command ${this.sequence}, the machine has another ` +
        "checksum than before. Start the previous release. Let restore read every field, and let " +
        "changed items and checksums depend on the version in their context",
    );
  }

  private missesMark(): boolean {
    return this.position === this.expected?.position && this.checksum() !== this.expected.checksum;
  }

  private runOnce(
    text: string,
    id: string | null,
    context: Pick<ApplyContext, "index" | "timeMs">,
  ): Response {
    if (id === null) return this.run(text, context);
    this.requests ??= new RequestMemory();
    // The prefix keeps a user's id from being read as one that carries a request count.
    return this.requests.executeOnce(
      `u${id}`,
      pooledUtf8(text),
      () => this.run(text, context),
      () => ["id_reused"],
    ) as Response;
  }

  private run(text: string, { index, timeMs }: Pick<ApplyContext, "index" | "timeMs">): Response {
    const { machine, version } = this;
    this.sequence += 1;
    let result: unknown;
    let response: Response;
    try {
      result = machine.apply(fromText(text) as never, { sequence: this.sequence, timeMs, version });
      response = isThenable(result) ? "" : toText(result, "the result");
    } catch (thrown) {
      response = ["apply_failed", this.position];
      this.onThrow(thrown, index);
    }
    refusePromise("apply", result);
    this.resultsChecksum = withText(
      this.resultsChecksum,
      typeof response === "string" ? response : response[0],
    );
    return response;
  }

  private setVersion(version: number): void {
    if (version > this.knownVersion) {
      throw new TrilogError(
        "unsupported_version",
        `Cannot run the machine: the cluster is at version ${version}, but this code knows only ` +
          `version ${this.knownVersion}. Start the newer release`,
      );
    }
    this.version = version;
  }

  /** The node reads the machine itself, once a query has passed the read barrier. */
  query(): Packable {
    return null;
  }

  checksum(): number {
    const { machine, version } = this;
    // A machine without the method counts as 0, so that a later version can add one.
    const own = callUser("checksum", () => machine.checksum?.({ version })) ?? 0;
    return withText(this.resultsChecksum, this.position === 0 ? "" : `${own}`) >>> 0;
  }

  snapshot(level?: number): Uint8Array {
    return concatBytes([...this.freeze(level)]);
  }

  restore(snapshot: Uint8Array): void {
    this.restoreParts([snapshot]);
  }

  /** Whether a snapshot blocks the process until all items have been read. */
  get blocksForSnapshots(): boolean {
    return this.machine.freeze === undefined;
  }

  freeze(level?: number): Iterable<Uint8Array> {
    const { machine, requests, version } = this;
    const format = formatAt(level);
    this.releaseFrozenView();
    const head = [
      version,
      this.position,
      this.sequence,
      this.resultsChecksum >>> 0,
      requests?.seen ?? 0,
    ];
    const items = this.position === 0
      ? []
      : this.blocksForSnapshots
      ? [...new ItemFrames("snapshot", () => machine.snapshot({ version }), format)]
      : this.frozenView = new ItemFrames("freeze", () => machine.freeze!({ version }), format);
    return streamOf(format, framesOf(head, requests?.frames() ?? [], items));
  }

  /** A checkpoint that fails or is cancelled before it reaches the items leaves their view open. */
  releaseFrozenView(): void {
    const { frozenView } = this;
    this.frozenView = null;
    frozenView?.close();
  }

  requireKnown(parts: Iterable<Uint8Array>): void {
    readerOf(parts);
  }

  restoreParts(parts: Iterable<Uint8Array>): void {
    const reader = readerOf(parts);
    const [version, position, sequence, resultsChecksum, seen] = reader.next() as number[];
    const remembered = [...reader.list()].flat() as unknown as PackedRequest[];
    this.dispose();
    this.setVersion(version);
    Object.assign(this, { position, sequence, resultsChecksum });
    this.requests = seen === 0 ? null : RequestMemory.restored(seen, remembered);
    if (position > 0) restoreItems(this.machine, reader.list()[Symbol.iterator](), version);
  }

  dispose(): void {
    const { current } = this;
    this.current = null;
    try {
      this.releaseFrozenView();
    } finally {
      callUser("dispose", () => current?.machine.dispose?.());
    }
  }
}

/** Continues an FNV-1a hash over a text's units of UTF-16, and then over its length. */
function withText(checksum: number, text: string): number {
  for (let at = 0; at < text.length; at += 1) {
    checksum = Math.imul(checksum ^ text.charCodeAt(at), 0x01000193);
  }
  return Math.imul(checksum ^ (checksum >>> 15) ^ ~text.length, 0x01000193);
}

function readerOf(parts: Iterable<Uint8Array>): StateReader {
  const reader = new StateReader(parts);
  if (reader.version === JSON_FORMAT || reader.version === VALUES_FORMAT) return reader;
  const reason = `a newer trilog wrote it (format ${reader.version}). Start the newer one`;
  throw new TrilogError("unsupported_version", `Cannot restore the snapshot: ${reason}`);
}

function* framesOf(
  head: Packable,
  requests: Iterable<Packable>,
  items: Iterable<ItemFrame>,
): Iterable<Packable> {
  yield head;
  // The frames of requests are sized without their responses, which here can be large.
  const bytesOf = ([, , response]: PackedRequest) => (response as Response).length;
  for (const frame of requests) yield* batched(frame as PackedRequest[], bytesOf, FRAME_BYTES);
  yield null;
  yield* items;
  yield null;
}
