/** This module presents a guest to the scenarios as an ordinary server. See DESIGN.md. */

import { EMPTY_BYTES, textOf } from "../../base/encoding/bytes.ts";
import type { Timer } from "../../base/time/clock.ts";
import type { ApplyMessage, Peer, Persister } from "../../consensus/embedded/mod.ts";
import { deadlockError, UNLOCK_HINT } from "./deadlocks.ts";
import {
  type Effect,
  type Finding,
  type Guest,
  GuestError,
  type GuestEvent,
  type Wait,
} from "./guest.ts";
import { ShortTimers } from "./short_timers.ts";

/** How long a guest may be blocked before the grader looks for a deadlock. */
const BLOCKED_MS = 2_000;
/** How far a guest's clock may jump ahead, so that a goroutine that sleeps releases its lock. */
const MAX_JUMP_MS = 200;
/** A goroutine that holds a lock may call one peer after another, and retry. */
const MAX_LOSS_ROUNDS = 50;
/** Listing the goroutines is slow, and some correct servers are briefly blocked all the time. */
const MAX_ONSET_LISTINGS = 20;
/** No scenario waits this long for an election. */
const LONG_TIMER_MS = 10_000;

export interface Surroundings {
  readonly peers: readonly Peer[];
  readonly me: number;
  readonly persister: Persister;
  readonly apply: (message: ApplyMessage) => void;
  readonly clock: {
    monotonicMs(): number;
    after(delayMs: number, run: () => void): Timer;
  };
  /** The path of the submission's copy. */
  readonly folder: string;
  /** Receives a blockage that does not fail the run by itself, but may explain a failure. */
  readonly onSuspicion: (error: Error) => void;
  readonly onFinding: (finding: Finding) => void;
}

export class GuestServer {
  /** While `isBusy` is true, the guest cannot report its state, and this is the last known one. */
  private state = { term: 0, isLeader: false, isBusy: false };
  private started: Effect | null = null;
  private readonly pendingEffects: Effect[] = [];
  private isPerforming = false;
  /** The requests that the guest has not answered, and the calls for which it awaits a response. */
  private readonly openRequests = new Map<number, (response: Uint8Array | null) => void>();
  private readonly openCalls = new Set<number>();
  private lastRequest = 0;
  private appliedIndex = 0;
  private aheadMs = 0;
  /** The time of the guest's next timer, on the scenario's clock. */
  private wakeMs = Infinity;
  private wakeTimer: Timer | null = null;
  private blockage: { readonly cause: string | number; readonly timer: Timer } | null = null;
  /** Whatever already waited for a lock when the guest became busy is no mere victim of that. */
  private firstLockWaits: Wait[] = [];
  private onsetListings = 0;
  private readonly shortTimers: ShortTimers;
  private isStopped = false;
  private failure: unknown = null;

  constructor(private readonly guest: Guest, private readonly surroundings: Surroundings) {
    const { peers, me, persister, clock, folder, onFinding } = surroundings;
    this.shortTimers = new ShortTimers(
      guest,
      folder,
      (text) => onFinding({ kind: "slowness", text }),
    );
    const snapshot = persister.readSnapshot();
    if (snapshot.length > 0) this.restore(snapshot);
    const data = persister.readState();
    this.step({ kind: "make", number: me, servers: peers.length, data, snapshot });
    const sleepMs = this.wakeMs - this.nowMs;
    if (sleepMs >= LONG_TIMER_MS && sleepMs < Infinity) {
      const text = `a new server first wakes after ${Math.round(sleepMs / 1_000)} s`;
      onFinding({ kind: "warning", text: `${text}: ${guest.hints.timeUnit}` });
    }
    // The scenario can neither connect nor call this server before the constructor has returned.
    clock.after(0, () => this.performEffects());
  }

  getState(): { readonly term: number; readonly isLeader: boolean; readonly isBusy: boolean } {
    return this.state;
  }

  start(command: Uint8Array): { index: number; term: number; isLeader: boolean } {
    this.started = null;
    this.step({ kind: "start", data: command });
    const hasReturned = () => this.started !== null;
    this.jumpAhead(hasReturned);
    this.loseCalls(hasReturned);
    if (!hasReturned()) this.fail(this.deadlock("Start does not return"));
    if (this.failure !== null) throw this.failure;
    const { number, term, isLeader } = this.started!;
    this.performEffects();
    return { index: isLeader ? number : 0, term, isLeader };
  }

