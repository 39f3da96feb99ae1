/**
 * These tests check how feature levels are encoded in records and memberships and passed to state
 * machines.
 */

import { assertEquals, assertThrows } from "@std/assert";
import { record, since, whole } from "../../../lib/base/encoding/codec.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL, levelOf } from "../../../lib/base/levels.ts";
import {
  decodeMembership,
  encodeMembership,
  enterMembership,
  leaveMembership,
  withLevel,
} from "../../../lib/consensus/raft/membership.ts";
import { AppliedState } from "../../../lib/consensus/multiraft/applied_state.ts";
import { requirePlausibleTerm } from "../../../lib/consensus/multiraft/frames.ts";
import { UPGRADE_TERM_OFFSET } from "../../../lib/consensus/storage/directory/first_terms.ts";
import { Register } from "./cluster.ts";
import { throwsWith } from "../../support/refusals.ts";
import { before } from "../storage/hooks.ts";
import { change, command, membershipOf } from "../storage/fixtures.ts";

const membership = membershipOf("a", "b");

const thing = record<{ size: number; limit: number; age: number }>({
  size: whole,
  limit: since(2, whole, 0),
  age: since(3, whole, 0),
});

Deno.test("a field does not exist below its feature level, and the older format is used if it suffices", () => {
  assertEquals(thing.encode({ size: 1, limit: 0, age: 0 }), [1]);
  assertEquals(thing.encode({ size: 1, limit: 0, age: 5 }), [1, 0, 5]);
  assertEquals(thing.encode({ size: 1, limit: 4, age: 5 }, 2), [1, 4]);
  assertEquals(thing.decode([1], "thing", 3), { size: 1, limit: 0, age: 0 });
  assertEquals(thing.decode([1, 4], "thing", 2), { size: 1, limit: 4, age: 0 });
  const refusal = "Cannot decode thing: 2 fields instead of 1";
  assertThrows(() => thing.decode([1, 4], "thing", 1), TrilogError, refusal);
});

Deno.test("a membership of feature level 1 has the format of the first releases", () => {
  assertEquals(withLevel(membership, 1), membership);
  assertEquals(decodeMembership(encodeMembership(membership)), membership);
});

Deno.test("data from a newer trilog is refused as such, whatever follows its feature level", () => {
  const newer = encodeMembership(withLevel(membership, HIGHEST_LEVEL + 1));
  throwsWith("unsupported_version", () => decodeMembership(newer), "a newer trilog wrote it");
});

Deno.test("membership changes keep the feature level and never lower it", () => {
  const raised = enterMembership(membership, { ...membership, level: 3 });
  assertEquals(raised, { ...membership, level: 3 });
  const joint = enterMembership(raised, { voters: ["a"], learners: [], nodes: membership.nodes });
  assertEquals(levelOf(joint), 3);
  assertEquals(levelOf(leaveMembership(joint)), 3);
  assertEquals(levelOf(enterMembership(raised, { ...membership, level: 2 })), 3);
});

Deno.test("a state machine gets the feature level that is in effect at each entry", () => {
  const machine = new Register();
  const meta = { last: { index: 7, term: 1 }, timeMs: 0, membership: withLevel(membership, 2) };
  const state = new AppliedState(machine, meta);
  state.apply(command(8, 1), 1);
  state.apply(change(9, 1, membership), 1);
  state.apply(command(10, 1), 1);
  assertEquals(machine.levels, [2, 1]);
});

Deno.test("only a new replica accepts the raised terms of the first release's groups", () => {
  const raised = { term: UPGRADE_TERM_OFFSET + 2 };
  assertEquals(requirePlausibleTerm(raised, 0), raised);
  // Its own entries would count as those of the first release.
  assertThrows(() => requirePlausibleTerm(raised, 1), TrilogError, "its term is");
  assertThrows(() => requirePlausibleTerm({ term: 2 ** 31 }, 0), TrilogError, "its term is");
});

Deno.test("a state machine is informed which entries the first release wrote", () => {
  const found: unknown[] = [];
  const machine = new Register();
  before(machine, "apply", (_, context) => found.push(context?.isOfFirstRelease));
  const state = new AppliedState(machine, { last: { index: 0, term: 0 }, timeMs: 0, membership });
  for (
    const [term, present] of [[3, 3], [3, UPGRADE_TERM_OFFSET + 3], [
      UPGRADE_TERM_OFFSET + 4,
      UPGRADE_TERM_OFFSET + 4,
    ]]
  ) {
    state.apply(command(state.index + 1, term), present);
  }
  assertEquals(found, [false, true, false]);
});
