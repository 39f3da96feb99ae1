import { assertEquals, assertThrows } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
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
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import { Register } from "./cluster.ts";
import { throwsWith } from "../../refusals.ts";

const membership = {
  voters: ["a", "b"],
  outgoing: [],
  learners: [],
  learnersNext: [],
  nodes: { a: { name: "a", address: "a:1" }, b: { name: "b", address: "b:1" } },
};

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
  const levels: number[] = [];
  const machine = new class extends Register {
    override apply(command: Uint8Array, context?: { level?: number }): Uint8Array {
      levels.push(context!.level!);
      return super.apply(command);
    }
  }();
  const meta = { last: { index: 7, term: 1 }, timeMs: 0, membership: atLevel(membership, 2) };
  const state = new AppliedState(machine, meta);
  state.take({ index: 8, term: 1, timeMs: 0, kind: EntryKind.command, data: utf8("x") });
  const data = encodeMembership(membership);
  state.take({ index: 9, term: 1, timeMs: 0, kind: EntryKind.membership, data });
  state.take({ index: 10, term: 1, timeMs: 0, kind: EntryKind.command, data: utf8("y") });
  assertEquals(levels, [2, 1]);
});

Deno.test("a machine learns which entries the first release wrote", () => {
  const found: boolean[] = [];
  const machine = new class extends Register {
    override apply(command: Uint8Array, context?: { isOfFirstRelease?: boolean }): Uint8Array {
      found.push(context!.isOfFirstRelease!);
      return super.apply(command);
    }
  }();
  const meta = { last: { index: 0, term: 0 }, timeMs: 0, membership };
  const state = new AppliedState(machine, meta);
  for (
    const [at, [term, present]] of [[3, 3], [3, LATER_TERMS + 3], [
      LATER_TERMS + 4,
      LATER_TERMS + 4,
    ]].entries()
  ) {
    state.take(
      { index: at + 1, term, timeMs: 0, kind: EntryKind.command, data: utf8("x") },
      present,
    );
  }
  assertEquals(found, [false, true, false]);
});
