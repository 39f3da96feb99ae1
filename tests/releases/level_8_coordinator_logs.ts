/** This module adds the commands and fields of level 8 to the coordinator logs of level 7. */

import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { EIGHTH_LEVEL } from "../../lib/base/stored_levels.ts";
import type { GroupMachine } from "../../lib/coordinator/machine.ts";
import { emptyRecord, lifetimeOf } from "../../lib/coordinator/workflows/job_record.ts";
import { encodeCommand as encodeGroupCommand } from "../../lib/manager/metadata/command.ts";
import { deleteGroup } from "../../lib/manager/metadata/groups/group_removal.ts";
import { EMPTY_STEPS } from "../../lib/protocol/backups/step_backups.ts";
import type { LogGenerator } from "./generated_logs.ts";
import {
  type CoordinatorAction,
  encode,
  messageTo,
  onJob,
  UNFINISHED,
  WITH_STEPS,
  withField,
  work,
  writeOf,
} from "./level_5_coordinator_logs.ts";
import { COORDINATOR_LOGS as SEVENTH_LOGS } from "./level_7_coordinator_logs.ts";

const storeOutcome: CoordinatorAction = (random, _, { index }) => {
  const fields = { key: `k${random.below(20)}`, user: "ann", isRetry: random.chance(0.5) };
  const bytes = encode({ kind: "store_outcome", ...fields, outcome: utf8(`${index}`) });
  return { bytes, feature: "store_outcome" };
};

const deleteMissingGroup: CoordinatorAction = (random) => {
  const command = encodeGroupCommand(deleteGroup, { group: "missing" }, `d${random.below(20)}`);
  return { bytes: encode({ kind: "members", command }), feature: "a stored refusal" };
};

const storeVersion = onJob(["leased"], (random, job) => {
  const kind = random.pick(["version", "step"] as const);
  const name = kind === "step" ? "screen" : "";
  const write = (version) => writeOf(job, { kind, name, version });
  return withField(`write.version of a ${kind}`, random.between(2, 3), 1, write);
}, [WITH_STEPS]);

const restart = onJob(["leased"], (random, job) => {
  const write = (value) => writeOf(job, { kind: "restart", name: "", version: 1, value });
  return withField("a restart", `${random.between(1, 9)}`, "0", write);
}, [WITH_STEPS]);

const storeEndMessage = onJob(["leased"], (random, job) => {
  const step = { kind: "step", name: `plan ${random.below(3)}`, version: 1 } as const;
  const messages = [{ message: messageTo("ledger", null), ifDead: random.chance(0.5) }];
  const write = (endMessages) => writeOf(job, { ...step, endMessages });
  return withField("write.endMessages", messages, null, write);
}, [WITH_STEPS]);

const signalWithId = onJob(UNFINISHED, (random, job, timeMs) => {
  const signal = { ...job, name: "paid", value: `${timeMs}`, requestId: `${timeMs}` };
  const send = (digest) => work(({ steps }) => steps.add("signals", { ...signal, digest }));
  return withField("signals.digest", `d${random.below(3)}`, null, send);
}, [WITH_STEPS]);

const reportMismatch = onJob(["leased"], (random, job) => {
  const found = { reason: `é${random.below(9)}`, isHeld: random.chance(0.5) };
  const report = (mismatch) => work(({ steps }) => steps.add("mismatches", { ...job, mismatch }));
  return withField("mismatches", random.chance(0.8) ? found : null, null, report);
}, [WITH_STEPS]);

const cancelRunning = onJob(["leased"], (_, { sharePartition, offset }) => {
  const cancel = (isCancelled) =>
    work(({ steps }) => isCancelled && steps.add("cancellations", { sharePartition, offset }));
  return withField("cancellations", true, false, cancel);
}, [WITH_STEPS]);

const restoreLifetime = onJob(["waiting"], (random, { sharePartition, offset }) => {
  const record = { ...emptyRecord(sharePartition, offset), partition: 0 };
  const versions = { version: 1, highestVersion: random.between(1, 3) };
  const stored = { ...lifetimeOf(record), ...versions, restarts: 2, state: "3", signalIds: ["d0"] };
  return withField("restore_steps.lifetime", stored, null, (lifetime) => ({
    kind: "restore_steps",
    topic: { topic: "restored", raftGroupId: "restored-0", restoreId: "restore" },
    page: {
      ...EMPTY_STEPS,
      group: WITH_STEPS,
      topic: WITH_STEPS,
      number: 0,
      records: [{ ...record, lifetime }],
    },
  }));
}, [WITH_STEPS]);

export const COORDINATOR_LOGS: LogGenerator<GroupMachine> = {
  ...SEVENTH_LOGS,
  level: EIGHTH_LEVEL,
  actions: [
    ...SEVENTH_LOGS.actions,
    [4, storeOutcome],
    [2, deleteMissingGroup],
    [16, storeVersion],
    [8, restart],
    [12, storeEndMessage],
    [8, signalWithId],
    [8, reportMismatch],
    [4, cancelRunning],
    [12, restoreLifetime],
  ],
  features: [
    "store_outcome",
    "a stored refusal",
    "write.version of a version",
    "write.version of a step",
    "a restart",
    "write.endMessages",
    "signals.digest",
    "mismatches",
    "cancellations",
    "restore_steps.lifetime",
  ],
};
