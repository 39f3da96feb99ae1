/**
 * This module records the outcomes of commands that administer a cluster or start their own
 * cluster.
 */

import { join } from "@std/path";
import { eventually } from "../../tools/harness/harness.ts";
import type { Environment, Findings } from "./findings.ts";
import type { Started } from "./program.ts";

interface Server extends Started {
  readonly id: string;
  readonly address: string;
}

/** Managers and brokers, each of which has a directory in `folder`. */
export interface ServedQueue {
  /** The flags with which clients connect. */
  readonly cluster: readonly [flag: string, managers: string];
  readonly managers: Server[];
  readonly brokers: Server[];
  startManager(id: string, listen: string, peers: string): Promise<void>;
  stop(): Promise<void>;
}

export async function serveQueue(
  { runner, folder, freePort }: Environment,
  managerIds: readonly string[],
  brokerIds: readonly string[],
): Promise<ServedQueue> {
  const address = () => `127.0.0.1:${freePort()}`;
  const founders = managerIds.map((id) => ({ id, listen: address() }));
  const bootstrap = founders.map(({ listen }) => listen).join(",");
  const times = ["--heartbeat-interval", "200ms", "--time-to-dead", "2s"];
  const start = async (role: string, id: string, listen: string, words: readonly string[]) => {
    const own = ["--id", id, "--listen", listen, "--data", join(folder, id)];
    return { id, address: listen, ...await runner.start([role, ...own, ...words]) };
  };
  const queue: ServedQueue = {
    cluster: ["--bootstrap", bootstrap],
    managers: [],
    brokers: [],
    async startManager(id, listen, peers) {
      queue.managers.push(await start("manager", id, listen, ["--peers", peers, ...times]));
    },
    async stop() {
      const servers = [...queue.managers.splice(0), ...queue.brokers.splice(0)];
      await Promise.all(servers.map((server) => server.end("SIGTERM")));
    },
  };
  const peers = founders.map(({ id, listen }) => `${id}=${listen}`).join(",");
  for (const { id, listen } of founders) await queue.startManager(id, listen, peers);
  for (const id of brokerIds) {
    queue.brokers.push(await start("broker", id, address(), ["--managers", bootstrap]));
  }
  return queue;
}

/** Copies a cluster's topics to another cluster, and then runs the administration commands. */
export async function recordAdministration(
  findings: Findings,
  surroundings: Environment,
): Promise<void> {
  const { folder, freePort } = surroundings;
  const place = (name: string) => {
    const own = join(folder, name);
    Deno.mkdirSync(own);
    return { ...surroundings, folder: own };
  };
  const source = await serveQueue(place("source"), ["m1"], ["b1", "b2", "b3", "b4"]);
  const target = await serveQueue(place("target"), ["m1"], ["b1", "b2", "b3"]);
  const { cluster } = source;
  try {
    for (const { cluster, brokers } of [source, target]) {
      await eventually("all brokers", async () => {
        const ran = await surroundings.runner.run(["cluster", "status", "--json", ...cluster]);
        return JSON.parse(ran.stdout).brokers.length === brokers.length;
      });
      await eventually("a topic", async () => {
        const ran = await surroundings.runner.run(["topic", "create", "t", ...cluster]);
        // On a busy machine, the response to an earlier attempt may have been lost.
        return ran.code === 0 || ran.stderr.includes("topic_exists");
      });
    }
    await findings.json("produce", ["t", ...cluster], "a\nb\n");
    await findings.json("mirror", ["t", "--to", target.brokers[0].address, ...cluster]);
    await target.stop();
    await findings.json("cluster audit", cluster);
    await recordGroup(findings, cluster);
    await recordBrokers(findings, source);
    await recordBackup(findings, join(folder, "all.backup"), cluster);
    await recordManagers(findings, source, () => `127.0.0.1:${freePort()}`);
  } finally {
    await Promise.all([source.stop(), target.stop()]);
  }
}

async function recordGroup(findings: Findings, cluster: readonly string[]): Promise<void> {
  await findings.json("consume", ["t", "--max", "1", "--group", "g", ...cluster]);
  await findings.eventually("group delete", ["g", ...cluster]);
  await findings.exit("group delete", "refused", ["g", ...cluster]);
}

