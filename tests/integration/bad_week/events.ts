/**
 * This module holds the events. Each causes its fault, lets the operator react, and returns a note for
 * the table. What it registers with `afterwards` ends only when work has its rate again.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { roundedDuration } from "../../../lib/base/text/units.ts";
import { TOPIC } from "../../../tools/bench/age/generate.ts";
import { eventually, nowMs, ROOT, sleep } from "../../../tools/harness/harness.ts";
import { Advice } from "./advice.ts";
import { fullDisk, runawayProducer } from "./disk_events.ts";
import { MEMORY_MIB, PORT } from "./machines.ts";
import { AS_USER, COPY_MS, WITH_TOKEN } from "./operator.ts";
import { hungServer, killedServer, lostZone, replacedServer } from "./server_events.ts";
import { silentServer } from "./silent_server.ts";
import { suspendedServer } from "./suspended_server.ts";

const SURGE = { seconds: 5, ordersPerSecond: 200, clicks: 20, percentOfCore: 10 };
const STALL = { forMs: 4_000, everyMs: 10_000 };
const WITHOUT_OLD_DATA = { ...WITH_TOKEN, WITHOUT_MESSAGES: TOPIC };
const PREORDERS = { count: 10, delayMs: 86_400_000 };

export const EVENTS = {
  "surge": surge,
  "stalling-disk": stallingDisk,
  "killed-server": killedServer,
  "hung-server": hungServer,
  "silent-server": silentServer,
  "suspended-server": suspendedServer,
  "lost-zone": lostZone,
  "replaced-server": replacedServer,
  "full-disk": fullDisk,
  "runaway-producer": runawayProducer,
  "bad-release": badRelease,
  "deleted-queue": deletedQueue,
  "more-servers": moreServers,
  "lost-data": lostData,
};

/** The usual number of prompt orders would fit between two stalls. */
export const PROMPT_ORDERS = { "stalling-disk": 36 };

/** The servers keep their processor limit unless `explain` says otherwise. */
async function surge({ harness, machines, shop, operator, afterwards }) {
  const { seconds, ordersPerSecond, clicks, percentOfCore } = SURGE;
  const quota = harness.startCommand(
    ...[Deno.execPath(), "run", "-A", "--no-check", join(ROOT, "tools/bench/overload/quota.ts")],
    ...[percentOfCore, ...machines.map(({ server }) => server.pid)].map(String),
  );
  const removeLimit = async () => {
    await quota.kill();
    for (const { server } of machines) server.signal("SIGCONT");
  };
  afterwards.defer(removeLimit);
  for (let tenth = 0, startMs = nowMs(); tenth < 10 * seconds; tenth += 1) {
    await sleep(Math.max(0, startMs + 100 * tenth - nowMs()));
    for (let count = 0; count < ordersPerSecond / 10; count += 1) void shop.place({ clicks });
  }
  const overload = (await operator.explain()).find(({ code }) => code === "server_overloaded");
  assert(!quota.exited, "the servers are throttled");
  if (overload) {
    await operator.perform(overload.advice.says("Raise its CPU limit"), removeLimit);
  }
  const orders = seconds * ordersPerSecond;
  return `${
    orders * clicks
  } adds of ${orders} orders in ${seconds} s, at ${percentOfCore} % of a core`;
}

/** Nobody can repair a disk within a minute, so the rate must return while it still stalls. */
async function stallingDisk({ machines, random, operator, afterwards }) {
  const [{ id, disk }, startMs] = [random.pick(machines), nowMs()];
  const delayMs = () => Math.max(0, STALL.forMs - (nowMs() - startMs) % STALL.everyMs);
  const timer = setInterval(() => disk.set("syncDelayMs", Math.round(delayMs())), 50);
  afterwards.defer(() => {
    clearInterval(timer);
    disk.set("syncDelayMs", 0);
  });
  const advice = await operator.diagnose(["disk_slow"], id);
  await operator.perform(advice.says("Check the disk"), () => assert(disk.get("syncsDelayed") > 0));
  return `the disk of ${id} keeps stalling for ${STALL.forMs} ms in ${STALL.everyMs}`;
}

async function badRelease({ shop, operator }) {
  await shop.deploy("bad", 2);
  const names = Object.keys(shop.queues);
  const findings = [];
  for (const name of names) findings.push(await operator.diagnose(["jobs_died"], name));
  for (const advice of findings) {
    assertMatch(await operator.run(advice.command("job list")), /unknown (tax rate|carrier)/);
  }
  await operator.perform(findings[0].says("roll back"), () => shop.deploy("good", 1));
  const counts = await Promise.all(names.map((name) => shop.queues[name].counts()));
  // The repair is repeated, as by a colleague who has read the same advice.
  for (const advice of [...findings, ...findings]) await operator.run(advice.command("job retry"));
  // A job in which version 2 has stored a step never goes to a worker of version 1.
  const postponed = await operator.diagnose(["jobs_need_higher_version"], "orders");
  await operator.perform(
    postponed.says("deploy the corrected code"),
    () => shop.deploy("good", 3),
  );
  return `${counts[0].dead} orders and ${counts[1].dead} parcels die`;
}

