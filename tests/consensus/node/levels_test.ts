import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { eventually } from "../../real_time.ts";
import { Register } from "../multiraft/cluster.ts";
import { Nodes } from "./nodes.ts";

const NAMES = ["k1", "k2", "k3"];
const raise = { raise: true, deadlineMs: 5_000 };

/** A build that knows the first level only. */
const old = { maxLevel: 1 };

async function upgrade(nodes: Nodes, name: string): Promise<void> {
  await nodes.kill(name);
  nodes.start(name, undefined, { levelAfterMs: 1_500 });
  await nodes.put(name, `by the new ${name}`);
}

Deno.test("a new cluster has the highest level at once", async () => {
  await using nodes = new Nodes(3);
  await nodes.found();
  for (const { replica, process } of nodes.running.values()) {
    await nodes.until("it has the level", () => replica!.level === HIGHEST_LEVEL);
    assertEquals(process.directory.level, HIGHEST_LEVEL);
  }
});

Deno.test("a node that joins later applies each entry at the level that the others applied it at", async () => {
  await using nodes = new Nodes(1);
  const [{ address }] = nodes.peers;
  const growth = { replaceAfterMs: 60_000, mayFound: true };
  nodes.start("k1", undefined, { growth, peers: [] });
  await nodes.put("k1", "a");
  const joined = nodes.start("k2", "127.0.0.1:0", { growth, peers: [{ name: "any", address }] });
  await nodes.until("it has joined", () => joined.replica?.level === HIGHEST_LEVEL);
  await nodes.until("it has all entries", () => nodes.applied("k2") === nodes.applied("k1"));
  const levels = NAMES.slice(0, 2).map((name) =>
    (nodes.running.get(name)!.machine as Register).levels
  );
  assertEquals(levels, [[HIGHEST_LEVEL], [HIGHEST_LEVEL]]);
});

Deno.test("the level waits for the last member, names it, and rises by itself", async () => {
  await using nodes = new Nodes(3);
  await nodes.found(old);
  await upgrade(nodes, "k1");
  await upgrade(nodes, "k2");
  const { levels, replica } = nodes.running.get("k1")!;
  // Until k2 is connected again and a leader is known, there are other reasons.
  const refusal = await eventually("a refusal for good", async () => {
    const refusal = await assertRejects(() => levels.answer(raise), TrilogError);
    return refusal.retryable ? null : refusal;
  });
  assertMatch(refusal.message, /Cannot raise the level to \d: k3 takes part up to level 1 only/);
  assertEquals(replica!.level, 1);
  assertEquals(nodes.running.get("k1")!.process.directory.level, 1, "the way back is open");
  await upgrade(nodes, "k3");
  await nodes.until("the level rises", () => replica!.level === HIGHEST_LEVEL);
  await nodes.put("k3", "b");
  assertEquals(
    (await eventually("the level", () => levels.answer({ ...raise, raise: false }))).next,
    null,
  );
  // From now on the old build is refused: by its directory, and by its peers.
  await nodes.kill("k3");
  const { message } = assertThrows(() => nodes.start("k3", undefined, old), TrilogError);
  assertMatch(message, /its data directory has level \d already/);
  Deno.removeSync(nodes.directory("k3"), { recursive: true });
  const reasons: string[] = [];
  nodes.start("k3", undefined, { ...old, onWaiting: (reason) => reasons.push(reason) });
  const isTold = () => reasons.some((reason) => reason.includes("takes part up to level 1"));
  await nodes.until("the old build is told why it is not taken in", isTold);
});
