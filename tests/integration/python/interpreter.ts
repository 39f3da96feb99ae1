/** This module is TypeScript's side of `scenarios.ts`. It runs the programs, and adds their jobs. */

import { type Client, JobFailedError, PermanentError } from "../../../lib/client/mod.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";
import type { Scenario } from "./scenarios.ts";

const SETTINGS = { retries: 1, backoffMs: 0 };
const runs = new Map<string, number>();

function count(job, name: string): number {
  const key = `${job.address} ${name}`;
  return runs.set(key, (runs.get(key) ?? 0) + 1).get(key)!;
}

function instructionsOf(client: Client, job) {
  return {
    value: ({ value }) => value,
    attempt: () => [job.attempt, job.isLastAttempt],
    key: () => job.idempotencyKey,
    parent: () => job.parent?.group,
    fail({ times }) {
      if (count(job, "fail") <= times) throw new Error("busy");
    },
    reject: () => Promise.reject(new PermanentError("hopeless")),
    release: () => count(job, "release") === 1 ? job.release({ in: 0 }) : null,
    step: ({ name, key, send }) =>
      job.step(name, ({ idempotencyKey }) => {
        if (send) job.send(send, { from: name });
        return key ? idempotencyKey : count(job, name);
      }),
    large: ({ name }) => job.step(name, () => "x".repeat(4_200_000)),
    nested: ({ name }) => job.step(name, () => job.sleep("inner", 1_000)),
    resume: ({ name }) =>
      job.step("rows", async () => {
        await job.save(name, (job.saved(name) ?? 0) + 1);
        if (count(job, name) === 1) throw new Error("busy");
        return job.saved(name);
      }),
    sleep: ({ name }) => job.sleep(name, 50),
    until: ({ name }) => job.sleepUntil(name, new Date("2020-01-01")),
    wait: ({ name, signals, seconds = Infinity }) =>
      job.waitFor(name, { signals, timeoutMs: 1_000 * seconds }),
    async children({ name, queue, programs }) {
      const children = programs.map((program) => client.queue(queue, SETTINGS).child(program));
      const outcomes = await job.children(name, children);
      return outcomes.map(({ state, result, error }) => [state, result, error]);
    },
    send: ({ topic }) => job.send(topic, { from: "the end" }),
  };
}

function interpreterOf(client: Client) {
  return async (job) => {
    const [instructions, values] = [instructionsOf(client, job), []];
    for (const instruction of job.data) {
      values.push(await instructions[instruction.do](instruction));
    }
    return values;
  };
}

export function startInterpreter(client: Client) {
  const options = { concurrency: 10, onError() {} };
  return client.queue("typescript", SETTINGS).process(interpreterOf(client), options);
}

/** Runs a scenario without a server, where TypeScript stands in for Python's handlers of children. */
export async function localOutcomeOf(client: Client, { queue, program, signals = {} }: Scenario) {
  const handler = interpreterOf(client);
  const { state, result, errors } = await runJob(client.queue(queue, SETTINGS), handler, program, {
    signals: Object.entries(signals).map(([name, value]) => ({ name, value })),
    children: { blocking: handler, asyncio: handler },
  });
  if (state === "done") return { result };
  return { state, attempts: errors.length, error: errors.at(-1)?.message };
}

export async function outcomeOf(client: Client, { queue, program, signals = {} }: Scenario) {
  const job = await client.queue(queue).add(program);
  for (const [name, value] of Object.entries(signals)) await job.signal(name, value);
  try {
    return { result: await job.result({ timeoutMs: 120_000 }) };
  } catch (thrown) {
    if (!(thrown instanceof JobFailedError)) throw thrown;
    return { state: thrown.state, attempts: thrown.attempts, error: thrown.lastError?.message };
  }
}
