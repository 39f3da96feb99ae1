/** This module records the outcomes of the commands for jobs, schedules, locks and backup routines. */

import { join } from "@std/path";
import type { Environment, Findings } from "./findings.ts";

export async function recordJobCommands(
  findings: Findings,
  { runner, folder, freePort }: Environment,
): Promise<void> {
  const listen = `127.0.0.1:${freePort()}`;
  const server = await runner.start(["server", "--listen", listen, "--data", join(folder, "jobs")]);
  const cluster = ["--bootstrap", listen];
  try {
    await findings.eventually("topic create", ["mail", ...cluster]);
    await findings.json("cluster level", cluster);
    await recordJobs(findings, cluster);
    await recordResults(findings, cluster);
    await recordHistories(findings, cluster);
    await recordLevel7(findings, cluster);
    await findings.json("cluster open", cluster);
    await recordBackupRoutine(findings, cluster);
    await recordSchedules(findings, cluster);
    await findings.exit("lock", "done", ["report", ...cluster, "--", "true"]);
    await findings.exit("lock", "the command fails", ["report", ...cluster, "--", "false"]);
  } finally {
    findings.lines.add(`exit server, SIGTERM: ${await server.end("SIGTERM")}`);
  }
}

async function recordJobs(findings: Findings, cluster: readonly string[]): Promise<void> {
  const group = ["senders", ...cluster];
  const job = [...group, "mail/0/0"];
  await findings.json("produce", ["mail", "--id", "first", ...cluster], "a\n");
  await findings.json("produce", ["mail", "--delay", "1h", ...cluster], "b\n");
  await findings.json("group set", [
    ...group,
    "--topic",
    "mail",
    "--retries",
    "0",
    "--rate",
    "9/1s",
  ]);
  await findings.exit("work", "--max", ["mail", "--group", ...group, "--max", "1", "--", "false"]);
  await findings.exit("work", "idle", ["mail", "--group", ...group, "--idle", "1s", "--", "false"]);
  for (
    const command of ["group describe", "group dead", "job list", "group pause", "group resume"]
  ) {
    await findings.json(command, group);
  }
  for (const command of ["job show", "job retry", "job cancel"]) await findings.json(command, job);
  await findings.exit("job list", "refused", ["none", ...cluster]);
}

async function recordResults(findings: Findings, cluster: readonly string[]): Promise<void> {
  const group = ["scalers", ...cluster];
  const [done, delayed] = ["done", "delayed"].map((id) => [...group, "--id", id]);
  await findings.json("topic create", ["photos", ...cluster]);
  await findings.json("produce", ["photos", "--id", "done", ...cluster], "a\n");
  await findings.json("produce", ["photos", "--id", "delayed", "--delay", "1h", ...cluster], "b\n");
  await findings.json("group set", [...group, "--topic", "photos", "--steps"]);
  await findings.exit("work", "--max", ["photos", "--group", ...group, "--max", "1", "--", "cat"]);
  await findings.json("job wait", done);
  await findings.json("job results", group);
  await findings.json("job signal", [...delayed, "--name", "approved"]);
  await findings.json("job show", delayed);
  await findings.exit("job signal", "refused", [...done, "--name", "approved"]);
  await findings.exit("job wait", "timeout", [...delayed, "--timeout", "100ms"]);
  await findings.json("job cancel", delayed);
  await findings.exit("job wait", "the job has failed", delayed);
}

async function recordHistories(findings: Findings, cluster: readonly string[]): Promise<void> {
  const group = ["callers", ...cluster];
  const done = [...group, "--id", "done"];
  const settings = ["--topic", "hooks", "--history", "calls", "--key-concurrency", "2"];
  await findings.json("topic create", ["hooks", ...cluster]);
  await findings.json("group set", [...group, ...settings, "--key-rate", "9/1s"]);
  await findings.json(
    "produce",
    ["hooks", "--id", "done", "--key-separator", ":", ...cluster],
    "k:a\n",
  );
  await findings.json("job list", [...group, "--key", "k"]);
  await findings.json("group keys", group);
  const command = ["--max", "1", "--", "sh", "-c", "echo calling >&2"];
  await findings.exit("work", "--max", ["hooks", "--group", ...group, ...command]);
  await findings.json("job search", [...group, "--id-prefix", "done"]);
  await findings.json("job logs", done);
  await findings.eventually("job rerun", [...done, "--tag", "again"]);
  await findings.json("group set", [...group, "--no-fair", "--debounce", "1s"]);
  await findings.exit("job rerun", "refused", done);
  for (const command of ["job search", "group keys"]) {
    await findings.exit(command, "refused", ["none", ...cluster]);
  }
}

async function recordLevel7(findings: Findings, cluster: readonly string[]): Promise<void> {
  const trips = ["trips", ...cluster];
  const fail = ["trips", "--group", ...trips, "--max", "1", "--", "false"];
  await findings.json("topic create", [...trips, "--hold-ids"]);
  await findings.json("topic describe", trips);
  await findings.exit("topic alter", "ids are held", [...trips, "--partitions", "2"]);
  await findings.json("group set", [...trips, "--topic", "trips", "--workflow", "--retries", "0"]);
  await findings.json("produce", [...trips, "--id", "oslo"], "1\n");
  await findings.exit("work", "--max", fail);
  await findings.json("group describe", trips);
  await findings.json("job retry", [...trips, "--state", "dead", "--skip-reported"]);
  await findings.exit("work", "--max", fail);
  const rerun = ["--id", "oslo", "--tag", "again", "--cancel-originals", "--skip-reported"];
  await findings.eventually("job rerun", [...trips, ...rerun]);
  await findings.json("topic alter", [...trips, "--hold-ids", "off"]);
  await findings.json("cluster replicas", cluster);
  await findings.exit("cluster replicas", "refused", ["5", ...cluster]);
  await findings.exit("cluster replicas", "wrong usage", ["4", ...cluster]);
}

async function recordBackupRoutine(findings: Findings, cluster: readonly string[]): Promise<void> {
  await findings.exit("cluster backups", "refused", ["--stored", ...cluster]);
  await findings.json("cluster backups", ["--every", "1h", ...cluster]);
}

async function recordSchedules(findings: Findings, cluster: readonly string[]): Promise<void> {
  const schedule = ["mail", "yearly", ...cluster];
  await findings.json("schedule set", [...schedule, "--cron", "@yearly", "--header", "a=b"]);
  await findings.json("schedule list", ["mail", ...cluster]);
  await findings.json("schedule show", schedule);
  await findings.json("schedule run", schedule);
  await findings.json("schedule delete", schedule);
  await findings.exit("schedule show", "refused", schedule);
}
