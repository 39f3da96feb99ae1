/** This module reads the commands and variables of the units and CronJobs in deploy/backup. */

import { join } from "@std/path";
import { ROOT } from "../../../tools/harness/harness.ts";

export const DEPLOYED = join(ROOT, "deploy/backup");

export interface DeployedCommand {
  readonly words: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

const read = (name: string) => Deno.readTextFileSync(join(DEPLOYED, name));

/** Returns what systemd runs for a task. `cache` stands for /var/cache. */
export function unitCommand(task: string, cache: string): DeployedCommand {
  const unit = read("trilog-backup@.service").replaceAll("%i", task).replaceAll("%C", cache);
  const words = /^ExecStart=(.*)$/m.exec(unit)![1].replace("/usr/local/bin", DEPLOYED).split(" ");
  const variables = [...unit.matchAll(/^Environment=(\w+)=(.*)$/gm)];
  return { words, env: Object.fromEntries(variables.map(([, name, value]) => [name, value])) };
}

/** Returns what Kubernetes runs for a task, with directories in place of the pod's two volumes. */
export function cronJobCommand(task: string, secret: string, scratch: string): DeployedCommand {
  const job = read("cronjobs.yaml").split("\n---\n")
    .find((text) => text.includes(`name: trilog-backup-${task}\n`))!
    .replaceAll("/var/tmp", scratch).replaceAll("/etc/trilog", secret);
  const words = /command: \[(.*)\]/.exec(job)![1].split(", ");
  const variables = [...job.matchAll(/- name: (\w+)\n +value: (.*)/g)];
  return { words, env: Object.fromEntries(variables.map(([, name, value]) => [name, value])) };
}