/** A shop that may create queues logs no error, so only the output of the deletion has advice. */
async function deletedQueue(week) {
  const { site, shop, operator, isEvenSeed: isRecreated } = week;
  if (!isRecreated) await site.run("trilog revoke shop admin '*'", AS_USER);
  let printed = "";
  const deleteQueue = async () =>
    printed = await site.run("trilog topic delete orders --accept-loss", AS_USER);
  const { note, releasePreorders } = await loseAfterBackup(week, deleteQueue, WITHOUT_OLD_DATA);
  const deletedAt = Date.now();
  // After the timer's next backup, `latest` is the wrong one. restic lists whole seconds.
  await sleep(1_000);
  await site.run("trilog-backup store", WITHOUT_OLD_DATA);
  const { code, message } = shop.errors.at(-1) ?? {};
  const advice = isRecreated
    ? new Advice("topic delete", printed)
    : new Advice(`error ${code}`, message);
  const page = advice.page();
  const snapshots = await operator.run(page.command("restic snapshots"));
  const [, ID] = [...snapshots.matchAll(/^(\w{8}) +(\S+ \S+)/gm)]
    .findLast(([, , time]) => Date.parse(time) < deletedAt);
  const dump = page.command("restic dump", { ID });
  await operator.run(dump);
  await restoreOnly(week, advice, dump.text.split(" ").at(-1));
  await releasePreorders();
  return isRecreated ? `${note}; the shop creates the queue again` : note;
}

/** Whether the backup ties the orders to their parcels depends on its moment, and it nearly always does. */
async function restoreOnly({ shop, operator }, first: Advice, FILE: string) {
  let restore = first.command("--only", { FILE });
  let result = await operator.attempt(restore);
  if (result.code === "invalid_argument") {
    restore = result.advice.command("--only", { FILE });
    result = await operator.attempt(restore);
  }
  if (result.code === "topic_exists") {
    const { advice } = result;
    const deletion = advice.command("topic delete");
    await operator.perform(advice.says("stop the programs that add to it"), () => shop.close());
    await operator.perform(advice.says("let its jobs finish"), async () => {
      for (const [, name] of deletion.text.matchAll(/delete (\w+)/g)) await shop.untilIdle(name);
    });
    await operator.perform(advice.says("stop its workers"), () => shop.stopWorkers());
    const refusal = await operator.attempt(deletion);
    // Dead jobs may be left, which the operator has to give up.
    if (refusal.code !== null) {
      const flag = refusal.advice.says("--accept-loss");
      await operator.run({
        ...flag,
        text: deletion.text.replaceAll("delete ", "$&--accept-loss "),
      });
    }
    result = await operator.attempt(restore);
    await operator.perform(advice.says("start the programs"), () => shop.deploy("good"));
    shop.open();
  }
  assertEquals(result.code, null, result.printed);
  for (const command of result.advice.commands) await operator.run(result.advice.command(command));
}

/** This runs the commands for a cluster with TLS of docs/operations/changing-a-cluster.md. */
async function moreServers({ machines, spares, shop, operator, afterwards }) {
  for (const machine of machines) {
    await machine.setFreeSpace(900);
    afterwards.defer(() => machine.setFreeSpace());
  }
  const page = (await operator.diagnose(["disk_low"])).page();
  const SERVERS = machines.map(({ host }) => `${host}:${PORT}`).join();
  for (const machine of spares.splice(0, 2)) {
    const { name: NAME, host: HOST } = machine;
    const values = { NAME, HOST, DIR: NAME, SERVERS, SIZE: `${MEMORY_MIB}MiB` };
    await operator.run(page.command("tls init", values));
    const { source, text } = page.command("--tls-cert", values);
    const rack = page.flag("--rack", { ZONE: machine.zone });
    await operator.perform({ source, text: `${text} ${rack}` }, (text) => machine.start(text));
    machines.push(machine);
  }
  const beganMs = nowMs();
  await operator.watch(page.command("cluster status"), /HEALTHY: 5 brokers alive/, COPY_MS);
  const orders = await shop.ledger.requirePromptSince(beganMs);
  return `the disks get low, and two machines are free; during the moves, ${orders}`;
}

async function lostData(week) {
  const { machines, shop, oldData, operator, afterwards } = week;
  const onAll = (action) => Promise.all(machines.map(action));
  const killAll = () => onAll((machine) => machine.kill());
  const { note, beganMs, releasePreorders } = await loseAfterBackup(week, killAll, WITH_TOKEN);
  await onAll((machine) => machine.erase());
  shop.log.excuseSince(beganMs);
  await onAll((machine) => machine.start(machine.bootCommand));
  const page = (await operator.diagnose(["unavailable"])).page();
  await operator.perform(page.says("use `--token-file`"), () => operator.login = WITH_TOKEN);
  afterwards.defer(() => operator.login = AS_USER);
  assertEquals((await operator.diagnose(["cluster_closed"])).page(), page);
  const isComplete = new RegExp(`CLOSED.*${machines.length} brokers alive`);
  await operator.watch(page.command("cluster status"), isComplete);
  await operator.run(page.command("restic dump"));
  oldData.isRestored = true;
  await releasePreorders();
  await operator.run(page.command("trilog-backup"));
  return note;
}

/** Preorders wait until they are released after the restore, so only the backup can bring them back. */
async function loseAfterBackup({ site, shop }, lose: () => Promise<unknown>, variables) {
  const preorders = await Promise.all(
    Array.from({ length: PREORDERS.count }, () => shop.place(PREORDERS)),
  );
  const beganMs = nowMs();
  await site.run("trilog-backup store", variables);
  const took = roundedDuration(nowMs() - beganMs);
  const later = await shop.place({});
  await eventually("a charge after the backup", () => later.payment > 0);
  await lose();
  assertEquals(preorders.filter(({ payment }) => payment > 0), []);
  const excused = shop.ledger.excuseSince(beganMs);
  const note = `a backup takes ${took}; ${preorders.length} uncharged orders are only in it, and ` +
    `${excused} orders are newer`;
  return { note, beganMs, releasePreorders: () => shop.release(preorders) };
}
