/** This module runs the releases of a history with the TypeScript library, on virtual time. */

import { AsyncLocalStorage } from "node:async_hooks";
import { textOf, utf8 } from "../../../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../../../lib/base/errors.ts";
import { sleep } from "../../../../../lib/base/time/clock.ts";
import { AttemptLog } from "../../../../../lib/client/logs/attempt_log.ts";
import { JobSteps } from "../../../../../lib/client/workflows/job_steps.ts";
import { readUnfinished } from "../../../../../lib/client/workflows/unfinished_jobs.ts";
import { Job } from "../../../../../lib/client/workers/job.ts";
import { startHandler } from "../../../../../lib/client/testing/local_queue.ts";
import { replayJobs } from "../../../../../lib/client/testing/replay_jobs.ts";
import { ReplayError } from "../../../../../lib/client/testing/replay_types.ts";
import { Interpreter } from "../interpreter.ts";
import { RETRIES } from "../judge.ts";
import { TurnClock } from "../turn_clock.ts";
import { programOf, type Release } from "./histories.ts";
import type { Library, Observer } from "./library.ts";

const LATENCY_MS = 1;
const FENCED = { status: "fenced", value: null, attempt: 0, error: null };
const MESSAGE = { topic: "q", partition: 0, offset: 0, timestampMs: 0, key: null, headers: [] };
const withoutContext = AsyncLocalStorage.snapshot();

/** Returns a job that notes each call. It passes the library's own promises on, as races need. */
function watched(job, note: Observer["note"]) {
  const wait = (method: string) => (name: string, argument) => {
    note(["call", name, argument.signals]);
    return job[method](name, argument);
  };
  return {
    sleep: wait("sleep"),
    waitFor: wait("waitFor"),
    children: wait("children"),
    send: job.send.bind(job),
    save: job.save.bind(job),
    saved(name: string) {
      note(["read cursor", name]);
      return job.saved(name);
    },
    waive(name: string) {
      note(["waive", name]);
      return job.waive(name);
    },
    step(name: string, run, options) {
      note(["call", name]);
      return job.step(name, async (step) => {
        note(["begun", name]);
        const value = await run(step);
        note(["effect", name]);
        return value;
      }, options);
    },
  };
}

function handlerOf(release: Release, clock: TurnClock, note: Observer["note"]) {
  return async (job) => {
    note(["version", job.version]);
    const view = watched(job, note);
    for (const name of release.waived) view.waive(name);
    const result = await new Interpreter(programOf(release, job.version), null, {
      clock,
      child: (input) => ({
        source: { queue: "parts", options: {}, encode: () => JSON.stringify(input), create() {} },
      }),
      signal: (_, name) => note(["signal", name]),
    }).handle(view);
    return job.data > 0 && job.version > 0 ? await job.restart(job.data - 1) : result;
  };
}

function declarationOf({ version }: Release) {
  return { version };
}

export const inTypeScript: Library = {
  async run(release, delivery, observer) {
    const clock = new TurnClock();
    let report = null;
    const end = ({ outcome, value, error, isMismatch }) => {
      const messages = job.steps.messages.map(({ value }) => textOf(value));
      const ending = { result: JSON.parse(value ?? "null"), error: error?.message, messages };
      report ??= { outcome, isMismatch, isCutOff: job.steps.mayHaveUnstoredEffects, ...ending };
      return Promise.resolve();
    };
    const store = async (call) => {
      await sleep(clock, LATENCY_MS);
      const response = report === null ? observer.write(call) : null;
      if (response?.status === "suspended") report = { outcome: "suspend" };
      await sleep(clock, LATENCY_MS);
      if (response === null) job.abort(new TrilogError("fenced", "Cannot continue the job"));
      else if (response.status === "suspended") job.markSuspended();
      else job.attempt = response.attempt;
      return response ?? FENCED;
    };
    const context = { group: "q", retries: RETRIES, keepsResults: true };
    const logs = { logOf: () => new AttemptLog(clock, () => ({ add() {}, end() {} })) };
    const message = { ...MESSAGE, ...delivery, value: utf8(delivery.input) };
    const job = new Job(message, context, end, () => {}, logs);
    const host = { ...delivery, clock, job, workerVersion: release.version, store, warn() {} };
    job.steps = new JobSteps({ ...host, guardsLibraryEntries: true }, delivery.steps);
    const handler = handlerOf(release, clock, observer.note);
    withoutContext(() =>
      startHandler({ name: "q", declared: declarationOf(release), handler }, job)
    );
    await clock.run();
    return report;
  },

  async replay(release, jobs, note) {
    const clock = new TurnClock();
    const detailsOf = ({ input }, at: number) => ({
      ...MESSAGE,
      address: `q/0/${at}`,
      id: null,
      value: utf8(`${input}`),
    });
    const client = {
      jobs: () => ({ list: () => Promise.resolve({ jobs: jobs.map(detailsOf), next: null }) }),
      partitionRequest: (_topic, _partition, _method, { address }) =>
        Promise.resolve(jobs[address.offset].timeline),
    };
    const workflow = {
      name: "q",
      declared: declarationOf(release),
      surroundings: { clock, warn() {} },
      unfinished: (warn) => readUnfinished(client, "q", warn),
    };
    const replaying = replayJobs(workflow, handlerOf(release, clock, note)).then(
      ({ jobs }) => ({ hasFailed: false, jobs }),
      (error) =>
        error instanceof ReplayError ? { hasFailed: true, ...error.report } : Promise.reject(error),
    );
    return (await Promise.all([replaying, clock.run()]))[0];
  },
};
