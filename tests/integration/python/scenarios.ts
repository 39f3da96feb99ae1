/**
 * This module defines the scenarios that both libraries must pass. The input of a scenario's job is
 * a program, which is a list of instructions, and its result is the list of their values.
 * `interpreter.ts` and python/tests/scenarios.py interpret these programs.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { stepKeyOf } from "../../../lib/protocol/jobs/idempotency_key.ts";

/** The queues, each of which is named after the kind of handler that runs its jobs. */
export const QUEUES = ["typescript", "blocking", "asyncio"];

export interface Scenario {
  readonly name: string;
  readonly queue: string;
  readonly program: readonly object[];
  /** The signals that the caller sends after it has added the job. */
  readonly signals?: Readonly<Record<string, unknown>>;
  /** The result, or a function that derives it from the job's key, which is its first value. */
  readonly result?: unknown[] | ((jobKey: string) => unknown[]);
  readonly dead?: { readonly attempts: number; readonly error: RegExp };
}

const VALUE = { text: "ä😀\n", numbers: [1, -2.5, 2 ** 53 - 1], nothing: null, flag: false };
const step = (name: string, more = {}) => ({ do: "step", name, ...more });
const failOnce = { do: "fail", times: 1 };

/** The value of a plain step is the number of times that its function has run. */
const SCENARIOS: readonly Omit<Scenario, "queue">[] = [
  { name: "a value passes unchanged", program: [{ do: "value", value: VALUE }], result: [VALUE] },
  {
    name: "a failed attempt is retried",
    program: [failOnce, { do: "attempt" }],
    result: [null, [2, true]],
  },
  {
    name: "a job is dead after its last retry",
    program: [{ do: "fail", times: 9 }],
    dead: { attempts: 2, error: /^busy$/ },
  },
  {
    name: "a permanent error is not retried",
    program: [{ do: "reject" }],
    dead: { attempts: 1, error: /^hopeless$/ },
  },
  {
    name: "a release costs no attempt",
    program: [{ do: "release" }, { do: "attempt" }],
    result: [null, [1, false]],
  },
  {
    name: "a retry skips stored steps, and a new step resets the attempts",
    program: [step("a"), failOnce, step("b"), { do: "attempt" }],
    result: [1, null, 1, [1, false]],
  },
  {
    name: "a cursor outlasts an attempt",
    program: [{ do: "resume", name: "c" }],
    result: [2],
  },
  {
    name: "sleeps repeat no step",
    program: [step("a"), { do: "sleep", name: "b" }, { do: "until", name: "c" }],
    result: [1, null, null],
  },
  {
    name: "a wait returns one of its signals, or nothing after its timeout",
    program: [
      { do: "wait", name: "a", signals: ["yes", "no"] },
      { do: "wait", name: "b", signals: ["no"], seconds: 0.05 },
    ],
    signals: { no: VALUE },
    result: [{ name: "no", value: VALUE }, null],
  },
  {
    name: "a name cannot be used twice",
    program: [step("a"), step("a")],
    dead: { attempts: 2, error: /has used this name already/ },
  },
  {
    name: "a step cannot wait",
    program: [{ do: "nested", name: "a" }],
    dead: { attempts: 2, error: /a step cannot wait/ },
  },
  {
    name: "a value beyond the limit makes the job dead",
    program: [{ do: "large", name: "a" }],
    dead: { attempts: 1, error: /4,?194,?304/ },
  },
  {
    name: "messages are sent once",
    program: [step("a", { send: "sent" }), { do: "send", topic: "sent" }, failOnce],
    result: [1, null, null],
  },
  {
    name: "a step's key derives from the job's",
    program: [{ do: "key" }, step("ä 😀", { key: true })],
    result: (key) => [key, stepKeyOf(key, "ä 😀")],
  },
];

function childScenario(queue: string, children: string): Scenario {
  const programs = [[{ do: "parent" }, { do: "key" }, step("a", { key: true })], [{
    do: "reject",
  }]];
  return {
    name: `children in queue ${children} report their outcomes, and derive their keys`,
    queue,
    program: [{ do: "key" }, { do: "children", name: "all", queue: children, programs }],
    result(key) {
      const childKey = childKeyOf(key, "all", 0);
      const first = [queue, childKey, stepKeyOf(childKey, "a")];
      return [key, [["done", first, null], ["dead", null, "hopeless"]]];
    },
  };
}

function childKeyOf(parentKey: string, name: string, index: number): string {
  return stepKeyOf(`${stepKeyOf(parentKey, name)}-${index}`, "");
}

export function assertOutcome({ name, queue, result, dead }: Scenario, outcome, how: string): void {
  const label = `${name} (${how}, ${queue} works): ${JSON.stringify(outcome)}`;
  if (dead === undefined) {
    const expected = typeof result === "function" ? result(outcome.result?.[0]) : result;
    return assertEquals(outcome, { result: expected }, label);
  }
  assertEquals([outcome.state, outcome.attempts], ["dead", dead.attempts], label);
  assertMatch(outcome.error, dead.error, label);
}

export const ALL_SCENARIOS: readonly Scenario[] = QUEUES.flatMap((queue) => [
  ...SCENARIOS.map((scenario) => ({ ...scenario, queue })),
  ...QUEUES.map((children) => childScenario(queue, children)),
]);
