/**
 * This script (`deno task demo`) demonstrates trilog on real processes in under a minute. It starts
 * a cluster and sends 10,000 log lines through a topic while the leader's broker is killed. It then
 * moves money between ATMs while one of them is isolated. At the end it verifies that nothing was
 * lost.
 */

import { assert, assertEquals } from "@std/assert";
import { AtmCluster, centsOf } from "../../tools/harness/atm_cluster.ts";
import { eventually, type Harness, nowMs, withHarness } from "../../tools/harness/harness.ts";
import { asText, numberedLines, QueueCluster } from "../../tools/harness/queue_cluster.ts";

const LINES = 10_000;
const LEVELS = ["INFO", "DEBUG", "ERROR"];

export type Print = (line: string) => void;

/** Runs the demo, and throws if any line or money is unaccounted for. */
async function runDemo(print: Print): Promise<void> {
  const startMs = nowMs();
  await withHarness(async (harness) => {
    await showQueue(harness, print);
    await showBank(harness, print);
  });
  print(`everything is accounted for, in ${((nowMs() - startMs) / 1_000).toFixed(0)} s`);
}

async function showQueue(harness: Harness, print: Print): Promise<void> {
  const cluster = await QueueCluster.started(harness);
  print("a cluster is up: managers m1 m2 m3, brokers b1 b2 b3, a process each");
  await cluster.createTopic("logs");
  const log = harness.temporaryPath("access.log");
  const lines = numberedLines(0, LINES).map((line, at) => `${LEVELS[at % 3]} ${line}`);
  Deno.writeTextFileSync(log, asText(lines));
  print(`topic logs is made; producing ${LINES} lines of ${log}`);

  const follower = cluster.start("consume", "logs", "--follow");
  const producer = cluster.start("produce", "logs", "--json");
  const writeLines = (from: number) => producer.write(asText(lines.slice(from, from + 100)));
  for (let at = 0; at < LINES / 2; at += 100) await writeLines(at);
  await eventually("some acknowledgements", () => producer.lines("stdout").length > 0);
  const leader = await cluster.leader("logs");
  await leader.process.kill();
  print(`${leader.id}, which leads the partition, is killed (-9) in the middle`);
  for (let at = LINES / 2; at < LINES; at += 100) await writeLines(at);
  await producer.endInput();
  assertEquals(await producer.status(), 0);
  print(`all ${producer.lines("stdout").length} lines are acknowledged all the same`);

  await eventually("the consumer to have all", () => follower.lines("stdout").length >= LINES);
  assertEquals([...follower.lines("stdout")], lines);
  print(`the consumer that was running has all ${LINES}, once each and in order`);
  cluster.restart(leader);
  await cluster.ready();
  assertEquals((await cluster.runOk(["consume", "logs"])).split("\n").slice(0, -1), lines);
  print(`${leader.id} is back; a new consumer reads the same ${LINES} lines`);
  await Promise.all(cluster.servers.map(({ process }) => process.terminate()));
}

async function showBank(harness: Harness, print: Print): Promise<void> {
  const bank = await AtmCluster.start(harness, 3);
  await bank.at("a1").eventually("deposit alice 100");
  await bank.at("a2").sendOk("deposit bob 50");
  print("three ATMs are up: alice has 100.00, bob has 50.00");
  const cutOff = await bank.leader();
  const others = bank.others(cutOff);
  bank.links.separate([cutOff], others);
  print(`${cutOff}, the leader, is cut off from ${others.join(" and ")}`);
  await bank.at(others[0]).eventually("transfer alice bob 30");
  const refused = await bank.at(cutOff).send("transfer alice bob 70");
  assert(!refused.ok);
  print(`the majority moved 30.00 from alice to bob; ${cutOff} answers "${refused.code}"`);
  bank.links.heal();
  await bank.waitUntilCaughtUp();
  const expected = await bank.balances(others[0]);
  await bank.assertBalances(expected);
  assertEquals(centsOf(expected), 15_000);
  const text = Object.entries(expected).map(([name, balance]) => `${name} ${balance}`).join(", ");
  print(`the link is back: all three ATMs say ${text}; no cent is lost or made`);
}

await runDemo((line) => console.log(line));