  handle(request: Uint8Array): Promise<Uint8Array> {
    const { promise, resolve } = Promise.withResolvers<Uint8Array | null>();
    this.openRequests.set(++this.lastRequest, resolve);
    this.deliver({ kind: "request", number: this.lastRequest, data: request });
    // The network treats null as a lost response.
    return promise as Promise<Uint8Array>;
  }

  snapshot(index: number, state: Uint8Array): void {
    this.deliver({ kind: "snapshot", number: index, data: state });
  }

  mayRead(): boolean {
    if (this.failure !== null) throw this.failure;
    return this.guest.mayRead?.(this.nowMs + this.aheadMs) ?? false;
  }

  /** Returns an error that lists where the guest is blocked. */
  deadlock(symptom: string): GuestError {
    const waits = this.isStopped ? [] : this.guest.waits();
    const { isBusy } = this.state;
    const calls = waits.filter(({ kind }) => kind === "call");
    const hints = [...calls.length > 0 ? [this.guest.hints.lockedCall] : [], UNLOCK_HINT];
    const awaitsLock = isBusy || waits.some(({ kind }) => kind === "lock");
    const suspects = isBusy ? [...calls, ...this.firstLockWaits] : [];
    const hint = awaitsLock ? hints.join(", and ") : null;
    return deadlockError(symptom, waits, suspects, this.surroundings.folder, hint);
  }

  kill(): void {
    if (this.isStopped) return;
    this.isStopped = true;
    this.wakeTimer?.cancel();
    this.blockage?.timer.cancel();
    this.pendingEffects.length = 0;
    for (const resolve of this.openRequests.values()) resolve(null);
    this.guest.stop?.();
  }

  private get nowMs(): number {
    return this.surroundings.clock.monotonicMs();
  }

  /** In the Go courses, the service reads the stored snapshot itself when it starts. */
  private restore(snapshot: Uint8Array): void {
    const { apply, folder } = this.surroundings;
    try {
      // The scenarios' service stores the list of all commands.
      this.appliedIndex = JSON.parse(textOf(snapshot)).length;
    } catch {
      const message = "the persisted snapshot is not the one that the service has provided";
      throw new GuestError("Error", message, [], folder);
    }
    apply({ kind: "snapshot", index: this.appliedIndex, term: 0, snapshot });
  }

  private deliver(event: GuestEvent): void {
    this.step(event);
    this.performEffects();
    this.watchForBlockage();
  }

