/** These tests add and remove members of a running key-value store and of a running bank. */

import { assertEquals } from "@std/assert";
import { assertFails, eventually } from "../../../tools/harness/harness.ts";
import { type TerminalResponse, threeAtms } from "../../../tools/harness/atm_cluster.ts";
import { threeNodes } from "../../../tools/harness/kv_cluster.ts";

threeNodes.test("a node of the store is added before or after it starts, and votes", async (cluster) => {
  const first = cluster.names;
  await cluster.leader();
  await cluster.sendOk(first, "set", "a", "1");
  const { address } = cluster.plan("k4");
  const invited = await cluster.eventually(["k1"], "member", "add", `k4=${address}`);
  assertEquals([invited.member, invited.state], ["k4", "invited"]);
  await cluster.restart("k4");
  await cluster.waitUntilCaughtUp();
  const { address: fifth } = cluster.plan("k5");
  await cluster.restart("k5");
  await cluster.logLine("k5", /no member has that name/);
  await eventually("k5 votes", async () => {
    const { state } = await cluster.sendOk(["k2"], "member", "add", `k5=${fifth}`);
    return state === "voter";
  });
  await cluster.waitUntilCaughtUp();
  // Now any three of the five nodes are a majority, including the two new nodes.
  const leader = await cluster.leader();
  const killed = [leader, ...cluster.others(leader, "k4", "k5")].slice(0, 2);
  await cluster.kill(...killed);
  const left = cluster.others(...killed);
  await cluster.eventually(left, "set", "a", "2");
  assertEquals((await cluster.eventually(["k5"], "get", "a")).value, "2");
});

threeNodes.test("a removed member exits, even if it is the leader, and the others continue without it", async (cluster) => {
  const leader = await cluster.leader();
  await cluster.sendOk(cluster.names, "set", "a", "1");
  const others = cluster.others(leader);
  // Retry, because the removal is refused if a remaining member takes longer than an election
  // timeout to respond.
  const removed = await cluster.eventually(others, "member", "remove", leader);
  assertEquals([removed.member, removed.state], [leader, "removed"]);
  assertEquals(await cluster.process(leader).status(), 1);
  await cluster.logLine(leader, /it was removed/);
  const { members } = await cluster.sendOk(others, "members");
  assertEquals(members.map(({ name }: { name: string }) => name), others);
  assertEquals((await cluster.eventually(others, "get", "a")).value, "1");
  const again = await cluster.run(others, ["member", "remove", leader]);
  assertFails(again, 1, "no member has that name");
  // Two members are left, and both are needed for a majority.
  const next = await cluster.leader(others);
  const [follower] = cluster.others(leader, next);
  await cluster.kill(follower);
  const alone = await cluster.run([next], ["set", "a", "2"], ["--timeout", "2s"]);
  assertEquals(alone.code, 3, alone.stderr);
});

threeNodes.test("a removal that would leave no majority alive is refused", async (cluster) => {
  const leader = await cluster.leader();
  const [dead, alive] = cluster.others(leader);
  await cluster.kill(dead);
  const refused = await cluster.run([leader], ["member", "remove", alive]);
  assertFails(refused, 1, "of the 2 remaining voters only 1 respond");
  const removed = await cluster.eventually([leader], "member", "remove", dead);
  assertEquals(removed.state, "removed");
  await cluster.sendOk([leader], "set", "a", "1");
});

threeAtms.test("a fourth ATM is added to a bank and has every balance; another is removed", async (cluster) => {
  await cluster.at("a1").eventually("deposit alice 5");
  await cluster.at("a1").send(`member add a4=${cluster.plan("a4").advertised}`);
  await cluster.restart("a4");
  const teller = cluster.at("a4");
  await eventually("a4 votes", async () => {
    const { members } = await teller.sendOk("members");
    return members.find(({ name }: TerminalResponse) => name === "a4")?.role === "voter";
  });
  assertEquals((await teller.eventually("balance alice")).balance, "5.00");
  const removed = await eventually("a3 is removed", () => teller.sendOk("member remove a3"));
  assertEquals(removed.state, "removed");
  assertEquals(await cluster.process("a3").status(), 1);
  assertEquals((await teller.eventually("deposit alice 1")).balance, "6.00");
});
