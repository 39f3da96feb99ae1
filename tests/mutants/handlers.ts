/** These mutants make handlers with steps differ from ordinary code, in both libraries. */

import type { Mutant } from "./mutant.ts";

const STEPS = "lib/queue/client/steps";
const PYTHON = "python/src/trilog/_steps";
const COORDINATOR = "lib/queue/coordinator";
const filter = "a sample of generated handlers";
const KILLERS = {
  typescript: { killers: ["tests/queue/steps/generated_test.ts"], filter },
  python: { killers: ["tests/clients/python_handlers_test.ts"], filter },
};
const SAVES = {
  killers: ["tests/queue/http/step_routes_test.ts"],
  filter: "the messages of a save",
};
const HUNG_STEPS = {
  killers: ["tests/queue/steps/ordinary_code_test.ts"],
  filter: "certainly not needed",
};

type Edit = readonly [file: string, find: string, put: string];

/** Returns the mutants of one fault, for each library or form of a handler that can have it. */
function fault(
  name: string,
  breaks: string,
  edits: { typescript?: Edit; python?: Edit; asyncio?: Edit; threads?: Edit },
): Mutant[] {
  return Object.entries(edits).map(([form, [file, find, put]]) =>
    form === "typescript"
      ? { name, file: `${STEPS}/${file}`, find, put, breaks, ...KILLERS.typescript }
      : { name: `${form}-${name}`, file: `${PYTHON}/${file}`, find, put, breaks, ...KILLERS.python }
  );
}

