/** Explanations of a bank or a store whose nodes were all asked. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { type AskedNode, explainGroup, type NodeState } from "../../../lib/tools/explain/group.ts";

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

/** The nodes of a group in which `silent` ones refuse connections. */
function asked(silent: readonly string[], lags: Readonly<Record<string, number>> = {}) {
  return NAMES.map((name): AskedNode => {
    const failed = silent.includes(name);
    const answer = failed ? null : state(name, lags);
    return { name, address: `${name}:7001`, answer, failure: failed ? "Connection refused" : null };
  });
}

const said = (nodes: readonly AskedNode[]) =>
  explainGroup(state("a3"), nodes).map(({ level, text }) => [level, text]);

Deno.test("a group whose nodes all answer is well", () => {
  assertEquals(said(asked([])), [["fine", "Every node answers, and none is behind"]]);
});

Deno.test("a node that is gone is trouble where one more failure would stop the group", () => {
  assertEquals(said(asked(["a2"])), [
    ["trouble", "a2 does not answer; 2 nodes of 3 are left, and 2 are needed"],
  ]);
});

Deno.test("without a majority the missing nodes are named, with their addresses", () => {
  const [finding, ...more] = explainGroup(state("a3"), asked(["a1", "a2"]));
  assertEquals([finding.level, finding.command, more], ["trouble", "trilog recover DIR", []]);
  assertStringIncludes(finding.text, "There is no majority: 2 of 3 nodes are needed");
  assertEquals(
    finding.fact,
    "a1 (a1:7001) cannot be asked: Connection refused; " +
      "a2 (a2:7001) cannot be asked: Connection refused",
  );
});

Deno.test("a node that lost its data answers, and does not count for the majority", () => {
  const withBlank = (...blank: string[]) =>
    asked([]).map((node): AskedNode =>
      blank.includes(node.name)
        ? { ...node, answer: { ...state(node.name), role: "blank", members: [] } }
        : node
    );
  assertEquals(said(withBlank("a2")), [
    ["trouble", "a2 has no data; 2 nodes of 3 are left, and 2 are needed"],
  ]);
  const [finding, ...more] = explainGroup(state("a3"), withBlank("a1", "a2"));
  assertEquals([finding.level, finding.command, more], ["trouble", "trilog recover DIR", []]);
  assertEquals(finding.fact, "a1 (a1:7001) has no data; a2 (a2:7001) has no data");
});

Deno.test("a majority without a leader, and a node that is behind, are on their way", () => {
  const [, missing] = said(asked(["a1"]));
  assertEquals(missing, ["suspect", "There is no leader now"]);
  const lags = { a2: 1_234, a3: 100 };
  assertEquals(said(asked([], lags)), [["busy", "a2 is 1,234 log records behind"]]);
});

Deno.test("a node without data is new, or belongs to a cluster that others know", () => {
  const [{ level, text, fact, advice }] = explainGroup({ ...state("a1"), members: [] }, []);
  assertEquals([level, text], ["trouble", "a1 is in no cluster yet"]);
  assertEquals(fact, "a1 has no data: it is new, or its data is lost");
  assertStringIncludes(advice!, "the others take it in by themselves");
});
