/**
 * These tests check the findings about a bank or a key-value store whose nodes were all contacted.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import {
  type ContactedNode,
  explainGroup,
  type NodeState,
} from "../../../lib/consensus/diagnosis/group.ts";

const NAMES = ["a1", "a2", "a3"];

function state(name: string, lags: Readonly<Record<string, number>> = {}): NodeState {
  const role = name === "a1" ? "leader" : "follower";
  const members = NAMES.map((member) => ({
    name: member,
    address: `${member}:7001`,
    role: "voter",
    lag: role === "leader" && member !== name ? lags[member] ?? 0 : null,
  }));
  return { name, role, term: 4, members };
}

/**
 * Returns the contact results of a Raft group in which the nodes in `unreachable` refuse connections.
 */
function contacted(unreachable: readonly string[], lags: Readonly<Record<string, number>> = {}) {
  return NAMES.map((name): ContactedNode => {
    const failed = unreachable.includes(name);
    const answer = failed ? null : state(name, lags);
    return { name, address: `${name}:7001`, answer, failure: failed ? "Connection refused" : null };
  });
}

const findingsOf = (nodes: readonly ContactedNode[]) =>
  explainGroup(state("a3"), nodes).map(({ level, text }) => [level, text]);

Deno.test("a Raft group whose nodes all respond is healthy", () => {
  assertEquals(findingsOf(contacted([])), [["fine", "Every node answers, and none is behind"]]);
});

Deno.test("an unreachable node is trouble if one more failure would stop the Raft group", () => {
  assertEquals(findingsOf(contacted(["a2"])), [
    ["trouble", "a2 does not answer; 2 nodes of 3 are left, and 2 are needed"],
  ]);
});

Deno.test("without a majority the missing nodes are named, with their addresses", () => {
  const [finding, ...more] = explainGroup(state("a3"), contacted(["a1", "a2"]));
  assertEquals([finding.level, finding.command, more], ["trouble", "trilog recover DIR", []]);
  assertStringIncludes(finding.text, "There is no majority: 2 of 3 nodes are needed");
  assertEquals(
    finding.fact,
    "a1 (a1:7001) is unreachable: Connection refused; " +
      "a2 (a2:7001) is unreachable: Connection refused",
  );
});

Deno.test("an isolated node advises heal, and neither a restart nor an unclean recovery", () => {
  for (const names of [["a2"], ["a1", "a2"]]) {
    const nodes = contacted(names).map((node) =>
      node.failure === null ? node : { ...node, isIsolated: true }
    );
    assertEquals(explainGroup(state("a3"), nodes).map(({ advice, command }) => [advice, command]), [
      [`Type \`heal\` at this prompt to end the isolation from ${names.join(", ")}`, null],
    ]);
  }
});

Deno.test("a node that lost its data responds, but does not count towards the majority", () => {
  const withBlank = (...blank: string[]) =>
    contacted([]).map((node): ContactedNode =>
      blank.includes(node.name)
        ? { ...node, answer: { ...state(node.name), role: "blank", members: [] } }
        : node
    );
  assertEquals(findingsOf(withBlank("a2")), [
    ["trouble", "a2 has no data; 2 nodes of 3 are left, and 2 are needed"],
  ]);
  const [finding, ...more] = explainGroup(state("a3"), withBlank("a1", "a2"));
  assertEquals([finding.level, finding.command, more], ["trouble", "trilog recover DIR", []]);
  assertEquals(finding.fact, "a1 (a1:7001) has no data; a2 (a2:7001) has no data");
});

Deno.test("a missing leader and a lagging node are reported as temporary", () => {
  const [, missing] = findingsOf(contacted(["a1"]));
  assertEquals(missing, ["suspect", "There is no leader now"]);
  const lags = { a2: 1_234, a3: 100 };
  assertEquals(findingsOf(contacted([], lags)), [["busy", "a2 is 1,234 log records behind"]]);
});

Deno.test("a node without data is reported as new, or as a member of an existing cluster", () => {
  const [{ level, text, fact, advice }] = explainGroup({ ...state("a1"), members: [] }, []);
  assertEquals([level, text], ["trouble", "a1 does not belong to a cluster yet"]);
  assertEquals(fact, "a1 has no data: it is new, or its data is lost");
  assertStringIncludes(advice!, "the other nodes add this one automatically");
});
