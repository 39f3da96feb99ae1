/**
 * This module derives a run of an ordered group from a seed. Its few jobs compete for two keys, and
 * a restart, a restore or a rise of the feature level may follow any step.
 */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../../lib/base/levels.ts";
import { Prng } from "../../../../lib/base/prng.ts";
import { type ModelRun, runModel, type Verdict } from "./model_run.ts";
import { type Script, type Step, SUCCEED } from "./workers.ts";

const STEPS = 16;
/** A delay that only an operator ends. */
const LONG_MS = 600_000;
const OUTCOMES: readonly Step["outcome"][] = [
  { kind: "reject", error: "bad" },
  { kind: "reject", error: "bad" },
  { kind: "retry", delayMs: LONG_MS },
  { kind: "release", delayMs: LONG_MS },
  { kind: "done" },
];

export function runOrderedSeed(seed: number): Promise<Verdict> {
  const random = new Prng(seed);
  const level = random.pick([SERVED_LEVEL, HIGHEST_LEVEL, HIGHEST_LEVEL]);
  return runModel({ seed, level, settings: { ordered: true } }, async (run) => {
    let mayRise = level < HIGHEST_LEVEL;
    run.startWorker("library", { concurrency: 2 });
    for (let count = 0; count < STEPS; count += 1) {
      await step(run, random);
      await run.sleep(random.pick([0, 300, 300]));
      if (!random.chance(0.25)) continue;
      if (mayRise && random.chance(0.5)) {
        mayRise = false;
        await run.upgrade();
      } else if (random.chance(0.7)) await run.fail("coordinator");
      else {
        await run.audit();
        await run.moveByBackup();
        run.startWorker("library", { concurrency: 2 });
      }
      await run.recover();
    }
  });
}

async function step(run: ModelRun, random: Prng): Promise<void> {
  const jobs = [...run.history.jobs.values()].filter(({ address }) => address !== null);
  if (jobs.length < 3 || random.chance(0.4)) {
    const request = {
      key: random.pick(["a", "a", "a", "b"]),
      delayMs: random.pick([0, 0, 0, 2_500, LONG_MS]),
    };
    await run.send("library", request, scriptOf(random));
  } else if (random.chance(0.35)) {
    await run.act("library", "revive", jobs, (operator) => operator.revive());
  } else {
    const job = random.pick(jobs);
    const target = { address: job.address! };
    await run.act("library", "retry", [job], (operator) => operator.act("retry", target));
  }
}

function scriptOf(random: Prng): Script {
  const steps = [0, 1].map(() => ({ forMs: 20, outcome: random.pick(OUTCOMES) }));
  return (runs) => steps[runs] ?? SUCCEED;
}