  /** Runs the guest, and queues those of its effects that the scenario must see. */
  private step(event: GuestEvent): void {
    if (this.isStopped) return;
    const { nowMs } = this;
    try {
      const { effects, sleepMs } = this.guest.step(event, nowMs + this.aheadMs);
      const wasBusy = this.state.isBusy;
      this.state = { ...this.state, isBusy: true };
      for (const effect of effects) this.accept(effect);
      if (this.state.isBusy && !wasBusy) {
        const waits = ++this.onsetListings <= MAX_ONSET_LISTINGS ? this.guest.waits() : [];
        this.firstLockWaits = waits.filter(({ kind }) => kind === "lock");
      }
      if (event.kind === "tick") this.shortTimers.observe({ effects, sleepMs });
      this.wakeAt(nowMs + sleepMs);
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  private accept(effect: Effect): void {
    const { kind, term, isLeader } = effect;
    if (kind === "request") this.openCalls.add(effect.number);
    if (kind === "state") this.state = { term, isLeader, isBusy: false };
    else if (kind === "started") this.started = effect;
    else if (kind === "warning" || kind === "stall") {
      this.surroundings.onFinding({ kind, text: textOf(effect.data) });
    } else this.pendingEffects.push(effect);
  }

  private wakeAt(atMs: number): void {
    if (atMs === this.wakeMs) return;
    this.wakeTimer?.cancel();
    this.wakeMs = atMs;
    if (atMs === Infinity) return;
    this.wakeTimer = this.surroundings.clock.after(atMs - this.nowMs, () => {
      this.wakeMs = Infinity;
      this.deliver({ kind: "tick" });
    });
  }

  /** Keeps the effects in order, although the scenario may answer one with another event. */
  private performEffects(): void {
    if (this.isPerforming) return;
    this.isPerforming = true;
    try {
      for (let at = 0; at < this.pendingEffects.length; at += 1) {
        this.perform(this.pendingEffects[at]);
      }
    } finally {
      this.pendingEffects.length = 0;
      this.isPerforming = false;
    }
  }

  private perform({ kind, number, peer, term, data, snapshot }: Effect): void {
    const { peers, persister, apply } = this.surroundings;
    if (kind === "request") {
      peers[peer].call(data).then((response) => {
        if (!this.openCalls.delete(number)) return;
        const kind = response === null ? "loss" : "response";
        this.deliver({ kind, number, data: response ?? EMPTY_BYTES });
      });
    } else if (kind === "response") {
      this.openRequests.get(number)?.(data);
      this.openRequests.delete(number);
    } else if (kind === "save") {
      persister.replace(data, snapshot);
    } else if (kind === "command") {
      this.appliedIndex = number;
      apply({ kind, index: number, term, command: data });
    } else if (kind === "snapshot" && number !== this.appliedIndex) {
      // A snapshot of the service's current state changes nothing. Many servers deliver the stored
      // one after a restart.
      this.appliedIndex = number;
      apply({ kind, index: number, term, snapshot: data });
    }
  }

  /** Fires the guest's timers early, which cannot harm a Raft without leases. */
  private jumpAhead(isDone: () => boolean): void {
    const limitMs = this.aheadMs + MAX_JUMP_MS;
    while (!isDone() && !this.isStopped && this.aheadMs + this.wakeMs - this.nowMs <= limitMs) {
      this.aheadMs += Math.max(this.wakeMs - this.nowMs, 0.001);
      this.step({ kind: "tick" });
    }
  }

  /** Fails the guest's open calls, as the network is always free to do. */
  private loseCalls(isDone: () => boolean): void {
    for (let round = 0; round < MAX_LOSS_ROUNDS && !isDone(); round += 1) {
      for (const number of [...this.openCalls]) {
        if (isDone()) return;
        this.openCalls.delete(number);
        this.step({ kind: "loss", number });
      }
    }
  }

  private watchForBlockage(): void {
    const [oldestRequest] = this.openRequests.keys();
    const isAsleep = this.wakeMs === Infinity && this.openCalls.size === 0;
    const cause = this.state.isBusy ? "state" : oldestRequest ?? (isAsleep ? "asleep" : undefined);
    if (cause === this.blockage?.cause || this.isStopped) return;
    this.blockage?.timer.cancel();
    this.blockage = cause === undefined ? null : {
      cause,
      timer: this.surroundings.clock.after(BLOCKED_MS, () => this.reportBlockage(cause)),
    };
  }

  private reportBlockage(cause: string | number): void {
    const duration = `${BLOCKED_MS / 1_000} s`;
    const { onSuspicion, onFinding, folder } = this.surroundings;
    if (cause === "asleep") {
      if (this.guest.waits().length > 0) onSuspicion(this.deadlock(`nothing ran for ${duration}`));
    } else if (cause !== "state") {
      onSuspicion(this.deadlock(`a request was not answered within ${duration}`));
    } else {
      const symptom = `GetState did not return within ${duration}`;
      const waits = this.guest.waits();
      this.loseCalls(() => !this.state.isBusy);
      if (this.state.isBusy) return this.fail(this.deadlock(symptom));
      const calls = waits.filter(({ kind }) => kind === "call");
      const { lockedCall } = this.guest.hints;
      onSuspicion(deadlockError(symptom, waits, calls, folder, lockedCall));
      onFinding({
        kind: "stall",
        text:
          `a server held its lock for ${duration} while it waited for a response: ${lockedCall}`,
      });
      this.performEffects();
      this.watchForBlockage();
    }
  }

  /** Ends the run from a timer of its own, because the current caller may be another server. */
  private fail(thrown: unknown): void {
    if (this.failure !== null) return;
    this.failure = thrown;
    this.kill();
    this.surroundings.clock.after(0, () => {
      throw thrown;
    });
  }
}
