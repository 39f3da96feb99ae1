/**
 * PURE. The failure detector decides whether a server is unresponsive. A server that hangs or loses
 * power closes no connection, and a busy one looks the same for a while. The detector holds all
 * evidence and all thresholds. It has no timer and sends nothing: its callers record what they
 * observe, and act on its verdicts. The more a reaction costs, the more evidence its verdict needs.
 *
 * - A server is **suspected** if a response is overdue, a probe is unanswered, or another server
 *   reports it. The client then only asks the other replicas for their leader.
 * - A connection is **stale** if it has been silent for seconds since a call timed out, or has been
 *   idle for a minute. It is replaced before its next call.
 * - A server is **unresponsive** if a connection has been silent throughout a long call. The
 *   connection is closed at once, which fails all of its calls.
 *
 * These invariants hold:
 *
 * - Only the silence of a connection counts against it. A suspicion alone closes none.
 * - A frame or a new connection refutes all timeouts before it.
 * - No connection is given up for less silence than the duration of its handshake excuses.
 *
 * Connections are known by the dialled address, and suspicions by the advertised one. The two differ
 * behind a port mapping. All times are monotonic milliseconds.
 */

import { assert } from "../../base/assert.ts";

/** The timeout of a shorter call never shows that its server is unresponsive. */
export const UNRESPONSIVE_MS = 1_000;
/** After a call has been unanswered for this long, TCP may need over a second to resend it. */
const STALE_MS = 2_000;
/** A gateway may have forgotten a connection that has been idle for this long. */
const IDLE_MS = 60_000;
/**
 * A slow handshake shows that one side is busy, and another handshake would add to its load. Such a
 * connection may be silent for a multiple of that time.
 */
const EXCUSED_SILENCE = { handshakes: 20, longestMs: 8_000 };
/** A response is overdue after `baseMs` plus this many times the average latency. */
const PATIENCE = { baseMs: 150, latencies: 4 };
/** A long poll may end this much late while its server answers probes. */
const PROBED_PATIENCE_MS = 1_000;
/** The upper limit for one sample in the average latency, and the weight of the latest sample. */
const LATENCY_SAMPLE = { longestMs: 250, weight: 0.1 };

export type ConnectionVerdict = "usable" | "stale" | "unresponsive";

/** A request whose response is awaited. {@link FailureDetector.expect} creates it. */
export interface ExpectedResponse {
  readonly address: string;
  readonly sentAtMs: number;
  /** The time for which the request asks the server to wait. */
  readonly longPollMs: number;
  /** Whether the server is probed for as long as the request waits. */
  readonly isProbed: boolean;
  readonly overdueAtMs: number;
}

/** The calls that have timed out on a connection since its last frame. */
interface Timeouts {
  /** The start of the earliest one. */
  sinceMs: number;
  /** The start of the earliest long one during which no frame arrived, or `Infinity`. */
  silentSinceMs: number;
  /** Whether the silence had outlasted its excuse when such a long call timed out. */
  areConclusive: boolean;
}

/** The evidence about the current or last connection to one address. */
interface ConnectionEvidence {
  dialledAtMs: number;
  heardAtMs: number;
  excusedMs: number;
  timeouts: Timeouts | null;
}

export class FailureDetector {
  private readonly connections = new Map<string, ConnectionEvidence>();
  /** The time of the first probe since its last response, for each server that has one. */
  private readonly probedSinceMs = new Map<string, number>();
  /** The time of the latest report about each server, unless it has been refuted or withdrawn. */
  private readonly reportedAtMs = new Map<string, number>();
  private averageLatencyMs = 0;

  /** `isReportedLocally` is what this process observes as a server, which no response refutes. */
  constructor(private readonly isReportedLocally: (address: string) => boolean = () => false) {}

  recordDial(address: string, nowMs: number): void {
    const evidence = this.connections.get(address) ??
      { dialledAtMs: nowMs, heardAtMs: -Infinity, excusedMs: 0, timeouts: null };
    evidence.dialledAtMs = nowMs;
    this.connections.set(address, evidence);
  }

  recordHandshake(address: string, nowMs: number): void {
    const evidence = this.evidenceOf(address);
    const { handshakes, longestMs } = EXCUSED_SILENCE;
    evidence.excusedMs = Math.min(longestMs, handshakes * (nowMs - evidence.dialledAtMs));
    evidence.timeouts = null;
  }

  /** A part of a frame counts too. */
  recordFrame(address: string, nowMs: number): void {
    const evidence = this.evidenceOf(address);
    evidence.heardAtMs = nowMs;
    evidence.timeouts = null;
  }

