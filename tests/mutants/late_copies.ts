/** These mutants let the late copy of a request take effect. */

import type { Mutant } from "./mutant.ts";

const killers = ["tests/protocol/late_copies/generated_slow_test.ts"];

export const lateCopyMutants: readonly Mutant[] = [
  {
    name: "abandoned-change-kept",
    file: "lib/base/requests/received_request.ts",
    find: "if (this.isAbandoned()) {",
    put: "if (false) {",
    breaks: "A server that has stalled carries out a change whose caller has gone.",
    filter: "at a stalled server",
    killers,
  },
  {
    name: "old-copy-accepted",
    file: "lib/base/requests/received_request.ts",
    find: "ageMs <= maxAgeMs && ",
    put: "",
    breaks: "A copy takes effect after its outcome has been evicted.",
    filter: "after eviction",
    killers,
  },
  {
    name: "outcomes-lost-in-snapshot",
    file: "lib/coordinator/machine.ts",
    find: "new OutcomeTable(stored.outcomes)",
    put: "new OutcomeTable()",
    breaks: "A coordinator that starts from a snapshot recognises no copy.",
    filter: "a refusal and a restart",
    killers,
  },
  {
    name: "young-outcome-evicted",
    file: "lib/coordinator/outcomes/outcome_table.ts",
    find: "added.timeMs - oldest.timeMs <= limits.minRequestMemoryMs",
    put: "false",
    breaks: "An outcome is evicted before its copies have expired.",
    filter: "filled the tables",
    killers,
  },
  {
    name: "route-response-not-stored",
    file: "lib/gateways/http/routes/stored_responses.ts",
    find: "if (!route.effect.isRecorded) return route;",
    put: "return route;",
    breaks: "The copy of a cancellation that has found no job cancels a newer one.",
    filter: "a retry in vain",
    killers,
  },
  {
    name: "abandoned-worker-configures",
    file: "lib/coordinator/service/work_group_service.ts",
    find: "call.received.admitChange()",
    put: "null",
    breaks: "The abandoned request of a worker reverts settings, or creates a deleted group.",
    filter: "at a stalled server",
    killers,
  },
];
