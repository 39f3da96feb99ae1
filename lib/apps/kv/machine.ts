/**
 * MACHINE. The state machine of the key-value store. It judges every command itself, whatever a client
 * checked before: an entry in the log may come from any node.
 *
 * A key with a time to live ends in log order: before a command takes effect, every key ends that
 * is due by the command's stamp. No clock is read, so all replicas agree, and a key is there for
 * every reader until an entry has ended it; the leader proposes such an entry soon (`expirer.ts`).
 */

import { limits } from "../../base/limits.ts";
import { type Packable, unpack } from "../../base/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import type { StateReader } from "../../consensus/multiraft/state_stream.ts";
import { AppMachine } from "../replicated_app/machine.ts";
import { digestFrom, digestOf } from "../replicated_app/request_memory.ts";
import { kvApp } from "./application.ts";
import { type PackedChange, type PackedEntry, Store } from "./store.ts";

/** Older snapshots have commands up to this long whole, of others so many bytes. */
const SHORT_BYTES = 64;

export class KvMachine extends AppMachine<Store> {
  protected state: Store;

  /** `stateBytes`: the largest state, in keys and values and some bytes for each. */
  constructor(private readonly stateBytes: number = limits.stateBytes) {
    super(kvApp);
    this.state = new Store(stateBytes);
  }

  /** How many changes there were. */
  get revision(): number {
    return this.state.revision;
  }

  /** When the next key is due, milliseconds since 1970; null: none is. */
  get nextExpiryMs(): number | null {
    return this.state.nextExpiryMs;
  }

  /** Whether a watcher's position will be forgotten soon unless it moves on. */
  forgetsSoon(revision: number): boolean {
    return this.state.changes.isOld(revision, this.state.revision);
  }

  /** Whether a key that begins with `prefix` has changed after `revision`, or that is forgotten. */
  hasNews(prefix: string, revision: number): boolean {
    return this.state.changes.concern(prefix, revision, this.state.revision);
  }

  override apply(command: Uint8Array, context: ApplyContext): Packable {
    this.state.expireUntil(context.timeMs);
    return super.apply(command, context);
  }

  protected read(head: readonly Packable[], reader: StateReader): Store {
    const [revision, changes] = head as readonly [number, number];
    const store = this.blank();
    for (const batch of reader.list()) store.takeEntries(batch as unknown as PackedEntry[]);
    const listed = [...reader.list()].flat() as unknown as PackedChange[];
    store.takeChanges(listed, changes, revision);
    return store;
  }

  protected readFirstVersion(body: readonly Packable[]): Store {
    const [revision, entries, changes] = body as unknown as readonly [
      number,
      readonly PackedEntry[],
      readonly PackedChange[],
    ];
    const store = this.blank();
    store.takeEntries(entries);
    store.takeChanges(changes, changes.length, revision);
    return store;
  }

  /** A blank state in the place of the old one: both together might not fit into the memory. */
  private blank(): Store {
    this.state = new Store(this.stateBytes);
    return this.state;
  }

  /** A long command was stored as its length and checksum, and its first bytes. */
  protected override olderDigest(stored: Uint8Array): number {
    if (stored.length <= SHORT_BYTES) return digestOf(stored);
    const sum = unpack(stored.subarray(0, stored.length - SHORT_BYTES));
    return digestFrom(...sum as [length: number, checksum: number]);
  }
}
