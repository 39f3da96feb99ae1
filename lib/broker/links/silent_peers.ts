/**
 * This module tells clients which brokers have gone silent. Servers hear each other many times a
 * second anyway, so a client needs no probes of its own, but only a long poll at another server.
 */

import { ChangeNotifier } from "../../base/async/change_notifier.ts";
import { every } from "../../base/async/periodic.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import type { ServerProcess } from "../../consensus/multiraft/process.ts";
import type { Assignments } from "../../protocol/mod.ts";

const CHECK_INTERVAL_MS = 100;
/** Two servers exchange no heartbeats if neither leads a group of the other. */
const CHECKS_BEFORE_PING = 3;
const MAX_WAIT_MS = 300_000;

export class SilentPeers {
  private silent: readonly string[] = [];
  /**
   * The number of checks since each address was last heard. Checks are counted instead of time, so
   * that a pause of this process makes no other server look silent.
   */
  private quietChecks = new Map<string, number>();
  private readonly changes: ChangeNotifier;
  private timer: Timer | null = null;
  private checkedAtMs = 0;
  private returnedAtMs: number | null = null;
  private isStopped = false;

  constructor(
    private readonly clock: Clock,
    private readonly process: Pick<ServerProcess, "host" | "peers" | "address" | "directory">,
    private readonly assignments: { readonly current: Pick<Assignments, "peers" | "superseded"> },
  ) {
    this.changes = new ChangeNotifier(clock);
  }

  /** The name under which other brokers report this one, which is its advertised address. */
  get ownName(): string {
    return this.process.address;
  }

  /** Whether the cluster has had enough brokers for them to report each other. */
  get isChecking(): boolean {
    return this.timer !== null;
  }

  /** The sorted names of the silent servers. */
  get names(): readonly string[] {
    return this.silent;
  }

  /** The time since a silent server was last heard again, or null if none has been. */
  get sinceReturnMs(): number | null {
    return this.returnedAtMs === null ? null : this.clock.monotonicMs() - this.returnedAtMs;
  }

  /** Call it after new assignments. Checks begin once a majority could survive one server. */
  update(): void {
    if (this.isStopped || this.others().length < 2) return;
    this.timer ??= every(this.clock, CHECK_INTERVAL_MS, () => this.check());
  }

  /** Returns the sorted names of the silent servers as soon as they differ from `known`. */
  async after(
    known: readonly string[],
    waitMs: number,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const differs = () => this.silent.join() !== known.join();
    if (!differs()) await this.changes.wait(differs, Math.min(waitMs, MAX_WAIT_MS), signal);
    return this.silent;
  }

  /** The waiting polls end with their connections. An answer would only make clients ask again. */
  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
  }

  private others(): Assignments["peers"] {
    const { peers, superseded } = this.assignments.current;
    const self = this.process.directory.replicaId;
    return peers.filter(({ replicaId }) => replicaId !== self && !superseded.includes(replicaId));
  }

  private check(): void {
    const { host, peers } = this.process;
    const quietChecks = new Map<string, number>();
    for (const { replicaId, address } of this.others()) {
      const heardAtMs = Math.max(host.heardAtMs(replicaId), peers.heardAtMs(replicaId));
      const count = heardAtMs >= this.checkedAtMs ? 0 : (this.quietChecks.get(address) ?? 0) + 1;
      // A new broker may have taken the address of a dead one.
      quietChecks.set(address, Math.min(count, quietChecks.get(address) ?? count));
      if (count === CHECKS_BEFORE_PING) peers.ping(replicaId);
    }
    quietChecks.delete(this.ownName);
    this.checkedAtMs = this.clock.monotonicMs();
    this.quietChecks = quietChecks;
    const limit = Math.ceil(host.toleratedSilenceMs / CHECK_INTERVAL_MS);
    const silent = silentAmong(quietChecks, limit, this.silent);
    if (silent.join() === this.silent.join()) return;
    if (this.silent.some((name) => !silent.includes(name))) this.returnedAtMs = this.checkedAtMs;
    this.silent = silent;
    this.changes.notify();
  }
}

/**
 * A server becomes silent after `limit` checks, if half of the remaining ones were heard clearly
 * later. A broker that is cut off itself therefore reports none. A report lasts until its server is
 * heard again.
 */
function silentAmong(
  quietChecks: ReadonlyMap<string, number>,
  limit: number,
  previous: readonly string[],
): string[] {
  const silent = previous.filter((address) => (quietChecks.get(address) ?? 0) > 0);
  for (const [address, count] of quietChecks) {
    if (count < limit || previous.includes(address)) continue;
    const remaining = [...quietChecks].filter(([other]) => !previous.includes(other));
    const heard = remaining.filter(([, other]) => other + CHECKS_BEFORE_PING + 1 < count);
    if (2 * heard.length >= remaining.length) silent.push(address);
  }
  return silent.sort();
}
