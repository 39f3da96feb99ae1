/**
 * While a client's workers receive jobs, it times every broker, and tells their coordinators which
 * ones are near. The managers move the leaders of the queues there. An idle client does neither.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { isUnsupportedVersion } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Timer } from "../../base/time/clock.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { callMethod } from "../../protocol/calls.ts";
import { MAX_NEAR_BROKERS, reportProximityMethod } from "../../protocol/jobs/proximity.ts";
import { type BrokerMetadata, COORDINATOR_TOPIC, leadersMethod } from "../../protocol/mod.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { coordinatorPartitionOf } from "../connection/coordinators.ts";

/** The time from a job until the next round. The first is long enough to spare short programs. */
const DELAY_MS = { first: 3_000, later: 10_000, unsupported: 300_000 } as const;
/** A process whose timer is later than this would time its own work. */
const LATE_MS = 20;
/** Waiting only adds to a round trip, so the least of many shows the distance. */
const PROBES = 5;
const REMEMBERED_ROUNDS = 3;
/** A broker is clearly farther away than another if it exceeds both. */
const FARTHER = { factor: 2, byMs: 0.5 } as const;
/** A shorter silence must not close a connection that other requests use. */
const TIMEOUT_MS = 4_000;

type RoundTrips = ReadonlyMap<string, number>;

export class Proximity {
  /** The group of each worker that has received a job since the last round. */
  private workers = new Map<string, string>();
  private rounds: readonly RoundTrips[] = [];
  private delayMs: number = DELAY_MS.first;
  /** It stays set until its round has ended. */
  private timer: Timer | null = null;
  private isClosed = false;

  constructor(
    private readonly access: Pick<PartitionRequests, "clock" | "partitionRequest">,
    private readonly caller: Caller,
    private readonly brokers: () => readonly BrokerMetadata[],
  ) {}

  recordJobs(group: string, worker: string): void {
    if (this.brokers().length < limits.partitionReplicas) return;
    this.workers.set(worker, group);
    this.schedule();
  }

  /** The timer must not keep a program running whose workers have stopped. */
  forget(worker: string): void {
    if (!this.workers.delete(worker) || this.workers.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
  }

  close(): void {
    this.isClosed = true;
    this.timer?.cancel();
  }

  private schedule(): void {
    if (this.timer !== null || this.isClosed || this.workers.size === 0) return;
    const { clock } = this.access;
    const dueMs = clock.monotonicMs() + this.delayMs;
    const timer = this.timer = clock.after(this.delayMs, async () => {
      await this.runRound(clock.monotonicMs() - dueMs > LATE_MS);
      if (this.timer === timer) this.timer = null;
      this.schedule();
    });
  }

  /** A late process repeats what it knows, because a new coordinator knows nothing. */
  private async runRound(isLate: boolean): Promise<void> {
    this.delayMs = DELAY_MS.later;
    if (!isLate) this.rounds = [await this.measure(), ...this.rounds].slice(0, REMEMBERED_ROUNDS);
    const { workers } = this;
    this.workers = new Map();
    if (this.rounds.length === 0 || this.isClosed) return;
    const near = nearestOf(this.rounds);
    await Promise.all([...workers].map(([worker, group]) => this.report(group, worker, near)));
  }

  private async measure(): Promise<RoundTrips> {
    const roundTrips = new Map<string, number>();
    const { clock } = this.access;
    const probe = async ({ address }: BrokerMetadata) => {
      for (let count = 0; count < PROBES && !this.isClosed; count += 1) {
        const sentMs = clock.monotonicMs();
        await callMethod(this.caller, address, leadersMethod, { groups: [] }, TIMEOUT_MS);
        const tookMs = clock.monotonicMs() - sentMs;
        roundTrips.set(address, Math.min(tookMs, roundTrips.get(address) ?? Infinity));
      }
    };
    await Promise.all(
      this.brokers().filter(({ alive }) => alive)
        .map((broker) => probe(broker).catch(ignoreBecause("such a broker is not near"))),
    );
    return roundTrips;
  }

  private async report(group: string, worker: string, near: readonly string[]): Promise<void> {
    try {
      await this.access.partitionRequest(
        COORDINATOR_TOPIC,
        coordinatorPartitionOf(group),
        reportProximityMethod,
        { group, worker, near },
        { deadlineMs: TIMEOUT_MS, isSingleAttempt: true },
      );
    } catch (thrown) {
      // The next round repeats the report.
      if (isUnsupportedVersion(thrown)) this.delayMs = DELAY_MS.unsupported;
    }
  }
}

/** Returns the nearest broker, and those that are not clearly farther away. */
export function nearestOf(rounds: readonly RoundTrips[]): string[] {
  const samples = rounds.flatMap((round) => [...round]);
  const leastMs = Math.min(...samples.map(([, tookMs]) => tookMs));
  const limitMs = Math.max(leastMs * FARTHER.factor, leastMs + FARTHER.byMs);
  const near = new Set(
    samples.filter(([, tookMs]) => tookMs < limitMs).map(([address]) => address),
  );
  return near.size > MAX_NEAR_BROKERS ? [] : [...near];
}
