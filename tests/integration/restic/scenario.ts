/**
 * This script backs up three servers with the commands of deploy/backup, loses all of them, and
 * restores them, first from a folder and then from S3. `run.ts` starts it in a network namespace.
 */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { eventually, type Harness, withHarness } from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { cronJobCommand, DEPLOYED, unitCommand } from "./deployed_commands.ts";
import { FOLDER, MIB, RESTORE, Site } from "./site.ts";

const KEYS = { accessKey: "dummy", secretKey: "dummy" };
const S3 = {
  RESTIC_REPOSITORY: "s3:http://127.0.0.1:8333/backups",
  AWS_ACCESS_KEY_ID: KEYS.accessKey,
  AWS_SECRET_ACCESS_KEY: KEYS.secretKey,
  AWS_DEFAULT_REGION: "us-east-1",
};

async function verifyUnits(site: Site): Promise<void> {
  if (findProgram("systemd-analyze") === null) return console.log("the units: skipped");
  await site.run(`mkdir units; cp ${DEPLOYED}/trilog-backup@* units
    sed -i 's|/usr/local/bin|${DEPLOYED}|' units/*.service`);
  assertEquals(await site.run("systemd-analyze verify units/*.timer units/*.service"), "");
  console.log("systemd-analyze accepts the units");
}

async function backUpToFolder(site: Site): Promise<void> {
  const runUnit = (task: string) => {
    const { words, env } = unitCommand(task, join(site.cwd, "scratch"));
    return site.run(words, { ...env, ...FOLDER });
  };
  await site.run("restic init", FOLDER);
  await runUnit("store");
  for (const _ of [1, 2]) await site.produce(1).then(() => runUnit("store"));
  for (const { summary } of await site.snapshots(FOLDER)) {
    const [added, total] = [summary.data_added, summary.total_bytes_processed]
      .map((bytes) => (bytes / MIB).toFixed(1));
    console.log(`a backup of ${total} MiB added ${added} MiB`);
  }
  const { summary } = (await site.snapshots(FOLDER)).at(-1)!;
  assert(summary.data_added < summary.total_bytes_processed / 2, "the stream deduplicates");
  assertStringIncludes(await runUnit("check"), "can be restored: 1 topic");
}

async function checkFailures(site: Site): Promise<void> {
  const storedAt = async () =>
    JSON.parse(await site.run("trilog cluster backups --json")).storedAtMs;
  const before = [await site.snapshots(FOLDER), await storedAt()];
  // In the first case the stream ends early, and in the second restic dies after its end.
  const real = join(site.cwd, "bin/trilog");
  await site.run(`mkdir short late
    printf '#!/bin/bash\\n${real} "$@" | head -c 3000000; kill -9 $$\\n' > short/trilog
    printf '#!/bin/bash\\n${real} "$@" && kill -9 $PPID\\n' > late/trilog
    chmod +x short/trilog late/trilog`);
  await site.run('PATH="$PWD/short:$PATH" trilog-backup store', FOLDER, false);
  await site.run('PATH="$PWD/late:$PATH" trilog-backup store', FOLDER, false);
  assertEquals([await site.snapshots(FOLDER), await storedAt()], before);
  console.log("a killed command and a late failure of restic leave no snapshot, and do not count");

  const blocked = "timeout -k 20 5 trilog cluster backup -";
  const status = await site.run(`mkfifo full; exec 3<> full; ${blocked} > full || echo status $?`);
  assertStringIncludes(status, "status 124", "SIGTERM ends a backup whose pipe is full");
  await site.run(
    "trilog cluster backup - --json 2> result | trilog cluster restore - --check",
  );
  assertEquals(JSON.parse(await site.run("cat result")).file, "-");
  await site.run("trilog cluster backup ./-; trilog cluster restore ./- --check");
}

/** The backups that have failed just before must not be what `latest` names. */
async function restoreFromFolder(site: Site): Promise<void> {
  await site.burn();
  await site.startServers();
  console.log(`from a folder: ${(await site.run(RESTORE, FOLDER)).trim()}`);
  assertStringIncludes(await site.run("trilog verify --receipts early"), "0 of 1,000 lost");
}

async function checkOverdue(site: Site): Promise<void> {
  await site.run("trilog cluster backups --every 1s");
  const warning = /The last stored backup is .* old, although/;
  assertMatch(await site.run("trilog explain"), warning);
  const curl = 'curl -sf -m 5 -H "authorization: Bearer $(trilog token client --token-file token)"';
  assertMatch(
    await site.run(`${curl} 127.0.0.1:9001/metrics`),
    /^trilog_backup_age_seconds\S* \d/m,
  );
  // The events of the dashboard never end.
  const events = () => site.run(`${curl} 127.0.0.1:9001/dashboard/events || test $? = 28`);
  await eventually("the dashboard to warn", async () => warning.test(await events()));
  await site.run("trilog cluster backups --every 15m");
  console.log("explain, the metrics and the dashboard report an overdue backup");
}

async function startS3(harness: Harness, site: Site): Promise<void> {
  const identities = [{ name: "tests", credentials: [KEYS], actions: ["Admin", "Read", "Write"] }];
  const configuration = join(site.cwd, "s3.json");
  Deno.writeTextFileSync(configuration, JSON.stringify({ identities }));
  const flags = [
    `-dir=${harness.temporaryDirectory()}`,
    "-ip=127.0.0.1",
    "-master.volumeSizeLimitMB=256",
    "-volume.max=32",
    "-s3",
    `-s3.config=${configuration}`,
  ];
  harness.startCommand(findProgram("weed", ["weed"], ["version"])!, "server", ...flags);
  await site.run("until curl -s 127.0.0.1:8333 > /dev/null; do sleep 1; done; restic init", S3);
}

async function restoreFromS3(site: Site): Promise<void> {
  const runJob = (task: string, succeeds = true) => {
    const { words, env } = cronJobCommand(task, `${site.cwd}/secret`, `${site.cwd}/scratch`);
    return site.run(words, { ...env, ...S3 }, succeeds);
  };
  await site.run(
    "install -m 640 token secret/token; seq 1000 | trilog produce orders --receipts sent",
  );
  await runJob("store");
  assertStringIncludes(await runJob("check"), "can be restored: 1 topic");
  await site.burn();
  await site.startServers();
  assertStringIncludes(await runJob("store", false), "this cluster expects no backups");
  assertEquals((await site.snapshots(S3)).length, 1);
  console.log(`from S3: ${(await site.run(RESTORE, S3)).trim()}`);
  assertStringIncludes(
    await site.run("trilog verify --receipts sent"),
    "0 of 1,000 lost, 0 changed",
  );
  await runJob("store");
  assertEquals((await site.snapshots(S3)).length, 2);
  console.log(
    "the CronJobs back up to S3, refuse an empty replacement, and continue after a restore",
  );
}

await withHarness(async (harness) => {
  const site = new Site(harness);
  console.log((await site.run("restic version")).trim());
  await verifyUnits(site);
  await site.run("umask 077; trilog token create > token");
  await site.startServers();
  await site.run("trilog cluster open; trilog cluster status --wait");
  await site.run("trilog topic create orders --partitions 3; trilog cluster backups --every 15m");
  await site.run("seq 1000 | trilog produce orders --receipts early");
  await site.produce(32);
  await backUpToFolder(site);
  await checkFailures(site);
  await restoreFromFolder(site);
  await checkOverdue(site);
  await startS3(harness, site);
  await restoreFromS3(site);
});
