/**
 * A partition's leader may change while a request to the old leader is still pending, because a hung
 * server (SIGSTOP, power loss, dropped packets) does not close its connections. While the
 * `FailureDetector` suspects the server of a request, the client therefore asks the other replicas
 * for the current leader. If that has changed, the pending request fails and is retried at the new
 * leader, which detects duplicates. The detector learns of each request and its response here, and
 * during long polls it gets further evidence from `Witnesses` or `BrokerProbes`.
 *
 * A machine that has rebooted may be the leader again, but it resets its old connections only when
 * data arrives on them. An overdue long poll therefore also causes one request on its own connection.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { BackoffRange } from "../../base/async/backoff.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { type ExpectedResponse, FailureDetector } from "../../consensus/net/failure_detector.ts";
import type { Caller, RpcClient } from "../../consensus/net/rpc_client.ts";
import { callMethod } from "../../protocol/calls.ts";
import { leadersMethod } from "../../protocol/mod.ts";
import { BrokerProbes } from "./broker_probes.ts";
import type { Route, Routing } from "./routing.ts";
import { type WitnessedPolls, Witnesses } from "./witnesses.ts";

export interface WatchedCaller extends Caller, Partial<Pick<RpcClient, "isConnected">> {
  /** Whether the broker that embeds the client has stopped hearing a server. */
  readonly isReported?: (address: string) => boolean;
}

/** A pending request. It is called suspect while the detector suspects its server. */
interface PendingRequest {
  readonly route: Route;
  readonly expected: ExpectedResponse;
  readonly isLong: boolean;
  /** Whether it is a long poll without probes, whose connection has not been tested yet. */
  needsConnectionTest: boolean;
  readonly fail: (error: TrilogError) => void;
}

/** The interval between checks while a request is suspect, or a probe may make one suspect. */
const CHECK_INTERVAL_MS = 50;
/** The interval between checks while all requests are probed, and none is about to be suspect. */
const PROBED_CHECK_INTERVAL_MS = 200;
/** A poll that waits for longer than this needs witnesses or probes. */
const LONG_POLL_MS = 1_000;
/** The timeout of one query for the current leader. */
const QUERY_TIMEOUT_MS = 500;
/**
 * If queries find no new leader for this long, any election would have finished, so the leader is
 * only slow.
 */
const FREQUENT_QUERY_PERIOD_MS = 1_000;
/**
 * The delays between queries after that time, which keep the queries from adding to an overload.
 */
const QUERY_BACKOFF: BackoffRange = { firstMs: 100, longestMs: 2_000 };
/**
 * A broker that answers a query slowly and without news is busy, which probably explains the slow
 * request too. It gets no query for this many times as long as the answer took beyond one check. The
 * queries of many clients would otherwise keep it busy, and so cause each other.
 */
const BUSY_PAUSE_FACTOR = 10;
/**
 * A check that runs this late is skipped, because responses may be waiting unread in the socket.
 */
const MAX_CHECK_DELAY_MS = 50;

export class LeaderWatch {
  private readonly pending = new Set<PendingRequest>();
  private timer: Timer | null = null;
  private timerDueMs = 0;
  private isClosed = false;
  /** Before this time no request is suspect, provided that all probes are answered. */
  private calmUntilMs = -Infinity;
  private round = 0;
  /** The time since which at least one request has been suspect, or null if none is. */
  private suspectSinceMs: number | null = null;
  private lastQueryMs = -Infinity;
  private queryDelayMs = 0;
  /** The time from which each broker may be queried again. It is infinite during a query. */
  private readonly nextQueryMs = new Map<string, number>();
  private readonly detector: FailureDetector;
  private readonly probes: BrokerProbes | null;
  private readonly witnesses: Witnesses | null;

  /**
   * `ownDetector` is that of the client's own connections, or null if it borrows those of a server.
   * Several clients borrow them, and each needs its own detector for its latencies and probes.
   */
  constructor(
    private readonly clock: Clock,
    private readonly caller: WatchedCaller,
    private readonly routing: Routing,
    ownDetector: FailureDetector | null,
  ) {
    const detector = this.detector = ownDetector ?? new FailureDetector(caller.isReported);
    // Only servers probe, because a cluster has few of them, and may have thousands of clients.
    const isServer = ownDetector === null;
    this.probes = isServer ? new BrokerProbes(clock, caller, detector) : null;
    this.witnesses = isServer ? null : new Witnesses(clock, caller, detector, {
      servers: () => this.polledServers(),
      onReport: () => {
        this.endSuspicion();
        this.cancelCheck();
        this.scheduleCheck(0);
      },
    });
  }

