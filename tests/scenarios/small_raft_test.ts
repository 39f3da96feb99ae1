/**
 * These tests check that a correct solution passes its assignments and that an incorrect one fails.
 */

import { assertRejects } from "@std/assert";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { stubMethods } from "../support/surroundings.ts";
import { assignments } from "../../lib/course/scenarios/assignments.ts";
import {
  type Implementation,
  type Make,
  referenceImplementation,
} from "../../lib/course/scenarios/implementation.ts";
import { SmallRaft } from "./small_raft.ts";
import { play } from "../../lib/course/scenarios/world.ts";

/** Returns the minimal solution with some of its rules replaced. */
function solution(rules: Partial<SmallRaft> = {}): Implementation {
  return {
    ...referenceImplementation,
    make: (...given) => Object.assign(new SmallRaft(...given), rules),
  };
}

Deno.test("a short solution passes the first assignments", async () => {
  const { election, log, persistence } = assignments;
  const quick = persistence.filter(({ name }) => !name.startsWith("churn"));
  for (const scenario of [...election, ...log, ...quick]) {
    await play(scenario, 1, false, solution());
  }
});

const { save, handle } = SmallRaft.prototype;

/** Each classic mistake, with the assignment whose scenarios detect it. */
const MISTAKES: readonly [string, string, Partial<SmallRaft> & ThisType<SmallRaft>][] = [
  ["votes twice in a term", "election", { isFree: () => true }],
  ["votes for a candidate that lacks entries", "log", { isUpToDate: () => true }],
  ["commits an entry of an old term by counting its copies", "log", { mayCount: () => true }],
  ["removes what follows the entries of a late append", "log", { isConflict: () => true }],
  ["stores nothing", "persistence", { save() {} }],
  ["forgets its vote in a crash", "persistence", {
    save() {
      save.call({ ...this, vote: null });
    },
  }],
  ["acknowledges entries that it does not store", "persistence", {
    handle(bytes) {
      const isAppend = JSON.parse(textOf(bytes)).kind === "append";
      using _ = stubMethods<SmallRaft>(this, isAppend ? { save() {} } : {});
      return handle.call(this, bytes);
    },
  }],
];

for (const [mistake, assignment, rules] of MISTAKES) {
  Deno.test(`a solution that ${mistake} fails the assignment ${assignment}`, async () => {
    const playAll = async () => {
      for (const scenario of assignments[assignment]) {
        for (const seed of [1, 2, 3]) await play(scenario, seed, false, solution(rules));
      }
    };
    await assertRejects(playAll, Error, "seed");
  });
}

Deno.test("a solution that repeats an action without any delay fails instead of hanging", async () => {
  const make: Make = (...given) => {
    const server = new SmallRaft(...given);
    const look = () => void given[4].clock!.after(0, look);
    look();
    return server;
  };
  const [scenario] = assignments.election;
  await assertRejects(
    () => play(scenario, 1, false, { ...referenceImplementation, make }),
    Error,
    "time does not pass",
  );
});
