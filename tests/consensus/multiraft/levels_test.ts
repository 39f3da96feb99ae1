import { assertEquals, assertThrows } from "@std/assert";
import { record, since, whole } from "../../../lib/base/codec.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL, levelOf } from "../../../lib/base/levels.ts";
import {
  atLevel,
  decodeMembership,
  encodeMembership,
  enterMembership,
  leaveMembership,
} from "../../../lib/consensus/raft/membership.ts";
import { AppliedState } from "../../../lib/consensus/multiraft/applied_state.ts";
import { LATER_TERMS } from "../../../lib/consensus/storage/first_terms.ts";
import { Register } from "./cluster.ts";
import { throwsWith } from "../../refusals.ts";
import { before } from "../storage/hooks.ts";
import { change, command, membershipOf } from "../storage/fixtures.ts";

const membership = membershipOf("a", "b");

const thing = record<{ size: number; limit: number; age: number }>({
  size: whole,
  limit: since(2, whole, 0),
  age: since(3, whole, 0),
});

Deno.test("a field does not exist before its level, and the older form is used where it will do", () => {
  assertEquals(thing.encode({ size: 1, limit: 0, age: 0 }), [1]);
  assertEquals(thing.encode({ size: 1, limit: 0, age: 5 }), [1, 0, 5]);
  assertEquals(thing.encode({ size: 1, limit: 4, age: 5 }, 2), [1, 4]);
  assertEquals(thing.decode([1], "thing", 3), { size: 1, limit: 0, age: 0 });
  assertEquals(thing.decode([1, 4], "thing", 2), { size: 1, limit: 4, age: 0 });
  const refusal = "Cannot decode thing: 2 fields instead of 1";
  assertThrows(() => thing.decode([1, 4], "thing", 1), TrilogError, refusal);
});

Deno.test("a membership of the first level has the form of the first releases", () => {
  assertEquals(atLevel(membership, 1), membership);
  assertEquals(decodeMembership(encodeMembership(membership)), membership);
});

Deno.test("what a newer trilog wrote is refused as such, whatever follows the level", () => {
  const newer = encodeMembership(atLevel(membership, HIGHEST_LEVEL + 1));
  throwsWith("unsupported_version", () => decodeMembership(newer), "a newer trilog wrote it");
});

Deno.test("a level is kept by changes of members, and never lowered", () => {
  const raised = enterMembership(membership, { ...membership, level: 3 });
  assertEquals(raised, { ...membership, level: 3 });
  const joint = enterMembership(raised, { voters: ["a"], learners: [], nodes: membership.nodes });
  assertEquals(levelOf(joint), 3);
  assertEquals(levelOf(leaveMembership(joint)), 3);
  assertEquals(levelOf(enterMembership(raised, { ...membership, level: 2 })), 3);
});

Deno.test("a machine gets the level that is in force where an entry lies", () => {
  const machine = new Register();
  const meta = { last: { index: 7, term: 1 }, timeMs: 0, membership: atLevel(membership, 2) };
  const state = new AppliedState(machine, meta);
  state.take(command(8, 1), 1);
  state.take(change(9, 1, membership), 1);
  state.take(command(10, 1), 1);
  assertEquals(machine.levels, [2, 1]);
});

Deno.test("a machine learns which entries the first release wrote", () => {
  const found: unknown[] = [];
  const machine = new Register();
  before(machine, "apply", (_, context) => found.push(context?.isOfFirstRelease));
  const state = new AppliedState(machine, { last: { index: 0, term: 0 }, timeMs: 0, membership });
  for (
    const [term, present] of [[3, 3], [3, LATER_TERMS + 3], [LATER_TERMS + 4, LATER_TERMS + 4]]
  ) {
    state.take(command(state.index + 1, term), present);
  }
  assertEquals(found, [false, true, false]);
});
