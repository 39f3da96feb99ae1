/**
 * This test checks that `trilog verify` compares a producer's receipts with the cluster's messages.
 */

import { assertEquals } from "@std/assert";
import { jsonLines, processes } from "../../../tools/harness/harness.ts";
import { asText, numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";

processes.test("receipts prove after a kill of all brokers that nothing acknowledged was lost", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 3, { managers: 1 });
  const file = harness.temporaryPath("sent.jsonl");
  const lines = asText(numberedLines(0, 5_000));
  await cluster.runOk(["produce", "t", "--receipts", file], lines);
  await cluster.kill(...cluster.brokers);
  const impatient = await cluster.run(["verify", "--receipts", file, "--timeout", "300ms"]);
  assertEquals([impatient.code, impatient.stdout], [3, ""]);
  cluster.restart(...cluster.brokers);
  const verified = await cluster.run(["verify", "--receipts", file]);
  assertEquals([verified.code, verified.stdout], [0, "0 of 5,000 lost, 0 changed\n"]);

  const [first, second, ...rest] = jsonLines(Deno.readTextFileSync(file));
  const forged = [{ ...first, offset: 9_999 }, { ...second, digest: "0".repeat(32) }, ...rest];
  // Save the file as a Windows editor would, with a byte order mark and CRLF.
  const text = forged.map((line) => `${JSON.stringify(line)}\r\n`).join("");
  Deno.writeTextFileSync(file, `\ufeff${text}\r\n`);
  const { code, stdout } = await cluster.run(["verify", "--json", "--receipts", file]);
  const { lost, changed, named } = JSON.parse(stdout);
  assertEquals([code, lost, changed, named.length], [1, 1, 1, 2]);
});
