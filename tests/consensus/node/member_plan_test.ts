/**
 * These tests check the leader's membership decisions. A membership is written as `VOTERS +
 * LEARNERS`. A member is written as `ID:NAME@ADDRESS`, or as its id alone if that is also its name
 * and address. `a` is the leader, and its log has 100 entries.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { Invitations, inviteContent } from "../../../lib/consensus/node/invitations.ts";
import * as plan from "../../../lib/consensus/node/member_plan.ts";
import { planVoters } from "../../../lib/consensus/node/voter_plan.ts";
import { NO_MEMBERS } from "../../../lib/consensus/raft/membership.ts";

const NOW_MS = 100_000;
const TAKEOVER_MS = 60_000;
const growth = { replaceAfterMs: 1_000, mayBootstrap: true };

interface Setting {
  /** The milliseconds since each listed member last responded. The others responded just now. */
  readonly silent?: Readonly<Record<string, number>>;
  /** The members that have only three entries. */
  readonly behind?: string;
  readonly invited?: { name: string; address: string; replaced: string[] };
  readonly growth?: plan.Growth;
  readonly outgoing?: string[];
  readonly membershipIndex?: number;
}

function memberOf(text: string) {
  const [replicaId, name = replicaId, address = replicaId] = text.split(/[:@]/);
  return { replicaId, name, address };
}

function viewOf(members: string, setting: Setting): plan.MemberView {
  const { silent = {}, behind = "", invited, growth, outgoing = [], membershipIndex = 0 } = setting;
  const halves = members.split(" + ").map((half) => half.split(" ").map(memberOf));
  const [voters, learners = []] = halves.map((half) => half.map(({ replicaId }) => replicaId));
  const nodes = Object.fromEntries(
    halves.flat().map(({ replicaId, ...node }) => [replicaId, node]),
  );
  const progress = Object.keys(nodes).filter((id) => id !== "a").map((id) => ({
    ...{ id, next: 101, state: "replicate" as const, inflightMessages: 0, sinceMs: 0 },
    match: behind.includes(id) ? 3 : 100,
    lastHeardMs: NOW_MS - (silent[id] ?? 0),
  }));
  const invitations = new Invitations();
  if (invited) invitations.apply(inviteContent({ ...invited, replaces: null }), 0);
  const membership = { ...NO_MEMBERS, voters, outgoing, learners, nodes };
  const last = { index: 100, term: 1 };
  return {
    ...{ electionTimeoutMs: 300, takeoverMs: TAKEOVER_MS, growth, invitations },
    ...{ nowMs: NOW_MS, logTimeMs: () => 0, isQuiescent: false, awakeSinceMs: 0 },
    status: { id: "a", membership, membershipIndex, commit: 100, last, progress },
  };
}

/**
 * Formats a step as the next membership, the refusal's code and message, the member state, or its
 * kind.
 */
function textOf(step: plan.Step): string {
  if (step.kind === "refuse") return `${step.error.code}: ${step.error.message}`;
  if (step.kind !== "change") return step.kind === "answer" ? step.state : step.kind;
  const { voters, learners, nodes } = step.target;
  const member = (id: string) =>
    nodes[id].name === id ? id : `${id}:${nodes[id].name}@${nodes[id].address}`;
  return [voters, learners].map((ids) => ids.map(member).join(" ")).filter(Boolean).join(" + ");
}

function join(asker: string, members: string, setting: Setting = {}): string {
  return textOf(plan.planJoin(memberOf(asker), viewOf(members, setting)));
}

const FULL = "a b c:n3@3";
const WIPED = "d:n3@3";
/**
 * The membership after the first step, in which the wiped node is a learner next to its old
 * identity.
 */
const LEARNING = "a b c:n3~c@3 + d:n3@3";
const silent = { c: 1_000 };
const TAKEN = /^unavailable: /;

Deno.test("a wiped node is admitted as a learner while its old identity is dead", () => {
  assertEquals(join(WIPED, FULL, { silent }), LEARNING);
});

Deno.test("an identity that is alive keeps its name", () => {
  assertMatch(join(WIPED, FULL), /^unavailable: .* identity c .* is alive$/);
});

Deno.test("the leader's own name is never given away", () => {
  assertMatch(join("d:a@a", FULL, { silent }), TAKEN);
});

Deno.test("a name that no member has is not admitted", () => {
  assertMatch(join("d:n9@3", FULL, { silent }), /^invalid_membership: /);
});

