/** These mutants affect how a client decides that a server is unresponsive. */

import type { Mutant } from "./mutant.ts";

const DETECTOR = {
  file: "lib/consensus/net/failure_detector.ts",
  killers: ["tests/consensus/net/failure_detector_test.ts"],
};

const SLOW_LINK = {
  file: "lib/consensus/net/rpc_client.ts",
  killers: ["tests/consensus/net/slow_link_test.ts"],
};

export const failureDetectorMutants: readonly Mutant[] = [
  {
    name: "detector-ignores-other-responses",
    ...DETECTOR,
    find: "evidence.heardAtMs < calledAtMs && ",
    put: "",
    breaks: "One slow call closes a connection on which the other calls are answered.",
  },
  {
    name: "detector-ignores-slow-handshake",
    ...DETECTOR,
    find: "nowMs - timeouts.silentSinceMs >= evidence.excusedMs",
    put: "true",
    breaks: "Clients keep a busy server busy with new handshakes.",
  },
  {
    name: "detector-trusts-old-response",
    ...DETECTOR,
    find: "sentAtMs >= (this.reportedAtMs.get(address) ?? Infinity)",
    put: "true",
    breaks: "A response that was sent before a server went silent refutes the report about it.",
  },
  {
    name: "detector-misses-timeouts",
    file: "lib/consensus/net/rpc_client.ts",
    find: "this.detector.recordTimeout(this.address, call.calledAt, now);",
    put: "",
    breaks: "A connection to an unresponsive server is never replaced.",
    killers: ["tests/consensus/net/rpc_test.ts"],
    filter: "unresponsive",
  },
  {
    name: "later-requests-extend-stuck-call",
    ...SLOW_LINK,
    find: "if (call.endPosition <= position) continue;",
    put: "",
    breaks: "A call to a stuck partition never times out while other requests are moving.",
  },
  {
    name: "later-responses-extend-stuck-call",
    ...SLOW_LINK,
    find: "call.marker ??= transfer.sendMarker();",
    put: "call.marker = null;",
    breaks: "A call to a stuck partition never times out while other responses are arriving.",
  },
];
