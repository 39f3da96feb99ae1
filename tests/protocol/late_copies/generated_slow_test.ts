/**
 * These tests enumerate the methods and routes of a running server, and check that a late copy of
 * each one changes nothing. `lib/base/requests/DESIGN.md` says how to add a case.
 */

import { assert, assertEquals } from "@std/assert";
import { SERVED_LEVEL } from "../../../lib/base/levels.ts";
import type { Effect } from "../../../lib/base/requests/effects.ts";
import { OPERATIONS } from "../../../lib/monitor/dashboard/operations.ts";
import { METADATA_GROUP } from "../../../lib/verify/sim/deployment/machine.ts";
import { IS_FULL_SWEEP, sweepSize } from "../../runner/sweeps.ts";
import { SecuredCluster } from "../access/secured_cluster.ts";
import { dashboardOperation } from "../access/table/http.ts";
import { CASES, DROPPED_CASES } from "./generated/cases.ts";
import {
  type Condition,
  evict,
  failuresUnder,
  floodOutcomes,
  restart,
  restartFromSnapshots,
  upgrade,
} from "./generated/conditions.ts";
import { failuresOfReplay } from "./generated/replay.ts";
import { nameOf } from "./generated/stage.ts";

/** A method that is registered without a declaration has no effect here. */
const effects = new Map<string, Effect | undefined>();

await SecuredCluster.run(({ time, broker, api }) => {
  const manager = time.deployment.brokers[0].serverOf(METADATA_GROUP)!;
  for (const { rpc } of [manager, broker.process]) {
    for (const name of rpc["methods"].keys()) effects.set(name, rpc.effects.get(name));
  }
  for (
    const { method, path, effect } of api["api"]["routes"].values().flatMap((all) => all.values())
  ) {
    const names = path === "/dashboard/operation"
      ? Object.keys(OPERATIONS).map(dashboardOperation)
      : [`${method} ${path}`];
    for (const name of names) effects.set(name, effect);
  }
  return Promise.resolve();
});

const every = () => true;
const administrative: Condition["includes"] = (_, effect) => effect.isAdministrative === true;
const inVain = {
  includes: ({ inVain }) => inVain !== undefined,
  isInVain: true,
} satisfies Condition;

const CONDITIONS: Readonly<Record<string, Condition>> = {
  "after a reversal": { includes: every, hasControl: true },
  "with users": { includes: every, hasUsers: true, hasControl: true },
  "after a retry in vain": { ...inVain, hasControl: true },
  "after a restart from snapshots": { includes: every, beforeCopies: restartFromSnapshots },
  "after a refusal and a restart": {
    ...inVain,
    hasUsers: true,
    beforeCopies: restartFromSnapshots,
  },
  "after failovers": {
    includes: (one, effect) =>
      administrative(one, effect) && (IS_FULL_SWEEP || /delete|pause/i.test(nameOf(one.operation))),
    servers: 3,
    beforeCopies: restart,
  },
  "among five servers": {
    includes: ({ needs }) => needs === "servers",
    servers: 5,
    hasControl: true,
  },
  "after other outcomes have filled the tables": {
    includes: (_, { isRecorded }) => isRecorded === true,
    beforeCopies: floodOutcomes,
  },
  "after eviction": {
    includes: (_, { expires }) => expires === true,
    keepsAge: true,
    beforeCopies: evict,
  },
  "after an upgrade": {
    includes: administrative,
    level: SERVED_LEVEL,
    beforeChanges: upgrade,
  },
  "on a full disk": { includes: administrative, isDiskFull: true },
  "without an id, at a stalled server": {
    includes: administrative,
    isAbandoned: true,
    hasControl: true,
  },
};

for (const [name, condition] of Object.entries(CONDITIONS)) {
  Deno.test(`late copies: a copy changes nothing ${name}`, async () => {
    const cases = CASES.filter((one) =>
      condition.includes(one, effects.get(nameOf(one.operation))!)
    );
    if (condition.isAbandoned) cases.push(...DROPPED_CASES);
    for (let seed = 1; seed <= sweepSize({ sample: 1, full: 3 }); seed += 1) {
      const failures = await failuresUnder(condition, cases, seed);
      assert(failures.length === 0, `With seed ${seed}:\n${failures.join("\n")}`);
    }
  });
}

/** These methods claim a protection that the scenario cannot exercise. */
const NOT_REPLAYED: Readonly<Record<string, string>> = {
  "broker.offer_users": "it is sent only in a cluster with users",
  "manager.offer_users": "it is sent only in a cluster with users",
  "broker.share_disk": "it is sent only between the cores of a server",
  "broker.append_history": "its copy is appended, and the search's tests show that readers skip it",
  "broker.fence_earmarks": "it follows a failover, and the tests of earmarks repeat it",
  "broker.release": "it is sent only to rebuild a damaged replica",
  "groups.report_proximity": "it changes only memory, which the next report replaces",
  "group.commands": "only the clients of a bank or a separate store send it",
  "node.join": "it is sent only when a manager is added",
  "node.recall": "it is sent only when another identity answers at a member's address",
  "manager.change_managers": "tests/manager/late_changes_test.ts has its case",
  "manager.rebalance": "tests/manager/late_changes_test.ts has its case",
  "POST /topics/{topic}/groups/{group}/near": "it only forwards groups.report_proximity",
  "POST /session": "it changes only the browser",
  "DELETE /session": "it changes only the browser",
};

function namesOf(...kinds: readonly (Effect["kind"] | undefined)[]): string[] {
  return [...effects.keys()].filter((name) => kinds.includes(effects.get(name)?.kind)).sort();
}

Deno.test("late copies: the other changes change nothing when they are replayed", async () => {
  const covered = [
    ...CASES.map(({ operation }) => nameOf(operation)),
    ...Object.keys(NOT_REPLAYED),
  ];
  assertEquals(covered.filter((name) => !effects.has(name)), []);
  const others = namesOf("deduplicated", "fenced", "harmless").filter((name) =>
    !covered.includes(name)
  );
  const needCases = others.filter((name) =>
    effects.get(name)!.isAdministrative || name.includes("/")
  );
  assertEquals(needCases, [], "Add a case for each of these to generated/cases.ts");
  const failures = await failuresOfReplay(others, 1);
  assert(failures.length === 0, failures.join("\n"));
});

Deno.test("late copies: every method declares its effect, and only the known ones are unprotected", () => {
  assertEquals(namesOf(undefined), []);
  assertEquals(namesOf("forwarded"), [
    "broker.delegated",
    "groups.offsets",
    "groups.request",
    "manager.delegated",
  ]);
  assertEquals(namesOf("unprotected"), [
    "POST /topics/{topic}/groups/{group}/take",
    "broker.commit",
    "broker.keep_offset",
    "groups.change_messages",
    "groups.change_positions",
    "groups.claim_death",
    "groups.identified_work",
    "groups.receive_messages",
    "groups.restore_jobs",
    "groups.versioned_work",
    "groups.work",
    "manager.create_closed_topic",
    "manager.end_restore",
    "manager.join_group",
    "manager.join_kafka_group",
    "manager.leave_group",
    "manager.leave_kafka_group",
    "manager.note_act",
    "manager.open_restore",
    "node.member",
    "transactions.begin_producer",
  ]);
});