Deno.test("a learner waits until it has caught up, then replaces the old identity", () => {
  assertEquals(join(WIPED, LEARNING, { silent, behind: "d" }), "wait");
  assertEquals(join(WIPED, LEARNING, { silent }), "a b d:n3@3");
});

Deno.test("the old identity that returns before the swap keeps its vote", () => {
  assertMatch(join(WIPED, LEARNING), TAKEN);
  assertEquals(join("c:n3@3", LEARNING), FULL);
});

Deno.test("an empty node at another address takes over a name only after a long timeout", () => {
  const after = (c: number) => join("d:n3@33", FULL, { silent: { c } });
  assertMatch(after(TAKEOVER_MS - 1), /^unavailable: .*unreachable.* after 60 s .*n3=33$/);
  assertEquals(after(TAKEOVER_MS), "a b c:n3~c@3 + d:n3@33");
});

Deno.test("a command lets an empty node at its address take the name of a dead member at once", () => {
  const invited = { name: "n3", address: "33", replaced: ["c"] };
  assertEquals(join("d:n3@33", FULL, { silent, invited }), "a b c:n3~c@3 + d:n3@33");
  assertMatch(join("d:n3@33", FULL, { invited }), TAKEN);
  assertMatch(join("d:n3@34", FULL, { silent, invited }), TAKEN);
  assertMatch(join("d:n3@33", FULL, { silent, invited: { ...invited, replaced: ["z"] } }), TAKEN);
});

Deno.test("a second empty node replaces an unreachable first one, whatever the order of their ids", () => {
  for (const second of ["0:n3@3", "e:n3@3"]) {
    assertMatch(join(second, LEARNING, { silent }), TAKEN, "the first lives");
    const both = { silent: { c: 1_000, d: 1_000 }, behind: "d" };
    assertEquals(join(second, LEARNING, both), `a b c:n3~c@3 + ${second}`);
  }
});

Deno.test("a promoted learner replaces every other identity of its name", () => {
  const crowded = "a b c:n3~c@3 f:n3~f@3 + d:n3@3 e:n3~e@3";
  assertEquals(join(WIPED, crowded, { silent: { c: 1_000, e: 1_000, f: 1_000 } }), "a b d:n3@3");
  const { membership } = viewOf(crowded, {}).status;
  assertEquals(plan.identitiesOf(membership, "n3").sort(), [..."cdef"]);
});

Deno.test("no change starts while a joint configuration is in effect", () => {
  assertEquals(join(WIPED, FULL, { silent, outgoing: ["a"] }), "wait");
});

Deno.test("a voter at its known address needs no change, and one that moved gets its new address", () => {
  assertEquals(join("c:n3@3", FULL), "voter");
  assertEquals(join("c:n3@33", FULL), "a b c:n3@33");
});

Deno.test("an invited name is admitted as a learner, then promoted to an additional voter", () => {
  const invited = { name: "e", address: "e", replaced: [] };
  assertEquals(join("e", "a b c", { invited }), "a b c + e");
  assertEquals(join("e", "a b c + e", { behind: "e" }), "wait");
  assertEquals(join("e", "a b c + e"), "a b c e", "a later leader needs no invitation");
  assertMatch(join("e:e@5", "a b c", { invited }), /^invalid_membership: /, "for one address");
});

/** Plans a removal. `agoMs` is the time since the liveness check. */
function removal(name: string, members: string, setting: Setting = {}, agoMs = 10): string {
  const command = { action: "remove", name, address: null, replaces: null } as const;
  return textOf(plan.planCommand(command, viewOf(members, setting), NOW_MS - agoMs));
}

Deno.test("a member is removed once a majority of the remaining voters has responded", () => {
  assertEquals(removal("c", "a b c"), "a b");
  assertEquals(removal("c", "a b c", { silent: { b: 20 } }, Infinity), "check_liveness");
  assertEquals(removal("c", "a b c", { silent: { b: 20 } }), "wait");
  assertMatch(removal("c", "a b c", { silent: { b: 9_000 } }, 1_500), /^invalid_membership: /);
  assertEquals(removal("b", "a b c", { silent: { b: 20 } }), "a c");
});

Deno.test("a name is removed with all its identities", () => {
  assertEquals(removal("n3", LEARNING), "a b");
});

Deno.test("an unknown name and the last voter are not removed, and no member is during a change", () => {
  assertMatch(removal("z", "a b c"), /no member has that name/);
  assertMatch(removal("a", "a"), /it is the last voter/);
  assertEquals(removal("c", "a b c", { outgoing: ["a"] }), "wait");
  assertEquals(removal("c", "a b c", { membershipIndex: 101 }), "wait");
});

