/**
 * These tests run third-party programs on a cluster in which a broker is killed with SIGKILL. Only
 * `deno task suite kafka` runs them.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { eventually, type RunningProcess } from "../../../../tools/harness/harness.ts";
import { numberedLines } from "../../../../tools/harness/queue_cluster.ts";
import { findJavaPrograms } from "../java.ts";
import { test, TIMEOUT_MS } from "./scene.ts";

const PLATFORMATIC = "npm:@platformatic/kafka@2.15.0";

const java = await findJavaPrograms();
const spring = await findJavaPrograms("spring");

/**
 * Waits until the programs have printed each of the `expected` lines, and returns all their output.
 */
async function printed(
  programs: readonly RunningProcess[],
  expected: readonly string[],
): Promise<string[]> {
  const lines = () => programs.flatMap((one) => one.lines("stdout"));
  const hasEnded = () => programs.some(({ exited }) => exited);
  const errors = () => programs.map((one) => one.text("stderr").slice(-3_000)).join("\n");
  await eventually(`${expected.length} lines`, () => {
    const missing = new Set(expected).difference(new Set(lines()));
    if (missing.size === 0 || hasEnded()) return true;
    throw new Error(`${missing.size} are missing, such as ${[...missing][0]}\n${errors()}`);
  }, TIMEOUT_MS);
  assert(!hasEnded(), errors());
  return lines();
}

test("Spring Boot makes its topics, retries, and ships each order once", spring, async (scene) => {
  const { cluster, servers, start, produce } = scene;
  const settings = [`bootstrap-servers=${servers}`, "consumer.auto-offset-reset=earliest"];
  const shop = start(...spring!, "shop.Shop", ...settings.map((one) => `--spring.kafka.${one}`));
  await shop.line("stdout", /Started Shop/, { timeoutMs: TIMEOUT_MS });
  const { partitions } = await cluster.status();
  const count = (name: string) => partitions.filter(({ topic }) => topic === name).length;
  assertEquals(["orders", "shipped", "orders-retry", "orders-dlt"].map(count), [3, 5, 1, 1]);
  assertMatch(await cluster.runOk(["topic", "describe", "shipped", "--json"]), /compact/);
  const orders = numberedLines(0, 200);
  await produce("orders", [...orders.slice(0, 100), "bad 1"]);
  await printed([shop], ["dead bad 1"]);
  await produce("orders", [...orders.slice(100), "bad 2"]);
  await (await cluster.leader("orders")).process.kill();
  const lines = await printed([shop], ["dead bad 2"]);
  assertEquals(lines.filter((line) => line === "trying bad 2").length, 3);
  const shipped = await eventually("all orders to be shipped", async () => {
    const found = (await cluster.runOk(["consume", "shipped"])).trimEnd().split("\n");
    return new Set(found).size === orders.length ? found : null;
  }, TIMEOUT_MS);
  assertEquals(shipped.sort(), orders.sort());
});

test("KafkaShareConsumer accepts, releases and rejects", java, async (scene) => {
  const { cluster, servers, start, produce } = scene;
  await cluster.createTopic("t", 3);
  const members = [1, 2].map(() => start(...java!, "Subscriber", servers, "share", "t"));
  // A share group starts at the end of each partition when its first member joins.
  await eventually("both members to get messages", async () => {
    await produce("t", ["hello", "hello", "hello"]);
    return members.every((one) => one.lines("stdout").length > 0);
  }, TIMEOUT_MS);
  const first = numberedLines(0, 300);
  await produce("t", [...first, "again", "never"]);
  await printed(members, [...first.map((line) => `${line} 1`), "again 2", "never 1"]);
  await (await cluster.leader("t")).process.kill();
  const later = numberedLines(300, 300);
  await produce("t", later);
  const values = await eventually("the later messages", () => {
    const seen = members.flatMap((one) => one.lines("stdout")).map((line) => line.slice(0, -2));
    return later.every((line) => seen.includes(line)) ? seen : null;
  }, TIMEOUT_MS);
  const expected = [...first, ...later, "again", "again", "never"];
  assertEquals(values.filter((value) => value !== "hello").sort(), expected.sort());
});

test(
  "an RE2 pattern subscription finds new topics, whichever broker was killed",
  java,
  async (scene) => {
    const { cluster, servers, start, produce } = scene;
    await cluster.createTopic("other");
    await produce("other", ["not for it"]);
    const consumer = start(...java!, "Subscriber", servers, "pattern", "logs-\\d+");
    const sent: string[] = [];
    for (const [at, broker] of cluster.brokers.entries()) {
      await cluster.createTopic(`logs-${at}`, 2);
      await broker.process.kill();
      const lines = numberedLines(sent.length, 100);
      sent.push(...lines);
      await produce(`logs-${at}`, lines);
      assertEquals((await printed([consumer], sent)).sort(), sent.toSorted());
      cluster.restart(broker);
      await cluster.ready();
      await cluster.allOk();
    }
  },
);

for (const protocol of ["classic", "consumer"]) {
  test(`@platformatic/kafka gets each message once (${protocol})`, PLATFORMATIC, async (scene) => {
    const { cluster, servers, start } = scene;
    const source = join(import.meta.dirname!, "platformatic.ts");
    const deno = [Deno.execPath(), "run", "-A", "--no-check", "--no-lock"];
    const program = start(...deno, source, PLATFORMATIC, servers, protocol);
    const lines = numberedLines(0, 200);
    await program.write(lines.slice(0, 100).join("\n") + "\n");
    await printed([program], lines.slice(0, 100));
    await (await cluster.leader("t")).process.kill();
    await program.write(lines.slice(100).join("\n") + "\n");
    assertEquals((await printed([program], lines)).sort(), lines.sort());
  });
}
