/** This module adds the fields and rules of level 7 to the coordinator logs of level 6. */

import { SEVENTH_LEVEL } from "../../lib/base/stored_levels.ts";
import type { Prng } from "../../lib/base/prng.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { emptyRecord } from "../../lib/coordinator/workflows/job_record.ts";
import { EMPTY_STEPS } from "../../lib/protocol/backups/step_backups.ts";
import type { LogGenerator } from "./generated_logs.ts";
import {
  type CoordinatorAction,
  createChildren,
  encode,
  onJob,
  resultOf,
  UNFINISHED,
  WITH_STEPS,
  withField,
  work,
  writeOf,
} from "./level_5_coordinator_logs.ts";
import { COORDINATOR_LOGS as SIXTH_LOGS } from "./level_6_coordinator_logs.ts";

const RERUN_ID = "order~rerun-again";

function drawError(random: Prng) {
  return { name: "Error", message: `é${random.below(99)}`, mayHaveSucceeded: random.chance(0.5) };
}

const setWorkflow: CoordinatorAction = (random, machine) => {
  const settings = machine.group(WITH_STEPS)?.settings;
  if (settings === undefined) return null;
  return withField("settings.workflow", random.chance(0.5), false, (workflow) => (
    { kind: "set_group", group: WITH_STEPS, settings: { ...settings, workflow } }
  ));
};

/** The group is no workflow, so level 6 accepts the same command, and leaves the backlog alone. */
const switchDebouncing: CoordinatorAction = (_, machine) => {
  const settings = machine.group("index")?.settings;
  if (settings === undefined) return null;
  const debounce = settings.debounce ? null : { quietMs: 500, longestMs: 5_000 };
  const bytes = encode({ kind: "set_group", group: "index", settings: { ...settings, debounce } });
  return { bytes, feature: "the admitted backlog" };
};

const storeFailure = onJob(["leased"], (random, job) => {
  const step = { kind: "step", name: random.pick(["charge", "ship"]) } as const;
  const write = (error) => writeOf(job, { ...step, error });
  return withField("write.error", drawError(random), null, write);
}, [WITH_STEPS]);

/** Some of the deliveries are outdated. */
function endRun(cause: "interrupted" | "permanent", kind: "retry" | "reject"): CoordinatorAction {
  return onJob(["leased"], (random, job) => {
    const { sharePartition, offset, delivery } = job;
    const end = { ...job, cause, delivery: random.chance(0.1) ? delivery - 1 : delivery };
    return withField(`runEnds.${cause}`, true, false, (hasEnd) =>
      work((changes) => {
        if (hasEnd) changes.steps.add("runEnds", end);
        changes.add(sharePartition, kind, offset, offset + 1, { delivery });
      }));
  }, [WITH_STEPS]);
}

const signal = onJob(UNFINISHED, (random, job, timeMs) => {
  const fields = {
    name: random.pick(["paid", "sent"]),
    value: `${timeMs}`,
    requestId: `${timeMs}`,
  };
  return { bytes: encode(work(({ steps }) => steps.add("signals", { ...job, ...fields }))) };
}, [WITH_STEPS]);

const transferSignals = onJob(["dead"], (random, from) => {
  const to = { ...from, offset: from.offset + random.between(1, 3) };
  return withField("transfers", true, false, (hasTransfer) =>
    work((changes) => {
      if (hasTransfer) changes.steps.add("transfers", { from, to });
      changes.add(from.sharePartition, "cancel", from.offset, from.offset + 1, from);
    }));
}, [WITH_STEPS]);

const addImitation = onJob(["waiting"], (random, job) => {
  const id = { ...job, id: RERUN_ID, enqueuedAtMs: 1 };
  const lease = work((changes) =>
    changes.add(job.sharePartition, "lease", job.offset, job.offset + 1)
  );
  return withField("work.isImitation", random.chance(0.7), false, (isImitation) => (
    { ...lease, results: { ids: [{ ...id, isImitation }], completions: [] } }
  ));
});

const restoreImitation = onJob(UNFINISHED, (random, { sharePartition, offset }, timeMs) => {
  const list = random.pick(["results", "ids"]);
  const result = resultOf(sharePartition, random.pick([offset, random.below(offset + 1)]), timeMs);
  return withField(`restore_results.${list}.isImitation`, true, false, (isImitation) => {
    const items = [{ ...result, id: RERUN_ID, successor: null, isImitation }];
    const page = { results: [], ids: [], unrecordedUntilMs: null, [list]: items };
    return { kind: "restore_results", group: WITH_STEPS, page };
  });
}, [WITH_STEPS]);

/** A workflow replaces `interruptedAfter`, and any other group keeps it. */
const restoreRecord = onJob(["waiting"], (random, { sharePartition, offset }, timeMs) => {
  const times = { startedAtMs: timeMs, endedAtMs: timeMs, untilMs: null, runMs: 0 };
  const empty = { value: null, signals: null, signal: null, children: null, token: null };
  const step = { kind: "step", name: "charge", attempt: 1, ...times, ...empty, error: null };
  const record = { ...emptyRecord(sharePartition, offset), partition: 0, steps: [step] };
  const [name, fields] = random.pick(Object.entries({
    error: { steps: [{ ...step, error: drawError(random) }] },
    interruptedAfter: { interruptedAfter: 0 },
    hasReportedDeath: { hasReportedDeath: true },
  }));
  return withField(`restore_steps.${name}`, { ...record, ...fields }, record, (one) => ({
    kind: "restore_steps",
    topic: { topic: "restored", raftGroupId: "restored-0", restoreId: "restore" },
    page: { ...EMPTY_STEPS, group: WITH_STEPS, topic: WITH_STEPS, number: 0, records: [one] },
  }));
}, [WITH_STEPS]);

export const COORDINATOR_LOGS: LogGenerator<GroupMachine> = {
  level: SEVENTH_LEVEL,
  machine: GroupMachine,
  entries: 1_500,
  actions: [
    ...SIXTH_LOGS.actions,
    [4, setWorkflow],
    [2, switchDebouncing],
    [8, storeFailure],
    [40, createChildren(true, true)],
    [8, endRun("interrupted", "retry")],
    [24, endRun("permanent", "reject")],
    [10, signal],
    [16, transferSignals],
    [4, addImitation],
    [5, restoreImitation],
    [24, restoreRecord],
  ],
  features: [
    "settings.workflow",
    "the admitted backlog",
    "write.error",
    "runEnds.interrupted",
    "runEnds.permanent",
    "transfers",
    "work.isImitation",
    "restore_results.results.isImitation",
    "restore_results.ids.isImitation",
    "restore_steps.error",
    "restore_steps.interruptedAfter",
    "restore_steps.hasReportedDeath",
  ],
};