Deno.test("a non-voting interchangeable server gets its new address recorded without becoming a voter", () => {
  assertEquals(join("c:n3@3", "a + c:n3@3", { growth }), "learner");
  assertEquals(plan.planJoin(memberOf("c:c@9"), viewOf("a + c", { growth })), {
    ...{ kind: "change", node: "c", why: "address changed" },
    target: {
      ...{ voters: ["a"], learners: ["c"] },
      nodes: { a: { name: "a", address: "a" }, c: { name: "c", address: "9" } },
    },
  });
});

Deno.test("an interchangeable server that takes over a non-voter's name does not become a voter", () => {
  assertEquals(join(WIPED, "a + c:n3~c@3 d:n3@3", { silent, growth }), "a + d:n3@3");
});

function votes(members: string, setting: Setting = {}): string | null {
  const step = planVoters(viewOf(members, { growth, ...setting }));
  return step && textOf(step);
}

Deno.test("one voter becomes three at once, and never two", () => {
  assertEquals(votes("a"), null);
  assertEquals(votes("a + b"), null, "the second has a copy");
  assertEquals(votes("a + b c", { silent: { b: 600 } }), null, "the second has vanished");
  assertEquals(votes("a + b c"), "a b c");
  assertEquals(votes("a + b c d", { behind: "b" }), "a c d + b");
  assertEquals([1, 2, 3, 5].map(plan.votersAmong), [1, 1, 3, 3]);
});

Deno.test("if two voters remain, only one keeps its vote unless a third server is available", () => {
  assertEquals(votes("a b"), "a + b");
  assertEquals(votes("a b + c"), "a b c");
});

Deno.test("a learner replaces a permanently lost voter, but never the leader", () => {
  assertEquals(votes("a b c + d"), null, "the leader has not heard itself for long");
  assertEquals(votes("a b c + d", { silent: { b: 999 } }), null);
  assertEquals(votes("a b c + d", { silent: { b: 1_000 } }), "a c d + b");
  assertEquals(votes("a b c + d", { silent: { b: 1_000 }, behind: "d" }), null);
});

/** `racks` has one character for each of the servers a, b, c and so on. */
function inRacks(racks: string, setting: Setting = {}): Setting {
  return { ...setting, growth: { ...growth, rackOf: (name) => racks["abcde".indexOf(name)] } };
}

Deno.test("a follower gives its vote to a learner only if that adds a rack", () => {
  assertEquals(votes("a b c + d e", inRacks("11223")), "a c e + d b");
  assertEquals(votes("a b c + d e", inRacks("11123")), "a c d + e b");
  for (const racks of ["12345", "11221", "1122", ""]) {
    assertEquals(votes("a b c + d e", inRacks(racks)), null, racks);
  }
  assertEquals(votes("a b c d + e", inRacks("11223")), null, "an operator is replacing a voter");
});

Deno.test("votes move between racks only while all concerned respond and have caught up", () => {
  for (const id of "bce") {
    assertEquals(votes("a b c + d e", inRacks("11223", { silent: { [id]: 300 } })), null);
    assertEquals(votes("a b c + d e", inRacks("11223", { behind: id })), null);
  }
});

Deno.test("a vacant or lost vote goes to the least used rack", () => {
  assertEquals(votes("a + b c d e", inRacks("11223")), "a c e + b d");
  assertEquals(votes("a b c + d e", inRacks("12312", { silent: { b: 1_000 } })), "a c e + d b");
});

/** Plans `replace c d=d`, before or after the command was recorded. */
function replacement(members: string, isRecorded: boolean, setting: Setting = {}): string {
  const fields = { name: "d", address: "d", replaces: "c" };
  const invitations = new Invitations();
  if (isRecorded) invitations.apply(inviteContent({ ...fields, replaced: ["c"] }), 0);
  const view = { ...viewOf(members, setting), invitations };
  return textOf(plan.planCommand({ action: "replace", ...fields }, view));
}

Deno.test("a learner that replaces a member votes only when it is alive and has caught up", () => {
  assertEquals(replacement("a b c + d", false), "invited");
  assertEquals(replacement("a b c + d", true), "a b c d");
  for (const setting of [{ behind: "d" }, { silent: { d: 1_000 } }, { membershipIndex: 101 }]) {
    assertEquals(replacement("a b c + d", true, setting), "learner");
  }
});

