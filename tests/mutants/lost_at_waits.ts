/** These mutants lose a signal, a message, a result or a failure around a wait. The mix finds each. */

import type { Mutant } from "./mutant.ts";

const killers = ["tests/verify/sim/mix/approvals_slow_test.ts"];

export const lostAtWaitsMutants: readonly Mutant[] = [
  {
    name: "late-signal-is-not-held",
    file: "lib/coordinator/workflows/service/signal_service.ts",
    find: 'return job.isSuspended ? "refuses" : "undecided";',
    put: 'return "refuses";',
    breaks: "An approval that arrives while its reminder is sent is refused.",
    killers,
  },
  {
    name: "second-signal-is-dropped",
    file: "lib/coordinator/workflows/service/signal_service.ts",
    find: "const id = signalId ?? (queues ?",
    put: "const id = signalId ?? (false ?",
    breaks: "Of several signals with one name, one arrives.",
    killers,
  },
  {
    name: "message-stays-behind-a-wait",
    file: "lib/client/workflows/wait_calls.ts",
    find: "if (!attempt.hasSent || ",
    put: "if (true || ",
    breaks: "A request for approval leaves only after the approval.",
    killers,
  },
  {
    name: "replay-sends-a-message-again",
    file: "lib/client/workflows/sent_messages.ts",
    find: "if (this.ahead.has(wait)) this.attempt.drop();",
    put: "",
    breaks: "Every replay sends the messages again that have left before a wait.",
    killers,
  },
  {
    name: "omitted-results-stay-omitted",
    file: "lib/client/workflows/omitted_results.ts",
    find: "if (isPassed && !state.names.has(stepNameOf(wait, 1))) return stored;",
    put: "return stored;",
    breaks: "A parent lacks the results that its record had no room for.",
    killers,
  },
  {
    name: "failed-child-is-overlooked",
    file: "lib/client/workflows/wait_calls.ts",
    find: "state.childError = error;",
    put: "",
    breaks: "A parent ships an order although its child is dead.",
    killers,
  },
];