  /**
   * Returns the result of `call`, or rejects if the partition gets a new leader first. `longPollMs` is
   * the long-poll time of the request.
   */
  watch<T>(route: Route, longPollMs: number, call: Promise<T>): Promise<T> {
    // The timer of a long poll would keep the process from exiting.
    if (this.isClosed) return call;
    const startMs = this.clock.monotonicMs();
    return new Promise((resolve, reject) => {
      const isLong = longPollMs > LONG_POLL_MS;
      const endProbes = isLong ? this.probes?.add(route.address) : undefined;
      const isProbed = endProbes !== undefined;
      const expected = this.detector.expect(route.address, longPollMs, isProbed, startMs);
      const needsConnectionTest = isLong && !isProbed;
      // An abandoned call must cause no more queries, and its late response is no sample.
      const fail = (error: TrilogError) => {
        reject(error);
        forget();
      };
      const pending = { route, expected, isLong, needsConnectionTest, fail };
      this.pending.add(pending);
      this.calmUntilMs = Math.min(this.calmUntilMs, this.calmUntilMsOf(pending));
      if (isLong) this.witnesses?.recordPoll();
      const dueMs = this.detector.isReported(route.address) ? startMs : expected.overdueAtMs;
      if (this.timerDueMs > dueMs) this.cancelCheck();
      const longestMs = this.probes === null ? Infinity : this.nextCheckDelayMs(startMs, true);
      this.scheduleCheck(Math.min(dueMs - startMs, longestMs));
      const forget = () => {
        if (!this.pending.delete(pending)) return;
        // The next check may be far off, and a later suspicion must begin with frequent queries.
        if (this.suspectSinceMs !== null && !this.hasSuspect(this.clock.monotonicMs())) {
          this.endSuspicion();
        }
        endProbes?.();
        if (isLong && !this.isClosed) this.witnesses?.recordPoll();
      };
      call.then((response) => {
        const isAbandoned = !this.pending.has(pending);
        this.detector.recordResponse(expected, isAbandoned, this.clock.monotonicMs());
        resolve(response);
      }, reject).finally(forget);
    });
  }

  close(): void {
    this.isClosed = true;
    this.cancelCheck();
    this.pending.clear();
    this.witnesses?.close();
  }

  private polledServers(): ReturnType<WitnessedPolls["servers"]> {
    const polled = new Set<string>();
    const others = new Set<string>();
    for (const { route, isLong } of this.pending) {
      const replicas = isLong ? this.routing.otherReplicaAddresses(route) : [];
      // Fewer replicas cannot elect another leader.
      if (replicas.length < 2) continue;
      polled.add(route.address);
      for (const address of replicas) others.add(address);
    }
    return { polled, others };
  }

  private calmUntilMsOf({ expected: { address, isProbed, overdueAtMs } }: PendingRequest): number {
    return isProbed && !this.detector.isReported(address) ? overdueAtMs : -Infinity;
  }