async function recordBrokers(findings: Findings, { cluster, brokers }: ServedQueue): Promise<void> {
  const last = brokers.pop()!;
  // Retry these commands, because they are refused while a slow broker is considered dead.
  await findings.eventually("cluster move", ["t/0", "--to", "b1,b2,b4", ...cluster]);
  await findings.eventually("cluster drain", [last.id, ...cluster]);
  await findings.json("cluster drain", [last.id, "--cancel", ...cluster]);
  await findings.eventually("cluster drain", [last.id, ...cluster]);
  await last.end("SIGTERM");
  await findings.eventually("cluster remove", [last.id, ...cluster]);
  await findings.exit("cluster remove", "refused", [last.id, ...cluster]);
  await findings.json("cluster rebalance", cluster);
  await findings.exit("cluster recover", "refused", ["t/0", "--dry-run", ...cluster]);
  await findings.exit("cluster recover", "wrong usage", ["t/0", ...cluster]);
}

async function recordBackup(
  findings: Findings,
  file: string,
  cluster: readonly string[],
): Promise<void> {
  await findings.json("cluster backup", [file, "--with-data", ...cluster]);
  await findings.exit("cluster backup", "the file exists", [file, ...cluster]);
  await findings.exit("cluster restore", "the topic exists", [file, ...cluster]);
  await findings.json("topic delete", ["t", ...cluster]);
  await findings.json("cluster restore", [file, ...cluster]);
}

async function recordManagers(
  findings: Findings,
  queue: ServedQueue,
  freeAddress: () => string,
): Promise<void> {
  const { cluster, managers: [first] } = queue;
  const join = async (id: string) => {
    const listen = freeAddress();
    await queue.startManager(id, listen, `m1=${first.address},${id}=${listen}`);
    return `${id}=${listen}`;
  };
  await findings.json("cluster add-manager", [await join("m2"), ...cluster]);
  await findings.json("cluster replace-manager", ["m2", await join("m3"), ...cluster]);
  await findings.json("cluster remove-manager", ["m3", ...cluster]);
}

/** Runs the commands that need no cluster. */
export async function recordSecrets(findings: Findings, { folder }: Environment): Promise<void> {
  const created = await findings.exit("token create", "done", []);
  const token = join(folder, "token");
  Deno.writeTextFileSync(token, created.stdout, { mode: 0o600 });
  await findings.exit("token client", "done", ["--token-file", token]);
  await findings.json("tls init", [join(folder, "tls"), "localhost"]);
  for (const shell of ["bash", "zsh", "fish"]) {
    await findings.exit("completions", `${shell}, done`, [shell]);
  }
  await findings.exit("completions", "wrong usage", []);
}

/** Matches the recorded lines of the commands that start server processes. */
export const PROCESS_COMMAND_LINE = /^(\w+: )?(exit|json) (up|chaos|bench failover)\b/;

/** Runs the commands that start server processes, if this build can be started as a process. */
export async function recordProcessCommands(
  findings: Findings,
  { processes: own, folder, freePort }: Environment,
): Promise<void> {
  if (own === undefined) return;
  const run = async (command: string, words: readonly string[]) => {
    const base = ["--base-port", String(freePort() + 100), "--json"];
    const { code, stdout, stderr } = await own.run([...command.split(" "), ...base, ...words]);
    // On a busy machine, `chaos` may report that it was too slow. That report has the same keys.
    if (stdout === "") throw new Error(`trilog ${command} ended with ${code}: ${stderr}`);
    findings.keys(command, stdout);
  };
  const html = join(folder, "chaos.html");
  const faults = ["--chaos", "kill", "--duration", "1s"];
  await run("chaos", ["--workload", "register", ...faults, "--html", html]);
  await run("bench failover", ["--runs", "1"]);
  const base = String(freePort() + 100);
  const data = join(folder, "up");
  const up = await own.start(["up", "--data", data, "--base-port", base, "--json"]);
  await eventually("trilog up to be ready", () => up.stdout().includes("\n"));
  findings.keys("up", up.stdout());
  findings.lines.add(`exit up, SIGINT: ${await up.end("SIGINT")}`);
}
