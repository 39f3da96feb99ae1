/** This module adds the commands, fields and rules of level 6 to the coordinator logs of level 5. */

import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { SIXTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import type { ChangeKind } from "../../lib/coordinator/jobs/table/changes.ts";
import { workerKeyOf } from "../../lib/coordinator/jobs/worker_ids.ts";
import type { LogGenerator } from "./generated_logs.ts";
import {
  changeOf,
  COORDINATOR_LOGS as FIFTH_LOGS,
  type CoordinatorAction,
  createChildren,
  encode,
  onJob,
  save,
  WITH_STEPS,
  withField,
  work,
} from "./level_5_coordinator_logs.ts";

const WORKER = "worker";

const serve = onJob(["waiting"], (random, { sharePartition, offset }) => ({
  bytes: encode(work((changes) => {
    changes.add(sharePartition, "lease", offset, offset + 1);
    const request = { worker: WORKER, sequence: random.between(1, 9) };
    changes.served.add(request, [{ sharePartition, offset, delivery: 0 }]);
  })),
}), [WITH_STEPS]);

const storeOrphans = onJob(["leased"], (random, job) => {
  const [feature, list] = random.chance(0.7)
    ? ["work.orphans", [{ ...job, waitedMs: random.below(30_000) }]]
    : ["an empty list of orphans", []];
  return withField(feature, list, null, (orphans) => work((changes) => changes.orphans = orphans));
});

const passRates: CoordinatorAction = (random) => {
  const starts = [{ ageMs: random.below(1_000), count: random.between(1, 9) }];
  const own = random.pick([null, { milliTokens: random.below(5_000), starts }]);
  const groups = [{ group: WITH_STEPS, own, keys: [{ key: utf8("acme"), starts }] }];
  return { bytes: encode({ kind: "pass_rates", groups }) };
};

/** The same command at level 5 leaves the save uncounted. */
const countSave: CoordinatorAction = (...parameters) => {
  const drawn = save(...parameters);
  return drawn && { bytes: drawn.bytes, feature: "counted saves" };
};

/** Returns an action that changes a child in one of `states`, or lets its parent check it. */
function onChild(states: readonly string[], kind: ChangeKind | "check"): CoordinatorAction {
  return (random, machine) => {
    const [owner] = machine.sharePartitionsOf(WITH_STEPS);
    if (owner === undefined) return null;
    const { number: sharePartition, group, topic, partition, table } = owner;
    const children = [...machine.records.within(sharePartition, 0, table.next)]
      .filter(({ link, offset }) => link !== null && states.includes(table.at(offset)?.state));
    if (children.length === 0) return null;
    const { link, offset } = random.pick(children);
    const child = { group, topic, partition, offset };
    const bytes = kind === "check"
      ? encode(work(({ steps }) => steps.add("notices", { kind, link, child, ending: null })))
      : changeOf({ sharePartition, offset, delivery: table.at(offset).deliveryId }, kind);
    return { bytes, feature: `${kind} a repairable child` };
  };
}

const DEAD = ["dead", "copied"];

export const COORDINATOR_LOGS: LogGenerator<GroupMachine> = {
  level: SIXTH_LEVEL,
  machine: GroupMachine,
  entries: 1_000,
  actions: [
    ...FIFTH_LOGS.actions,
    [16, serve],
    [4, storeOrphans],
    [2, passRates],
    [4, countSave],
    [20, createChildren(true)],
    [24, onChild(["leased"], "reject")],
    [8, onChild(["dead"], "copy")],
    [8, onChild(["copied"], "drop")],
    [4, onChild(DEAD, "check")],
    [3, onChild(DEAD, "cancel")],
    [3, onChild(DEAD, "finish")],
    [3, onChild(DEAD, "lose")],
  ],
  features: [
    "work.orphans",
    "an empty list of orphans",
    "counted saves",
    ...["reject", "drop", "check", "cancel", "finish", "lose"].map((kind) =>
      `${kind} a repairable child`
    ),
  ],
  // Snapshots omit these, so a comparison shows only that both builds accept their entries.
  states: {
    "work.served": ({ servedRequests }) =>
      servedRequests.deliveriesOf(workerKeyOf(WITH_STEPS, WORKER)).length > 0,
    pass_rates: ({ passedRates }) => passedRates !== null,
  },
};
