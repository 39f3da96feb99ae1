/**
 * This test rehearses the section "Repair jobs after a bad release" of docs/jobs/managing.md. A bad
 * release breaks 60 orders after their customers have been charged, and each must still be charged
 * once and shipped once.
 */

import { assertEquals } from "@std/assert";
import { shellWord } from "../../../lib/base/text/shell_words.ts";
import { canRun, runScript } from "./run.ts";
import { scriptOf } from "./script.ts";

/** Release 2 has a bug in each handler, a wait that never ends and a short lease. Release 3 has none. */
const SHOP = `import { appendFileSync } from "node:fs";
import { Client } from "trilog";

const version = Number(process.env.RELEASE);
const isBad = version === 2;
const client = await Client.connect({ bootstrap: ["127.0.0.1:9001"] });
const orders = client.queue<number>("orders", {
  version,
  retries: 0,
  ...isBad && { leaseMs: 5_000 },
});
const parcels = client.queue<number>("parcels", { version, retries: 0 });

await parcels.process(async (job) => {
  if (isBad) throw new Error("unknown carrier");
  await job.step("ship", () => appendFileSync("shipped.txt", \`\${job.data}\\n\`));
}).ready;

orders.process(async (job) => {
  if (!isBad) job.waive("fraud check");
  await job.step("charge", () => appendFileSync("charged.txt", \`\${job.data}\\n\`));
  if (isBad && job.data > 50) await job.waitFor("fraud check");
  if (isBad && job.data > 20) throw new Error("unknown tax rate");
  await job.children("ship", [parcels.child(job.data)]);
});
`;

const awaitCount = (queue: string, filter: string, count: number) =>
  `eventually 'trilog job search ${queue} ${filter} --json | wc -l | grep -x ${count}'`;

const STEPS = [
  "terminal 'trilog server'",
  "terminal 'RELEASE=2 node --import tsx shop.mts'",
  "eventually trilog job list orders",
  "seq 60 | trilog produce orders",
  awaitCount("orders", "--state dead --ended-since 1h", 30),
  awaitCount("parcels", "--state dead --ended-since 1h", 20),
  awaitCount("orders", "--state suspended", 30),
  "stop shop.mts",
  "terminal 'RELEASE=3 node --import tsx shop.mts'",
  `eventually 'trilog group describe orders | grep "lease 30s"'`,
  "in_browser incident_repair.ts",
  "trilog job retry orders --state dead --ended-since 1h",
  "trilog job retry parcels --state dead --ended-since 1h",
  "trilog job retry orders --state suspended",
  awaitCount("orders", "--state done", 60),
  "sort -n charged.txt | diff - <(seq 60)",
  "sort -n shipped.txt | diff - <(seq 60)",
];

const script = [
  `printf %s ${shellWord(SHOP)} > shop.mts`,
  scriptOf(STEPS.map((step) => `<!-- run: ${step} -->\n`).join("\n")),
].join("\n");

Deno.test("a rollback and retries complete each broken order once", {
  ignore: !canRun(script),
}, async () => {
  assertEquals(await runScript(script), null);
});
