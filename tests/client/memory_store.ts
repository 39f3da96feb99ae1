/**
 * This module runs the key-value store's state machine in memory on virtual time, behind connections
 * that can lose requests and responses.
 */

import { sleep } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { kvApp } from "../../lib/apps/kv/application.ts";
import { KvMachine } from "../../lib/apps/kv/machine.ts";
import { keyOf } from "../../lib/apps/kv/stored_bytes.ts";
import type { ApplyContext } from "../../lib/consensus/multiraft/state_machine.ts";
import { StoreRequests } from "../../lib/client/store/kv.ts";
import type { StoreBackend } from "../../lib/client/store/kv_calls.ts";
import { Locks } from "../../lib/client/store/locks.ts";
import { type StoreCommand, storeCommands } from "../../lib/protocol/store_format.ts";
import { VirtualClock } from "../support/virtual_time.ts";

const POLL_MS = 50;

export class MemoryStore {
  readonly clock = new VirtualClock(120_000);
  readonly machine = new KvMachine();
  private entries = 0;
  private ids = 0;

  /** Returns a new client. */
  connect() {
    const connection = new Connection(this);
    const environment = { clock: this.clock, newRequestId: () => `id${this.ids += 1}` };
    const kv = new StoreRequests(connection, environment);
    return { connection, kv, locks: new Locks({ kv, ...environment }) };
  }

  run(command: StoreCommand): Packable {
    return this.apply(storeCommands.pack(command));
  }

  apply(command: Uint8Array): Packable {
    const context = { index: this.entries += 1, timeMs: this.clock.wallMs(), level: HIGHEST_LEVEL };
    return this.machine.apply(command, context as ApplyContext);
  }

  /** Expires the keys that are due, as the leader does. */
  expire(): void {
    if ((this.machine.nextExpiryMs ?? Infinity) <= this.clock.wallMs()) this.run({ op: "expire" });
  }
}

export class Connection implements StoreBackend {
  readonly requests = null;
  /** What the network loses of each write. */
  loses: "nothing" | "requests" | "responses" = "nothing";
  /** The time that a response to a write takes. */
  responseMs = 1;

  constructor(private readonly store: MemoryStore) {}

  async command(command: Uint8Array, timeoutMs: number): Promise<Packable> {
    const { store, loses } = this;
    const response = loses === "requests" ? null : store.apply(command);
    await sleep(store.clock, loses === "nothing" ? this.responseMs : timeoutMs);
    if (loses === "nothing") return response;
    throw new TrilogError("deadline_exceeded", "Cannot call: the network is down");
  }

  async query(query: Uint8Array): Promise<Packable> {
    await sleep(this.store.clock, 1);
    this.store.expire();
    return this.store.machine.query(query);
  }

  async watch(prefix: Uint8Array, after: number, waitMs: number): Promise<Packable> {
    const { store, store: { clock, machine } } = this;
    const endMs = clock.monotonicMs() + waitMs;
    while (clock.monotonicMs() < endMs && !machine.hasChanges(keyOf(prefix), after)) {
      await sleep(clock, POLL_MS);
      store.expire();
    }
    return machine.query(kvApp.encodeQuery({ op: "changes", prefix, after }));
  }
}