  private cancelCheck(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  private scheduleCheck(delayMs: number): void {
    if (this.timer !== null) return;
    const { clock } = this;
    this.timerDueMs = clock.monotonicMs() + delayMs;
    this.timer = clock.after(delayMs, () => {
      this.timer = null;
      const nowMs = clock.monotonicMs();
      const isCalm = this.isCalm(nowMs);
      if (isCalm) this.endSuspicion();
      else if (nowMs - this.timerDueMs < MAX_CHECK_DELAY_MS) this.check();
      if (this.pending.size === 0) return;
      this.scheduleCheck(this.nextCheckDelayMs(nowMs, isCalm));
      this.probes?.send(nowMs);
    });
  }

  private nextCheckDelayMs(nowMs: number, isCalm: boolean): number {
    if (isCalm) {
      return this.clock.sharedDelay?.(PROBED_CHECK_INTERVAL_MS) ?? PROBED_CHECK_INTERVAL_MS;
    }
    if (this.probes !== null) return CHECK_INTERVAL_MS;
    let dueMs = Infinity;
    for (const { expected } of this.pending) {
      const suspectAtMs = this.detector.suspectAtMs(expected);
      const nextQueryMs = this.lastQueryMs + this.queryDelayMs;
      dueMs = Math.min(dueMs, suspectAtMs > nowMs ? suspectAtMs : nextQueryMs);
    }
    return Math.max(CHECK_INTERVAL_MS, dueMs - nowMs);
  }

  /**
   * Returns whether all requests are probed and none is about to be suspect. It rarely examines
   * them, because a process with many idle queues has a long poll for each.
   */
  private isCalm(nowMs: number): boolean {
    const horizonMs = nowMs + PROBED_CHECK_INTERVAL_MS;
    const areProbesAnswered = this.probes !== null && !this.detector.hasUnansweredProbes;
    if (this.calmUntilMs > horizonMs && areProbesAnswered) return true;
    const all = [...this.pending];
    this.calmUntilMs = all.reduce(
      (least, one) => Math.min(least, this.calmUntilMsOf(one)),
      Infinity,
    );
    return all.every(({ expected }) =>
      expected.isProbed && this.detector.suspectAtMs(expected) > horizonMs
    );
  }

  private hasSuspect(nowMs: number): boolean {
    for (const { expected } of this.pending) {
      if (nowMs >= this.detector.suspectAtMs(expected)) return true;
    }
    return false;
  }

  private endSuspicion(): void {
    this.suspectSinceMs = null;
    this.queryDelayMs = 0;
  }

  /**
   * Queries one other replica of each partition whose leader is suspect, and rotates through the
   * replicas.
   */
  private check(): void {
    const nowMs = this.clock.monotonicMs();
    this.testOverdueConnections(nowMs);
    if (!this.isDue(nowMs)) return;
    const queries = new Map<string, PendingRequest[]>();
    for (const pending of this.pending) {
      if (nowMs < this.detector.suspectAtMs(pending.expected)) continue;
      const others = this.routing.otherReplicaAddresses(pending.route);
      if (others.length === 0) continue;
      const broker = others[this.round % others.length];
      if (nowMs < (this.nextQueryMs.get(broker) ?? nowMs)) continue;
      const batch = queries.get(broker) ?? [];
      batch.push(pending);
      queries.set(broker, batch);
    }
    this.round += 1;
    for (const [broker, batch] of queries) void this.queryLeaders(broker, batch);
  }

  private testOverdueConnections(nowMs: number): void {
    const brokers = new Set<string>();
    for (const pending of this.pending) {
      if (!pending.needsConnectionTest || nowMs < pending.expected.overdueAtMs) continue;
      pending.needsConnectionTest = false;
      brokers.add(pending.route.address);
    }
    this.testConnections(brokers);
  }

  /**
   * The response does not matter. The reset of a connection fails all of its calls, and a timeout
   * makes it stale, which an abandoned long poll would do only at its end.
   */
  private testConnections(brokers: ReadonlySet<string>): void {
    for (const broker of brokers) {
      callMethod(this.caller, broker, leadersMethod, { groups: [] }, QUERY_TIMEOUT_MS)
        .catch(ignoreBecause("the call only tests the connection"));
    }
  }

  /** Returns whether a request is suspect and the next query is due. */
  private isDue(nowMs: number): boolean {
    if (!this.hasSuspect(nowMs)) {
      this.endSuspicion();
      return false;
    }
    this.suspectSinceMs ??= nowMs;
    if (nowMs - this.lastQueryMs < this.queryDelayMs) return false;
    this.lastQueryMs = nowMs;
    const queriesFrequently = nowMs - this.suspectSinceMs < FREQUENT_QUERY_PERIOD_MS;
    this.queryDelayMs = queriesFrequently
      ? 0
      : Math.min(QUERY_BACKOFF.longestMs, 2 * this.queryDelayMs || QUERY_BACKOFF.firstMs);
    return true;
  }

  private async queryLeaders(broker: string, suspects: readonly PendingRequest[]): Promise<void> {
    const routes = new Map(suspects.map(({ route }) => [route.raftGroupId, route]));
    const request = { groups: [...routes.values()] };
    const startMs = this.clock.monotonicMs();
    // A new connection takes several round trips, even to an idle broker.
    const mustConnect = this.caller.isConnected?.(broker) === false;
    let mayBeBusy = true;
    this.nextQueryMs.set(broker, Infinity);
    try {
      const { leaders } = await callMethod(
        this.caller,
        broker,
        leadersMethod,
        request,
        QUERY_TIMEOUT_MS,
      );
      if (mustConnect) mayBeBusy = false;
      const byGroup = new Map(leaders.map((leader) => [leader.raftGroupId, leader]));
      const abandoned = new Set<string>();
      for (const { route, isLong, fail } of suspects) {
        const reported = byGroup.get(route.raftGroupId);
        if (reported?.address === route.address) continue;
        mayBeBusy = false;
        if (reported === undefined) continue;
        if (this.routing.recordLeader(route.raftGroupId, reported.address, reported.term)) {
          fail(leaderMovedError(route));
          if (isLong && this.caller.isConnected?.(route.address)) abandoned.add(route.address);
        }
      }
      this.testConnections(abandoned);
    } catch {
      // The next check queries another replica.
    }
    const endMs = this.clock.monotonicMs();
    const excessMs = Math.min(endMs - startMs, QUERY_TIMEOUT_MS) - CHECK_INTERVAL_MS;
    if (!mayBeBusy || excessMs <= 0) this.nextQueryMs.delete(broker);
    else this.nextQueryMs.set(broker, endMs + BUSY_PAUSE_FACTOR * excessMs);
  }
}

function leaderMovedError({ address }: Route): TrilogError {
  const message =
    `Cannot reach ${address}: it does not answer, and another broker is now the leader`;
  return new TrilogError("deadline_exceeded", message);
}
