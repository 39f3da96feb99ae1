/** These tests run generated handlers with the library of release 0.5.0, and then with this build's. */

import { assert, assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { findModernPython, pythonWithTools } from "../../tools/harness/python_tools.ts";
import { problemOf } from "../coordinator/workflows/generated/judge.ts";
import { MemoryJob } from "../coordinator/workflows/generated/memory_job.ts";
import { mistakesOf } from "../coordinator/workflows/generated/mistakes.ts";
import { flattened, generateProgram, isRace } from "../coordinator/workflows/generated/programs.ts";
import { inPython, judgeCases } from "../coordinator/workflows/generated/sweep.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { hasSources, LEVEL_4_RELEASE, sourcesOf } from "./builds.ts";

const ignore = !hasSources(LEVEL_4_RELEASE);
const PROGRAMS = Array.from(
  { length: sweepSize({ sample: 150, full: 2_000 }) },
  (_, seed) => generateProgram(seed, { isReleased: true }),
).filter(({ body }) => mistakesOf(body).length === 0);

async function releasedLibrary() {
  const folder = join(await sourcesOf(LEVEL_4_RELEASE), "lib/queue/client");
  const load = (file: string) => import(toFileUrl(join(folder, file)).href);
  return Object.assign(
    {},
    ...await Promise.all(["job.ts", "job_steps.ts", "queue_worker.ts"].map(load)),
  );
}

/** Returns the jobs that 0.5.0 has suspended, at their first wait and at a wait at each point. */
async function suspendedJobs({ insertsWaits }) {
  const library = await releasedLibrary();
  const jobs = [];
  for (const program of PROGRAMS) {
    const probe = new MemoryJob(program, null);
    await probe.run();
    const waits = [...probe.interpreter.possible.values()].filter(({ kind }) => kind === "wait");
    for (const interruption of [null, ...insertsWaits ? waits : []]) {
      const job = new MemoryJob(program, interruption);
      const { state } = await job.run({ library, isUntilSuspended: true });
      if (state === "suspended") jobs.push({ program, interruption, job });
    }
  }
  assert(jobs.length > PROGRAMS.length / 4, `only ${jobs.length} jobs are suspended`);
  return jobs;
}

Deno.test(
  "handlers that worked with 0.5.0 keep their results, steps and messages",
  { ignore },
  async () => {
    const library = await releasedLibrary();
    let compared = 0;
    for (const program of PROGRAMS) {
      const before = await new MemoryJob(program, null).run({ library });
      if (problemOf(program, [], null, before) !== null) continue;
      const after = await new MemoryJob(program, null).run();
      // How far the loser of a race gets depends on timing.
      const hasRace = flattened(program.body).some(isRace);
      const comparable = ({ result, steps, messages }) =>
        hasRace ? result : [result, steps, messages.toSorted()];
      assertEquals(problemOf(program, [], null, after), null, `seed ${program.seed}`);
      assertEquals(comparable(after), comparable(before), `seed ${program.seed}`);
      compared += 1;
    }
    assert(compared > PROGRAMS.length / 2, `only ${compared} programs worked`);
  },
);

Deno.test("jobs that 0.5.0 has suspended resume correctly", { ignore }, async () => {
  for (const { program, interruption, job } of await suspendedJobs({ insertsWaits: true })) {
    const problem = problemOf(program, [], interruption, await job.run());
    assertEquals(problem, null, `seed ${program.seed}, at ${interruption?.point}`);
  }
});

Deno.test("jobs that 0.5.0 has suspended resume correctly in Python", {
  ignore: ignore || findModernPython() === null,
}, async () => {
  const cases = (await suspendedJobs({ insertsWaits: false })).map(({ program, job }) => {
    const start = { ...job.record, winners: job.interpreter.winners };
    return { program, isInterrupted: false, start };
  });
  assertEquals((await judgeCases(inPython(await pythonWithTools()), cases)).problems, []);
});