Deno.test("the successor of a learner gets no vote", () => {
  assertEquals(replacement("a b e + c d", true), "learner");
});

Deno.test("adding a server that will stay a learner is refused, instead of waiting for ever", () => {
  const addition = (members: string, setting: Setting) => {
    const command = { action: "add", name: "d", address: "d", replaces: null } as const;
    return textOf(plan.planCommand(command, viewOf(members, setting)));
  };
  assertMatch(addition("a b c + d", { growth }), /^invalid_membership: .*3 other servers vote/);
  assertEquals(addition("a b d + c", { growth }), "voter");
  const mayVoteSoon = [{}, { growth, silent: { c: 1_000 } }, {
    growth: { ...growth, chosenVoters: () => 5 },
  }];
  for (const setting of mayVoteSoon) assertEquals(addition("a b c + d", setting), "learner");
});

Deno.test("a voter replaces a member only if that costs no fault tolerance", () => {
  for (const members of ["a b c d", "a b d + c"]) {
    assertEquals(replacement(members, false), "invited");
    assertEquals(replacement(members, true), "voter");
  }
  for (const members of ["a c d", "a b c d e"]) {
    assertMatch(replacement(members, false), /d is a member already/);
  }
});

/** `drained` lists the servers that are being drained. */
function chosen(count: number | null, drained = "", racks = "", setting: Setting = {}): Setting {
  const rackOf = (name: string) => racks["abcdefg".indexOf(name)];
  const isDraining = (name: string) => drained.includes(name);
  return { ...setting, growth: { ...growth, rackOf, isDraining, chosenVoters: () => count } };
}

Deno.test("a draining voter swaps with a learner, and a draining leader first transfers leadership", () => {
  assertEquals(votes("a b c + d e", chosen(null, "bd")), "a c e + d b");
  assertEquals(votes("a b c + d", chosen(null, "a")), "transfer_leadership");
  assertEquals(votes("a b c + d", chosen(null, "b", "", { silent: { b: 900 } })), "a c d + b");
});

Deno.test("a draining voter stays without a fit successor, or while another voter is silent", () => {
  assertEquals(votes("a b c", chosen(null, "ab")), null);
  assertEquals(votes("a b c + d", chosen(null, "bd")), null);
  assertEquals(votes("a b c + d", chosen(null, "b", "", { behind: "d" })), null);
  assertEquals(votes("a b c + d", chosen(null, "b", "", { silent: { c: 300 } })), null);
});

Deno.test("a draining learner only replaces a lost voter, and only if no other can", () => {
  const lost = { silent: { b: 1_000 } };
  assertEquals(votes("a b c + d e", chosen(null, "d", "", lost)), "a c e + d b");
  assertEquals(votes("a b c + d", chosen(null, "d", "", lost)), "a c d + b");
  assertEquals(votes("a b c + d", chosen(null, "d", "1123")), null);
  assertEquals(votes("a b c + d e", chosen(5, "d")), null);
});

Deno.test("the voters grow to five at once, or to three if five are not possible", () => {
  assertEquals(votes("a b c + d e", chosen(5)), "a b c d e");
  assertEquals(votes("a b c + d e", chosen(5, "", "", { behind: "e" })), null);
  assertEquals(votes("a + b c", chosen(5)), "a b c");
  assertEquals(votes("a b + c", chosen(5)), "a b c");
  assertEquals(votes("a b c + d", chosen(5, "", "", { silent: { b: 1_000 } })), "a c d + b");
});

Deno.test("surplus voters are demoted only by choice, and the fit ones in most racks stay", () => {
  assertEquals(votes("a b c d e", chosen(null)), null);
  assertEquals(votes("a b c d e", chosen(3, "", "11223")), "a c e + b d");
  assertEquals(
    votes("a b c d e", chosen(3, "", "11223", { silent: { c: 300, e: 300 } })),
    "a b d + c e",
  );
  assertEquals(votes("a b c d e", chosen(3, "", "", { behind: "bcd" })), null);
  const invited = { name: "d", address: "d", replaced: ["c"] };
  assertEquals(votes("a b c d", chosen(3, "", "", { invited })), null, "d is replacing c");
});

Deno.test("of five votes, a rack gives one only to a rack that has two fewer", () => {
  assertEquals(votes("a b c d e + f", chosen(5, "", "111233")), "a c d e f + b");
  assertEquals(votes("a b c d e + f", chosen(5, "", "112233")), null);
});
