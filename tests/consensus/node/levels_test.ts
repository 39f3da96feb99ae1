/** These tests check when a group of nodes raises its feature level. */

import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { eventually } from "../../support/real_time.ts";
import { Register } from "../multiraft/cluster.ts";
import { Nodes } from "./nodes.ts";

const NAMES = ["k1", "k2", "k3"];
const raise = { raise: true, deadlineMs: 5_000 };

/** The options of a build that supports only the served level. */
const old = { maxLevel: SERVED_LEVEL };

async function upgrade(nodes: Nodes, name: string): Promise<void> {
  await nodes.kill(name);
  nodes.start(name, undefined, { levelAfterMs: 1_500 });
  await nodes.put(name, `by the new ${name}`);
}

Deno.test("a new cluster has the highest feature level at once", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap();
  for (const { replica, process } of nodes.running.values()) {
    await nodes.until("it has the level", () => replica!.level === HIGHEST_LEVEL);
    assertEquals(process.directory.level, HIGHEST_LEVEL);
  }
});

Deno.test("a node that joins later applies each entry at the same feature level as the others", async () => {
  await using nodes = new Nodes(1);
  const [{ address }] = nodes.peers;
  const growth = { replaceAfterMs: 60_000, mayBootstrap: true };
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

Deno.test("the feature level waits for the last member, names it, and then rises automatically", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap(old);
  await upgrade(nodes, "k1");
  await upgrade(nodes, "k2");
  const { levels, replica } = nodes.running.get("k1")!;
  // Until k2 has reconnected and a leader is known, the refusal has other reasons.
  const refusal = await eventually("a refusal for good", async () => {
    const refusal = await assertRejects(() => levels.answer(raise), TrilogError);
    return refusal.retryable ? null : refusal;
  });
  assertMatch(
    refusal.message,
    /Cannot raise the feature level to \d+: k3 supports only feature level \d+.* without --max-level/,
  );
  assertEquals(replica!.level, SERVED_LEVEL);
  assertEquals(
    nodes.running.get("k1")!.process.directory.level,
    SERVED_LEVEL,
    "the way back is open",
  );
  await upgrade(nodes, "k3");
  await nodes.until("the level rises", () => replica!.level === HIGHEST_LEVEL);
  await nodes.put("k3", "b");
  assertEquals(
    (await eventually("the level", () => levels.answer({ ...raise, raise: false }))).next,
    null,
  );
  // From now on both its directory and its peers refuse the old build.
  await nodes.kill("k3");
  const { message } = assertThrows(() => nodes.start("k3", undefined, old), TrilogError);
  assertMatch(message, /its data directory is already at feature level \d/);
  Deno.removeSync(nodes.directory("k3"), { recursive: true });
  const reasons: string[] = [];
  nodes.start("k3", undefined, { ...old, onWaiting: (reason) => reasons.push(reason) });
  const isReported = () =>
    reasons.some((reason) => reason.includes(`supports feature levels up to ${SERVED_LEVEL}`));
  await nodes.until("the old build is told why it is not taken in", isReported);
});
