/** This script installs a cluster and a shop, and takes them through the events. `run.ts` starts it. */

import { parseArgs } from "@std/cli/parse-args";
import { Prng } from "../../../lib/base/prng.ts";
import { right, tableLines } from "../../../lib/terminal/table.ts";
import { type Harness, nowMs, withHarness } from "../../../tools/harness/harness.ts";
import { enterWorkspace } from "../../../tools/harness/workspace.ts";
import { Site } from "../restic/site.ts";
import { Advice } from "./advice.ts";
import { EVENTS, PROMPT_ORDERS } from "./events.ts";
import { MEMORY_MIB, rentMachines } from "./machines.ts";
import { delayPackets, measureRoundTrip, requireLogin } from "./network.ts";
import { mebibytesOf, OldData } from "./old_data.ts";
import { COPY_MS, Operator, WITH_TOKEN } from "./operator.ts";
import { Shop } from "./shop.ts";

const BOOTSTRAP = "127.0.0.1:9001,127.0.0.2:9001,127.0.0.3:9001";
const MACHINES = 6;

const COLUMNS = ["EVENT", right("AT"), right("TOOK"), "TOLD BY", "COMMAND"];

function refuse(): never {
  console.error(
    "usage: deno task suite bad-week [--seed N] [--batches N] [--only EVENT,...] [--verbose]",
  );
  console.error("The number of stored batches is a multiple of 1,000.");
  console.error(`Each of these events can happen once: ${Object.keys(EVENTS).join(", ")}`);
  Deno.exit(2);
}

const flags = parseArgs(Deno.args, {
  string: ["seed", "only", "batches"],
  boolean: ["verbose"],
  default: { seed: "1", batches: "10e6" },
  unknown: refuse,
});
if (!/^\d{1,15}$/.test(flags.seed)) refuse();
const batches = Number(flags.batches);
if (!(batches > 0 && batches % 1_000 === 0)) refuse();
const random = new Prng(Number(flags.seed));
const drawn = random.shuffled(Object.keys(EVENTS));
const names = flags.only?.split(",") ?? drawn;
if (drawn.filter((name) => names.includes(name)).length !== names.length) refuse();

const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`;
const log = (text: string) => flags.verbose && console.log(`[${seconds(nowMs())}] ${text.trim()}`);

async function install(harness: Harness) {
  const site = new Site(harness, BOOTSTRAP, COPY_MS);
  await delayPackets(harness, site, MACHINES);
  const spares = await rentMachines(harness, site, MACHINES, mebibytesOf(batches));
  const machines = spares.splice(0, 3);
  const page = Advice.ofPage("docs/production.md");
  for (const words of ["token create", "tls init"]) await site.run(page.command(words).text);
  await Promise.all(machines.map((machine) => {
    const { text } = page.command(`--id ${machine.name}`);
    const own = `--memory ${MEMORY_MIB}MiB --rack ${machine.zone}`;
    return machine.start(`${text.replace(/ --memory \S+/, "")} ${own}`);
  }));
  await site.run(
    `umask 077; trilog token create > root.password; trilog token create > shop.password
    trilog cluster open; trilog cluster status --wait
    trilog user add root --admin --new-password-file root.password
    trilog user add shop --admin --new-password-file shop.password
    trilog grant shop produce '*'; trilog grant shop consume '*'
    trilog topic create logs --retention-time 7d --retention-bytes 10GiB
    trilog cluster backups --every 15m; restic init`,
    WITH_TOKEN,
  );
  const shop = new Shop(harness, site);
  console.log(`[${seconds(nowMs())}] storing the old data`);
  const oldData = await OldData.store({ site, machines, shop }, batches);
  console.log(`[${seconds(nowMs())}] opening the shop`);
  await shop.deploy("good");
  shop.open();
  shop.log.start();
  await shop.ledger.untilRecovered(nowMs());
  const isEvenSeed = Number(flags.seed) % 2 === 0;
  return {
    harness,
    site,
    machines,
    spares,
    shop,
    oldData,
    random,
    isEvenSeed,
    operator: new Operator(site, log),
  };
}

async function printShape({ site, machines, shop, oldData }): Promise<void> {
  console.log(await requireLogin(site));
  console.log(await measureRoundTrip(site, machines));
  console.log(await oldData.countBatches(machines));
  console.log(await shop.describeVersions());
}

async function meet(name: string, week, rows: string[][]): Promise<void> {
  const { operator, shop, site, oldData } = week;
  await using afterwards = new AsyncDisposableStack();
  const beganMs = nowMs();
  console.log(`[${seconds(beganMs)}] ${name}`);
  let [note, ending] = ["", ["", "", "", "", "FAILED"]];
  try {
    note = await EVENTS[name]({ ...week, afterwards });
    const lastMs = operator.actions.at(-1)?.endMs ?? nowMs();
    const tookMs = await shop.ledger.untilRecovered(lastMs, PROMPT_ORDERS[name]);
    await shop.log.untilAcknowledged();
    await oldData.check("sample");
    ending = ["", seconds(lastMs - beganMs), seconds(tookMs), "", "=> work is back to its rate"];
  } catch (thrown) {
    await new Operator(site, console.log).explain();
    throw thrown;
  } finally {
    const actions = operator.actions.splice(0).map(({ startMs, endMs, source, text }) => {
      const short = text.replaceAll(`${site.cwd}/`, "").replaceAll(
        /(:9001)(,[\d.]+:9001)+/g,
        "$1,…",
      );
      return ["", seconds(startMs - beganMs), seconds(endMs - startMs), source, short];
    });
    console.log(`  ${note || "FAILED"}`);
    rows.push([name, "", "", "", `# ${note}`], ...actions, ending);
  }
}

// As process 1 of its namespace, this script would otherwise ignore Ctrl-C.
enterWorkspace();
console.log(`seed ${flags.seed}: ${names.join(", ")}`);
await withHarness(async (harness) => {
  const week = await install(harness);
  const { shop, operator, machines, oldData } = week;
  await printShape(week);
  const rows = [];
  try {
    for (const name of names) await meet(name, week, rows);
  } finally {
    console.log(`\n${tableLines(COLUMNS, rows).join("\n")}\n`);
  }
  await printShape(week);
  await shop.close();
  console.log(await shop.ledger.audit());
  console.log(await shop.log.audit());
  console.log(`All ${await oldData.check("all")} committed old messages are readable.`);
  await operator.diagnose(["healthy"]);
  const peakMib = Math.ceil(Math.max(...machines.map((machine) => machine.peakMemoryMib())));
  await shop.stopWorkers();
  console.log(`The cluster is healthy, and no server has used more than ${peakMib} MiB.`);
  console.log(`seed ${flags.seed} passed in ${seconds(nowMs())}`);
});
