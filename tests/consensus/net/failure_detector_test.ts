/** Each of these tests checks one rule of the failure detector, on both sides of its threshold. */

import { assertEquals, assertThrows } from "@std/assert";
import { AssertionError } from "../../../lib/base/assert.ts";
import { FailureDetector } from "../../../lib/consensus/net/failure_detector.ts";

const SERVER = "b1:1";
const OTHER = "b2:1";

/** Returns a detector whose handshake with `SERVER` ended at time 0. */
function connected(handshakeMs = 0): FailureDetector {
  const detector = new FailureDetector();
  detector.recordDial(SERVER, -handshakeMs);
  detector.recordHandshake(SERVER, 0);
  return detector;
}

/** Returns the verdicts on a connection with pending calls, at each of the times. */
function verdictsAt(detector: FailureDetector, ...times: number[]): string[] {
  return times.map((nowMs) => detector.verdictOn(SERVER, true, nowMs));
}

/** Records the timeout of a call, and returns the verdict at that moment. */
function timeOut(detector: FailureDetector, calledAtMs: number, nowMs: number): string {
  detector.recordTimeout(SERVER, calledAtMs, nowMs);
  return verdictsAt(detector, nowMs)[0];
}

/** Returns the time from which a request that is sent at time 0 makes its server suspected. */
function suspectAtMs(detector: FailureDetector, { longPollMs = 0, isProbed = false } = {}): number {
  return detector.suspectAtMs(detector.expect(SERVER, longPollMs, isProbed, 0));
}

/** Returns the time for which the client waits after one response that took `tookMs`. */
function patienceAfter(tookMs: number, { longPollMs = 0, isProbed = false, isAbandoned = false }) {
  const detector = new FailureDetector();
  detector.recordResponse(detector.expect(OTHER, longPollMs, isProbed, 0), isAbandoned, tookMs);
  return suspectAtMs(detector);
}

const PROBED_POLL = { longPollMs: 40_000, isProbed: true };

Deno.test("a server is unresponsive if it is silent throughout a call of a second", () => {
  assertEquals(timeOut(connected(), 100, 1_099), "usable");
  assertEquals(timeOut(connected(), 100, 1_100), "unresponsive");
});

Deno.test("a server that sent any frame during a call is not unresponsive at its timeout", () => {
  const verdicts = [99, 100].map((heardAtMs) => {
    const detector = connected();
    detector.recordFrame(SERVER, heardAtMs);
    return timeOut(detector, 100, 1_100);
  });
  assertEquals(verdicts, ["unresponsive", "usable"]);
});

Deno.test("a slow handshake excuses twenty times as much silence", () => {
  assertEquals(timeOut(connected(75), 0, 1_499), "usable");
  assertEquals(timeOut(connected(75), 0, 1_500), "unresponsive");
});

Deno.test("no handshake excuses more than eight seconds of silence", () => {
  assertEquals(timeOut(connected(3_000), 0, 7_999), "usable");
  assertEquals(timeOut(connected(3_000), 0, 8_000), "unresponsive");
});

Deno.test("the silence of long calls adds up, and a short call does not begin it", () => {
  const verdicts = [1_000, 999].map((firstMs) => {
    const detector = connected(100);
    timeOut(detector, 0, firstMs);
    return timeOut(detector, 1_000, 2_000);
  });
  assertEquals(verdicts, ["unresponsive", "stale"]);
});

Deno.test("a connection is stale two seconds after the start of its first call that timed out", () => {
  const detector = connected();
  timeOut(detector, 100, 150);
  timeOut(detector, 200, 250);
  assertEquals(verdictsAt(detector, 2_099, 2_100), ["usable", "stale"]);
});

Deno.test("after a call that another response overtook, staleness counts from that response", () => {
  const detector = connected();
  detector.recordFrame(SERVER, 400);
  timeOut(detector, 100, 600);
  assertEquals(verdictsAt(detector, 2_399, 2_400), ["usable", "stale"]);
});

Deno.test("a slow handshake also delays staleness", () => {
  const detector = connected(150);
  timeOut(detector, 0, 50);
  assertEquals(verdictsAt(detector, 2_999, 3_000), ["usable", "stale"]);
});

Deno.test("a connection without calls is stale a minute after its last frame", () => {
  const detector = connected();
  detector.recordFrame(SERVER, 500);
  const verdicts = [60_499, 60_500].map((now) => detector.verdictOn(SERVER, false, now));
  assertEquals(verdicts, ["usable", "stale"]);
});

Deno.test("the idle time of a new connection counts from its dial", () => {
  const detector = connected();
  detector.recordDial(SERVER, 500);
  detector.recordHandshake(SERVER, 510);
  const verdicts = [60_499, 60_500].map((now) => detector.verdictOn(SERVER, false, now));
  assertEquals(verdicts, ["usable", "stale"]);
});

Deno.test("a connection on which a long poll waits stays usable however long it is silent", () => {
  assertEquals(verdictsAt(connected(), 3_600_000), ["usable"]);
});