export const handlerMutants: readonly Mutant[] = [
  {
    name: "ended-attempt-fails-without-a-turn",
    file: `${STEPS}/job_steps.ts`,
    find: "    if (this.host.job.endReason !== null) await this.order.turnOf(Infinity);\n",
    put: "",
    breaks: "After a cancellation, a loop that catches the errors of its steps freezes its worker.",
    killers: ["tests/queue/steps/hazards_test.ts"],
    filter: "errors of an ended attempt",
  },
  ...fault("race-changes-its-winner", "Stored steps return in the order of their calls.", {
    typescript: ["step_order.ts", "other.position < position", "true"],
    asyncio: ["task_order.py", "await self._await_turn(position)", "await self._await_turn(0)"],
    threads: ["thread_order.py", "self._await_turn(position)", "pass"],
  }),
  ...fault("writes-overtake-each-other", "A race's winner is not the step that was stored first.", {
    asyncio: ["task_order.py", "async with self._writing:", "if True:"],
  }),
  ...fault("wait-overtakes-retried-step", "A job is suspended before its failed step is retried.", {
    typescript: [
      "job_steps.ts",
      "      await this.idle();",
      "if (this.order.running.size > 0) await this.idle();",
    ],
    asyncio: ["task_order.py", "while self._note_caller() or for_wait:", "while self._running:"],
    threads: ["thread_order.py", "if self._is_parallel or for_wait:", "if self._running:"],
  }),
  ...fault("failure-overtakes-healthy-step", "A step runs twice because another one has failed.", {
    typescript: ["job_steps.ts", "if (this.order.isBusy)", `if ("output" in ending)`],
    python: ["steps.py", "else math.inf", "else 0"],
  }),
  ...fault("cancellation-drops-finished-step", "A step whose function has ended runs again.", {
    asyncio: ["task_order.py", "await asyncio.shield(task)", "await task"],
  }),
  ...fault("hung-loser-blocks-the-result", "A job keeps running after its handler has returned.", {
    python: ["steps.py", "LOSER_PATIENCE = 5.0", "LOSER_PATIENCE = math.inf"],
  }),
  {
    name: "hung-loser-blocks-the-result",
    file: `${STEPS}/job_steps.ts`,
    find: `this.phase === "returned" || race.hasLost`,
    put: "race.hasLost",
    breaks: "A job keeps running after its handler has returned.",
    ...HUNG_STEPS,
  },
  {
    name: "hung-loser-blocks-a-wait",
    file: `${STEPS}/race_watch.ts`,
    find: "() => won.add(resolve)",
    put: "() => {}",
    breaks: "A job keeps running instead of being suspended.",
    ...HUNG_STEPS,
  },
  ...fault("slow-step-taken-for-a-loser", "A wait leaves a slow step behind, which runs twice.", {
    typescript: ["job_steps.ts", "SUSPECTED_LOSER_PATIENCE_MS : Infinity", "0 : LOSER_PATIENCE_MS"],
  }),
  ...fault("step-outlasts-its-timeout", "A job keeps running for a step that a timer has beaten.", {
    typescript: ["job_steps.ts", "race.isRacing || ", ""],
    python: ["steps.py", "return SUSPECTED_LOSER_PATIENCE\n", "return math.inf\n"],
  }),
  {
    name: "returned-step-taken-for-a-loser",
    file: `${STEPS}/race_watch.ts`,
    find: `? "wrapper" : "other"`,
    put: `? "wrapper" : "wrapper"`,
    breaks: "A slow step runs twice because another branch has thrown.",
    killers: ["tests/queue/steps/ordinary_code_test.ts"],
    filter: "a slow step beside a branch",
  },
  ...fault("passed-deadline-kills-job", "A wait until a deadline fails when its job wakes.", {
    typescript: ["waits.ts", "Math.max(0, durationMs)", "durationMs"],
    python: ["waits.py", "0 if has_passed else ", ""],
  }),
  ...fault("catch-swallows-mistake", "A handler refunds an order after a mistake of usage.", {
    typescript: ["job_steps.ts", `error.code === "invalid_argument") {`, "false) {"],
    python: ["steps.py", `if error.code == "invalid_argument":`, "if False:"],
  }),
  ...fault("step-swallows-mistake", "A step that has caught its own mistake is stored.", {
    typescript: ["job_steps.ts", "?? error, mayBeInStep }", "?? error, mayBeInStep: false }"],
    python: ["steps.py", " and self._may_mistake_be_in_step:", " and False:"],
  }),
  ...fault("message-lost-behind-limiter", "The next wait discards the message of a step.", {
    typescript: [
      "message_scopes.ts",
      "undefined) return first;",
      "undefined) return this.attempt;",
    ],
    python: ["messages.py", "steps[0] if steps else self.attempt", "self.attempt"],
  }),
  ...fault(
    "unclear-message-goes-to-any-step",
    "A message depends on a step that did not send it.",
    {
      typescript: ["message_scopes.ts", "if (second === undefined) return", "return"],
      python: ["messages.py", "if len(steps) < 2:", "if True:"],
    },
  ),
  ...fault("handler-without-context", "A message from outside steps goes to a running step.", {
    typescript: ["message_scopes.ts", "context.run(this.attempt, handler)", "handler()"],
    python: ["messages.py", "_context.set(self.attempt)", "_context.set(None)"],
  }),
  ...fault("step-send-needs-context", "A step's own send does not know its step in a pool.", {
    typescript: ["job_steps.ts", "scope ?? this.scopes.implied()", "this.scopes.implied()"],
    python: ["steps.py", "scope or self.scopes.implied()", "self.scopes.implied()"],
  }),
  ...fault("save-omits-its-messages", "A cursor is stored without its messages.", {
    typescript: ["job_steps.ts", "return list;", "return new MessageList();"],
    python: ["steps.py", "{**fields, **sent}", "fields"],
  }),
  ...fault("cursor-loses-messages-silently", "A run discards a loop's messages without a word.", {
    typescript: ["message_scopes.ts", "if (count === 0) return;", "return;"],
    python: ["messages.py", "        if count:", "        if False:"],
  }),
  {
    name: "later-save-loses-its-messages",
    file: `${COORDINATOR}/service/step_service.ts`,
    find: "isRepeated && !request.sendsWithSave",
    put: "isRepeated",
    breaks: "Only the first save of a cursor sends its messages.",
    ...SAVES,
  },
  {
    name: "repeated-save-sends-again",
    file: `${COORDINATOR}/work_groups/steps/step_writes.ts`,
    find: "lastSave.sequence >= sequence",
    put: "lastSave.sequence > sequence",
    breaks: "A save whose response was lost sends its messages twice.",
    ...SAVES,
  },
];
