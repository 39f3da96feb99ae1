/** These tests cut a node off from its peers, as `isolate` does at its prompt. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { changeIsolation } from "../../../lib/apps/replicated_app/isolation_commands.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Isolation } from "../../../lib/consensus/net/isolation.ts";
import { LocalBackend } from "../../../lib/consensus/node/backends.ts";
import { TIMEOUT_MS } from "../../support/real_time.ts";
import { Nodes } from "./nodes.ts";

Deno.test("an isolated leader is replaced, exchanges no calls, and catches up when it is healed", async () => {
  await using nodes = new Nodes(3);
  const isolations = new Map(nodes.peers.map(({ name }) => [name, new Isolation(name)]));
  for (const [name, isolation] of isolations) nodes.start(name, undefined, { isolation });
  await nodes.put("k1", "a");
  await nodes.until(
    "all have it",
    () => nodes.peers.every(({ name }) => nodes.applied(name) === 1),
  );
  const old = await nodes.leader();
  const other = nodes.peers.find(({ name }) => name !== old)!.name;
  const node = (name: string) => nodes.running.get(name)!;
  const ask = (from: string, to: string, timeoutMs = TIMEOUT_MS) =>
    new LocalBackend(node(from)).statusAt(node(to).address, timeoutMs);
  await ask(other, old);

  isolations.get(old)!.isolate([]);
  await assertRejects(() => ask(old, other), TrilogError, "this node is isolated from it");
  await assertRejects(() => ask(other, old, 200), TrilogError);
  assertEquals((await ask(old, old)).name, old);
  await nodes.until("another leader", () => ![old, null].includes(node(other).status().leader));
  await nodes.put(other, "b");
  await nodes.until("the old leader steps down", () => node(old).status().leader === null);
  assertEquals(nodes.applied(old), 1);

  isolations.get(old)!.heal();
  await nodes.until("it has caught up", () => nodes.applied(old) === 2);
  assertEquals([(await ask(old, other)).name, nodes.fatals], [other, []]);
});

Deno.test("isolate adds the named nodes, and changes nothing for a wrong name or a client", () => {
  const own = { isolation: new Isolation("a1"), names: () => ["a1", "a2", "a3", "a4"] };
  const isolate = (...nodes: string[]) => changeIsolation({ op: "isolate", nodes }, own).from;
  assertEquals(isolate("a3"), ["a3"]);
  for (const wrong of ["a1", "a9"]) {
    assertThrows(() => isolate("a4", wrong), TrilogError, "name some of a2, a3, a4");
  }
  assertEquals(isolate("a2"), ["a2", "a3"]);
  assertEquals([isolate(), isolate("a2")], [["a2", "a3", "a4"], ["a2", "a3", "a4"]]);
  assertEquals(changeIsolation({ op: "heal" }, own).from, []);
  assertThrows(() => changeIsolation({ op: "heal" }), TrilogError, "a client cannot send it");
});
