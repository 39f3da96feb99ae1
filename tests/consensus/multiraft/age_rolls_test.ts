/** These tests check when the roll of a segment that has grown old waits for its turn. */

import { assertEquals } from "@std/assert";
import { AgeRolls } from "../../../lib/consensus/multiraft/snapshots/age_rolls.ts";
import { MaintenancePacer } from "../../../lib/consensus/multiraft/snapshots/maintenance_pacer.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

Deno.test("when the budget is spent, only a roll that cannot wait happens at once", async () => {
  const clock = new VirtualClock();
  const pacer = new MaintenancePacer(clock);
  const rolls: string[] = [];
  const store = {
    paceRolls: () => {},
    isTooOldFor: () => true,
    roll: () => rolls.push("in the background"),
  };
  const ageRolls = new AgeRolls({ store, pacer, clock, logTimeMs: () => 0, onFailed: () => {} });
  pacer.run(() => {}, 500);
  ageRolls.onRollDue(() => rolls.push("urgent"), false);
  ageRolls.onRollDue(() => rolls.push("not urgent"), true);
  assertEquals(rolls, ["urgent"]);
  await clock.run(500);
  assertEquals(rolls, ["urgent", "in the background"]);
});
