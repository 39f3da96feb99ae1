/**
 * This script loses all data of three servers, while a supervisor restarts them and an application in
 * both languages. One command must bring the work back. `run.ts` starts it in a network namespace.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { eventually, type Harness, ROOT, withHarness } from "../../../tools/harness/harness.ts";
import { pythonWithTools } from "../../../tools/harness/python_tools.ts";
import { Service } from "./service.ts";
import { BOOTSTRAP, FOLDER, RESTORE, Site } from "./site.ts";

const TIMEOUT_MS = 90_000;

async function startApplication(harness: Harness, site: Site): Promise<Service[]> {
  const env = [
    "env",
    `TRILOG_BOOTSTRAP=${BOOTSTRAP}`,
    `TRILOG_TOKEN_FILE=${site.cwd}/client-token`,
    `PYTHONPATH=${join(ROOT, "python/src")}:${import.meta.dirname}`,
    "PYTHONDONTWRITEBYTECODE=1",
  ];
  return [
    [Deno.execPath(), "run", "-A", "--no-check", `${import.meta.dirname}/shop.ts`],
    [await pythonWithTools(), "-m", "trilog", "worker", "mailer", "--processes", "1"],
  ].map((words) => new Service(harness, [...env, ...words]));
}

await withHarness(async (harness) => {
  const site = new Site(harness);
  await site.run(
    "umask 077; trilog token create > token; trilog token client --token-file token > client-token",
  );
  const servers = site.serverArguments().map((words) =>
    new Service(harness, [harness.binary, ...words])
  );
  const [survivors, restarted] = [
    await startApplication(harness, site),
    await startApplication(harness, site),
  ];
  const count = (text: string) =>
    [...survivors, ...restarted].flatMap((service) => service.printed()).filter((line) =>
      line === text
    ).length;
  const order = async (id: string) =>
    JSON.parse(await site.run(`echo '"${id}"' | trilog produce orders --id ${id} --json`));
  await site.run("trilog cluster open; trilog cluster backups --every 15m; restic init", FOLDER);
  await eventually("the application to run", () => count("mailed a reminder") > 0, TIMEOUT_MS);
  await site.run("trilog group pause orders");
  await order("saved");
  await site.run("trilog-backup store", FOLDER);
  await order("lost");

  for (const { current } of servers) current.signal("SIGSTOP");
  Deno.renameSync(join(site.cwd, "data"), join(site.cwd, "burnt"));
  await Promise.all([...servers, ...restarted].map(({ current }) => current.kill()));
  const status = async () => (await site.execute(["trilog", "cluster", "status"])).printed;
  await eventually(
    "a closed cluster",
    async () => /^TROUBLE: CLOSED.*3 brokers alive/.test(await status()),
    TIMEOUT_MS,
  );
  const isRefused = (service) => service.printed().some((line) => line.includes("still closed"));
  await eventually("both languages to be refused", () => restarted.every(isRefused), TIMEOUT_MS);
  assertStringIncludes(await site.run("trilog explain", {}, false), "closed to applications");
  await site.run("trilog-backup store", FOLDER, false);
  assertEquals((await site.snapshots(FOLDER)).length, 1);

  const mailers = [survivors[1], restarted[1]];
  const sentBy = (service) => service.printed().filter((line) => line.startsWith("mailed")).length;
  const before = mailers.map(sentBy);
  console.log(`under a supervisor: ${(await site.run(RESTORE, FOLDER)).trim()}`);
  await eventually(
    "both Python workers to work",
    () => mailers.every((one, at) => sentBy(one) > before[at]),
    TIMEOUT_MS,
  );
  assertEquals(survivors[1].runs.length, 1, "the worker that was running has never ended");
  assertEquals([(await order("saved")).duplicate, (await order("lost")).duplicate], [true, false]);
  await site.run("trilog group resume orders");
  const counts = () => ["charged saved", "charged lost", "mailed saved", "mailed lost"].map(count);
  await eventually("both orders to finish", () => !counts().includes(0), TIMEOUT_MS);
  assertEquals(counts(), [1, 1, 1, 1]);
  console.log("one command brought the work back, and each order ran once in both languages");
});
