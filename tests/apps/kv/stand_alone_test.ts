/** A new store with its own nodes repeats no revision of a lost one. */

import { assertEquals } from "@std/assert";
import { kvApp } from "../../../lib/apps/kv/application.ts";
import { StandAloneMachine } from "../../../lib/apps/kv/stand_alone_machine.ts";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { SERVED_LEVEL, STAND_ALONE_REVISIONS_LEVEL } from "../../../lib/base/levels.ts";

function set(machine: StandAloneMachine, timeMs: number, level: number): number {
  const command = {
    op: "set",
    requestId: `${timeMs}`,
    key: utf8("k"),
    value: utf8("v"),
    ttlMs: null,
  };
  machine.apply(kvApp.encodeCommand(command), { index: 1, term: 1, timeMs, level });
  return machine.revision;
}

Deno.test("revisions start at the time, and a watch from revision 0 survives that and a snapshot", () => {
  const [machine, loaded] = [new StandAloneMachine(), new StandAloneMachine()];
  const revisions = [5, 9].map((timeMs) => set(machine, timeMs, STAND_ALONE_REVISIONS_LEVEL));
  assertEquals(revisions, [5_001, 5_002]);
  loaded.restore(machine.snapshot());
  const query = kvApp.encodeQuery({ op: "changes", prefix: utf8(""), after: 0 });
  const { changes } = kvApp.decodeResponse(loaded.query(query));
  assertEquals(changes.map(({ revision }) => revision), revisions);
});

Deno.test("a store from an earlier level keeps counting", () => {
  const machine = new StandAloneMachine();
  assertEquals([set(machine, 5, SERVED_LEVEL), set(machine, 9, STAND_ALONE_REVISIONS_LEVEL)], [
    1,
    2,
  ]);
});
