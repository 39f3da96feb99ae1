/** This module adds the fields and rules of level 9 to the coordinator logs of level 8. */

import { NINTH_LEVEL } from "../../lib/base/stored_levels.ts";
import type { Prng } from "../../lib/base/prng.ts";
import type { GroupMachine } from "../../lib/coordinator/machine.ts";
import { emptyRecord, isRefusing, lifetimeOf } from "../../lib/coordinator/workflows/job_record.ts";
import type { JobRecord } from "../../lib/coordinator/workflows/job_record.ts";
import { EMPTY_STEPS } from "../../lib/protocol/backups/step_backups.ts";
import type { ValueReference } from "../../lib/protocol/jobs/large_values.ts";
import type { LogGenerator } from "./generated_logs.ts";
import {
  type CoordinatorAction,
  encode,
  onJob,
  WITH_STEPS,
  withField,
  work,
  writeOf,
} from "./level_5_coordinator_logs.ts";
import { COORDINATOR_LOGS as EIGHTH_LOGS } from "./level_8_coordinator_logs.ts";

/** Returns a reference to ten chunks in two ranges of offsets. */
function drawReference(random: Prng): ValueReference {
  const from = random.below(1_000);
  const bounds = [from, from + 4, from + 7, from + 13];
  return { id: `v${from}`, bytes: 300_000 + from, bounds };
}

function recordsOf(machine: GroupMachine): JobRecord[] {
  return machine.sharePartitionsOf(WITH_STEPS)
    .flatMap(({ number }) => [...machine.records.of(number)?.records.values() ?? []]);
}

/** A wait whose deadline has passed times out at once. */
const waitForSignal = onJob(["leased"], (random, job, timeMs) => {
  const wait = { kind: "signal", name: `payment ${random.below(2)}`, signals: ["paid"] } as const;
  const untilMs = timeMs + random.pick([0, 10_000]);
  const write = (refuseLate: boolean) => writeOf(job, { ...wait, untilMs, refuseLate });
  return withField("write.refuseLate", random.chance(0.8), false, write);
}, [WITH_STEPS]);

const storePage = onJob(["leased"], (random, job) => {
  const step = { kind: "step", name: `page ${random.below(3)}` } as const;
  if (random.chance(0.5)) return { bytes: encode(writeOf(job, { ...step, value: '"é"' })) };
  const write = (largeValue: ValueReference | null) => writeOf(job, { ...step, largeValue });
  return withField("write.largeValue", drawReference(random), null, write);
}, [WITH_STEPS]);

/** Some moves name another run of their job, or a step that has no value to replace. */
const moveValue: CoordinatorAction = (random, machine) => {
  const steps = recordsOf(machine).flatMap((record) =>
    record.steps.map((step) => ({ record, step }))
  );
  if (steps.length === 0) return null;
  const { record, step } = random.pick(steps);
  const { sharePartition, offset } = record;
  const restarts = lifetimeOf(record).restarts + Number(random.chance(0.1));
  const drawn = drawReference(random);
  const largeValue = { ...step.largeValue ?? drawn, bounds: drawn.bounds };
  const moved = { sharePartition, offset, restarts, name: step.name, largeValue };
  const feature = `movedValues of a ${step.largeValue ? "restored" : "stored"} value`;
  const move = (isMoved: boolean) =>
    work(({ steps }) => isMoved && steps.add("movedValues", moved));
  return withField(feature, true, false, move);
};

const restoreStep = onJob(["waiting"], (random, { sharePartition, offset }, timeMs) => {
  const times = { startedAtMs: timeMs, endedAtMs: timeMs, untilMs: null, runMs: 0 };
  const empty = { value: null, signals: null, signal: null, children: null, token: null };
  const later = { error: null, refuseLate: false, largeValue: null };
  const step = { kind: "step", name: "page 0", attempt: 1, ...times, ...empty, ...later };
  const wait = { ...step, kind: "signal", name: "payment 0", signals: ["paid"], untilMs: timeMs };
  const { id, bytes } = drawReference(random);
  const [name, value, plain] = random.pick(
    [["largeValue", { id, bytes }, step], ["refuseLate", true, wait]] as const,
  );
  return withField(`restore_steps.${name}`, { ...plain, [name]: value }, plain, (one) => ({
    kind: "restore_steps",
    topic: { topic: "restored", raftGroupId: "restored-0", restoreId: "restore" },
    page: {
      ...EMPTY_STEPS,
      group: WITH_STEPS,
      topic: WITH_STEPS,
      number: 0,
      records: [{ ...emptyRecord(sharePartition, offset), partition: 0, steps: [one] }],
    },
  }));
}, [WITH_STEPS]);

/** Level 8 accepts the same command, and also removes the results that a history has yet to copy. */
const expireResults: CoordinatorAction = (_random, _, { timeMs }) => ({
  bytes: encode({ kind: "expire_results", trustedMs: timeMs }),
  feature: "uncopied results",
});

export const COORDINATOR_LOGS: LogGenerator<GroupMachine> = {
  ...EIGHTH_LOGS,
  level: NINTH_LEVEL,
  actions: [
    ...EIGHTH_LOGS.actions,
    [16, waitForSignal],
    [24, storePage],
    [12, moveValue],
    [24, restoreStep],
    [6, expireResults],
  ],
  features: [
    "write.refuseLate",
    "write.largeValue",
    "movedValues of a stored value",
    "movedValues of a restored value",
    "restore_steps.largeValue",
    "restore_steps.refuseLate",
    "uncopied results",
  ],
  states: {
    "a wait that refuses signals": (machine) =>
      recordsOf(machine).some(({ steps }) => steps.some(isRefusing)),
  },
};