for (const [event, record] of [["frame", "recordFrame"], ["handshake", "recordHandshake"]]) {
  Deno.test(`a ${event} refutes all earlier timeouts`, () => {
    const detector = connected();
    assertEquals(timeOut(detector, 0, 1_000), "unresponsive");
    detector[record](SERVER, 1_001);
    assertEquals(verdictsAt(detector, 1_001, 50_000), ["usable", "usable"]);
  });
}

Deno.test("the timeouts at one server do not count against another", () => {
  const detector = connected();
  detector.recordDial(OTHER, 0);
  detector.recordTimeout(OTHER, 0, 5_000);
  assertEquals(verdictsAt(detector, 5_000), ["usable"]);
});

Deno.test("a server is suspected 150 ms after the time for which a request asked it to wait", () => {
  const detector = new FailureDetector();
  assertEquals([suspectAtMs(detector), suspectAtMs(detector, { longPollMs: 500 })], [150, 650]);
});

Deno.test("a response adds a tenth of its latency to the average, which counts four times", () => {
  assertEquals(patienceAfter(100, {}), 150 + 4 * 10);
});

Deno.test("one latency counts as 250 ms at most", () => {
  assertEquals([250, 9_000].map((tookMs) => patienceAfter(tookMs, {})), [250, 250]);
});

Deno.test("only the time beyond the wait of a poll is latency", () => {
  assertEquals([400, 600].map((tookMs) => patienceAfter(tookMs, { longPollMs: 500 })), [150, 190]);
});

Deno.test("the latency of an abandoned request or of a probed poll is left out", () => {
  assertEquals(patienceAfter(100, { isAbandoned: true }), 150);
  assertEquals(patienceAfter(100, { isProbed: true }), 150);
});

Deno.test("a request keeps the patience with which it was sent", () => {
  const detector = new FailureDetector();
  const expected = detector.expect(SERVER, 0, false, 0);
  detector.recordResponse(detector.expect(SERVER, 0, false, 0), false, 100);
  assertEquals(detector.suspectAtMs(expected), 150);
});

Deno.test("a poll at a server that answers its probes may end a second late", () => {
  assertEquals(suspectAtMs(new FailureDetector(), PROBED_POLL), 41_000);
});

Deno.test("a probed server is suspected when its first unanswered probe is overdue", () => {
  const detector = new FailureDetector();
  detector.recordProbe(SERVER, 700);
  detector.recordProbe(SERVER, 4_700);
  assertEquals([suspectAtMs(detector, PROBED_POLL), detector.hasUnansweredProbes], [850, true]);
});

Deno.test("an unanswered probe does not concern a request that is not probed", () => {
  const detector = new FailureDetector();
  detector.recordProbe(SERVER, 0);
  assertEquals(suspectAtMs(detector, { longPollMs: 500 }), 650);
});

Deno.test("the response to a probe ends its suspicion", () => {
  const detector = new FailureDetector();
  detector.recordProbe(SERVER, 700);
  detector.clearProbes(SERVER);
  assertEquals([suspectAtMs(detector, PROBED_POLL), detector.hasUnansweredProbes], [41_000, false]);
});

Deno.test("a reported server is suspected at once, and no other is", () => {
  const times = [SERVER, OTHER].map((reported) => {
    const detector = new FailureDetector();
    detector.recordReport(reported, 0);
    return suspectAtMs(detector);
  });
  assertEquals(times, [-Infinity, 150]);
});

Deno.test("a response refutes a report unless its request was sent before that report", () => {
  const reported = [99, 100].map((sentAtMs) => {
    const detector = new FailureDetector();
    detector.recordReport(SERVER, 100);
    detector.recordResponse(detector.expect(SERVER, 0, false, sentAtMs), false, 200);
    return detector.isReported(SERVER);
  });
  assertEquals(reported, [true, false]);
});

Deno.test("a report ends when no witness names its server any longer", () => {
  const detector = new FailureDetector();
  for (const address of [SERVER, OTHER]) detector.recordReport(address, 0);
  assertEquals(detector.retainReports([OTHER]), [SERVER]);
  assertEquals([detector.isReported(SERVER), detector.isReported(OTHER)], [false, true]);
});

Deno.test("a local report lasts for as long as its source says, despite responses", () => {
  const silent = new Set([SERVER]);
  const detector = new FailureDetector((address) => silent.has(address));
  detector.recordResponse(detector.expect(SERVER, 0, false, 0), false, 0);
  assertEquals(suspectAtMs(detector), -Infinity);
  silent.clear();
  assertEquals(suspectAtMs(detector), 150);
});

Deno.test("a suspicion leaves the connection usable", () => {
  const detector = connected();
  detector.recordReport(SERVER, 0);
  detector.recordProbe(SERVER, 0);
  assertEquals(verdictsAt(detector, 50_000), ["usable"]);
});

Deno.test("evidence about a connection that was never dialled is a bug", () => {
  assertThrows(() => connected().recordFrame(OTHER, 0), AssertionError, "begins with its dial");
});
