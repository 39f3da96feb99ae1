/** This module runs the key-value store's state machine and watch service without Raft. */

import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import { WatchService } from "../../../lib/apps/kv/watch_service.ts";
import type { Clock } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { StoreRequests } from "../../../lib/client/store/kv.ts";
import type { StoreBackend } from "../../../lib/client/store/kv_calls.ts";

export class MemoryStore implements StoreBackend {
  readonly kv: StoreRequests;
  readonly machine: KvMachine;
  isAvailable = true;
  /** The number of long polls so far. */
  polls = 0;
  private readonly listeners = new Set<() => void>();
  private readonly watches: WatchService;

  constructor(readonly clock: Clock, stateBytes?: number) {
    this.machine = new KvMachine(stateBytes);
    const onApplied = (listener: () => void) => {
      this.listeners.add(listener);
      return () => this.listeners.delete(listener);
    };
    const replica = () => ({ raft: { leader: "self" }, onApplied }) as never;
    this.watches = new WatchService({ clock, machine: this.machine, replica });
    this.kv = new StoreRequests(this, this);
  }

  readonly newRequestId = () => "id";

  get requests(): number {
    return this.machine.requestsSeen;
  }

  command(command: Uint8Array): Promise<Packable> {
    return this.answer(() => {
      const context = { index: 1, term: 1, timeMs: this.clock.wallMs(), level: HIGHEST_LEVEL };
      const response = this.machine.apply(command, context);
      for (const listener of [...this.listeners]) listener();
      return response;
    });
  }

  query(query: Uint8Array): Promise<Packable> {
    return this.answer(() => this.machine.query(query));
  }

  watch(prefix: Uint8Array, after: number, waitMs: number): Promise<Packable> {
    this.polls += 1;
    const { signal } = new AbortController();
    return this.answer(() => this.watches.serve([prefix, after, Math.max(1, waitMs)], signal));
  }

  private async answer(run: () => Packable | Promise<Packable>): Promise<Packable> {
    if (!this.isAvailable) {
      throw new TrilogError("unavailable", "Cannot answer: there is no leader");
    }
    return unpack(pack(await run()));
  }
}