  recordTimeout(address: string, calledAtMs: number, nowMs: number): void {
    const evidence = this.evidenceOf(address);
    const timeouts = evidence.timeouts ??= {
      sinceMs: Infinity,
      silentSinceMs: Infinity,
      areConclusive: false,
    };
    timeouts.sinceMs = Math.min(timeouts.sinceMs, calledAtMs);
    if (evidence.heardAtMs < calledAtMs && nowMs - calledAtMs >= UNRESPONSIVE_MS) {
      timeouts.silentSinceMs = Math.min(timeouts.silentSinceMs, calledAtMs);
      timeouts.areConclusive ||= nowMs - timeouts.silentSinceMs >= evidence.excusedMs;
    }
    assert(timeouts.sinceMs <= timeouts.silentSinceMs, "a silence begins with a recorded timeout");
  }

  /** Judges an open connection. `hasCalls` says whether any call on it is pending. */
  verdictOn(
    address: string,
    hasCalls: boolean,
    nowMs: number,
  ): ConnectionVerdict {
    const { dialledAtMs, heardAtMs, excusedMs, timeouts } = this.evidenceOf(address);
    if (timeouts?.areConclusive) return "unresponsive";
    const quietSinceMs = Math.max(heardAtMs, dialledAtMs);
    const isIdle = !hasCalls && nowMs - quietSinceMs >= IDLE_MS;
    const isStuck = timeouts !== null &&
      nowMs - Math.max(quietSinceMs, timeouts.sinceMs) >= Math.max(STALE_MS, excusedMs);
    return isIdle || isStuck ? "stale" : "usable";
  }

  /** Fixes the time at which the response to a request that is sent now will be overdue. */
  expect(address: string, longPollMs: number, isProbed: boolean, nowMs: number): ExpectedResponse {
    const overdueAtMs = nowMs + longPollMs + (isProbed ? PROBED_PATIENCE_MS : this.patienceMs);
    return { address, sentAtMs: nowMs, longPollMs, isProbed, overdueAtMs };
  }

  /**
   * A response refutes a report from before its request, which a broken link between two servers can
   * cause. The latency of an abandoned request is left out, because it would delay the next failover.
   */
  recordResponse(expected: ExpectedResponse, isAbandoned: boolean, nowMs: number): void {
    const { address, sentAtMs, longPollMs, isProbed } = expected;
    if (sentAtMs >= (this.reportedAtMs.get(address) ?? Infinity)) this.reportedAtMs.delete(address);
    const { longestMs, weight } = LATENCY_SAMPLE;
    const sampleMs = Math.min(nowMs - sentAtMs - longPollMs, longestMs);
    if (sampleMs >= 0 && !isProbed && !isAbandoned) {
      this.averageLatencyMs += (sampleMs - this.averageLatencyMs) * weight;
    }
    assert(
      this.averageLatencyMs >= 0 && this.averageLatencyMs <= longestMs,
      "the average latency lies within the range of its samples",
    );
  }

  recordProbe(address: string, nowMs: number): void {
    if (!this.probedSinceMs.has(address)) this.probedSinceMs.set(address, nowMs);
  }

  /** Call it when a server has answered a probe, or is no longer probed. */
  clearProbes(address: string): void {
    this.probedSinceMs.delete(address);
  }

  get hasUnansweredProbes(): boolean {
    return this.probedSinceMs.size > 0;
  }

  /** Records that another server has stopped hearing this one. */
  recordReport(address: string, nowMs: number): void {
    this.reportedAtMs.set(address, nowMs);
  }

  /** Keeps the reports about the given servers only, and returns those that are no longer reported. */
  retainReports(addresses: readonly string[]): string[] {
    const withdrawn = [...this.reportedAtMs.keys()].filter((one) => !addresses.includes(one));
    for (const address of withdrawn) this.reportedAtMs.delete(address);
    return withdrawn;
  }

  isReported(address: string): boolean {
    return this.reportedAtMs.has(address) || this.isReportedLocally(address);
  }

  /** Returns the time from which the server of a request is suspected, on the present evidence. */
  suspectAtMs({ address, isProbed, overdueAtMs }: ExpectedResponse): number {
    if (this.isReported(address)) return -Infinity;
    if (!isProbed) return overdueAtMs;
    return Math.min(overdueAtMs, (this.probedSinceMs.get(address) ?? Infinity) + this.patienceMs);
  }

  /** The time after which the response to a request that waits for nothing is overdue. */
  private get patienceMs(): number {
    return PATIENCE.baseMs + PATIENCE.latencies * this.averageLatencyMs;
  }

  private evidenceOf(address: string): ConnectionEvidence {
    const evidence = this.connections.get(address);
    assert(evidence !== undefined, "the evidence about a connection begins with its dial");
    return evidence;
  }
}
