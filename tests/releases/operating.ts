/** Commands that operate clusters, and those that start clusters of their own. */

import { join } from "@std/path";
import { eventually } from "../e2e/harness.ts";
import type { Findings, Surroundings } from "./findings.ts";
import type { Started } from "./program.ts";

interface Server extends Started {
  readonly id: string;
  readonly address: string;
}

/** Managers and brokers, each with a directory in `folder`. */
export interface ServedQueue {
  /** Flags of clients. */
  readonly cluster: readonly [flag: string, managers: string];
  readonly managers: Server[];
  readonly brokers: Server[];
  startManager(id: string, listen: string, peers: string): Promise<void>;
  stop(): Promise<void>;
}

export async function serveQueue(
  { runner, folder, freePort }: Surroundings,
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

/** Operates a cluster, whose topics are copied to another one before that. */
export async function onOperation(findings: Findings, surroundings: Surroundings): Promise<void> {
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
        // A busy machine may lose the answer to the first one.
        return ran.code === 0 || ran.stderr.includes("topic_exists");
      });
    }
    await findings.json("produce", ["t", ...cluster], "a\nb\n");
    await findings.json("mirror", ["t", "--to", target.brokers[0].address, ...cluster]);
    await target.stop();
    await findings.json("cluster audit", cluster);
    await onGroup(findings, cluster);
    await onBrokers(findings, source);
    await onBackup(findings, join(folder, "all.backup"), cluster);
    await onManagers(findings, source, () => `127.0.0.1:${freePort()}`);
  } finally {
    await Promise.all([source.stop(), target.stop()]);
  }
}

async function onGroup(findings: Findings, cluster: readonly string[]): Promise<void> {
  await findings.json("consume", ["t", "--max", "1", "--group", "g", ...cluster]);
  await findings.eventually("group delete", ["g", ...cluster]);
  await findings.exit("group delete", "refused", ["g", ...cluster]);
}

async function onBrokers(findings: Findings, { cluster, brokers }: ServedQueue): Promise<void> {
  const last = brokers.pop()!;
  // These are refused while a broker that was slow counts as dead.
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

async function onBackup(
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

async function onManagers(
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

/** Commands that need no cluster. */
export async function onSecrets(findings: Findings, { folder }: Surroundings): Promise<void> {
  const created = await findings.exit("token create", "done", []);
  const token = join(folder, "token");
  Deno.writeTextFileSync(token, created?.stdout ?? "", { mode: 0o600 });
  await findings.exit("token client", "done", ["--token-file", token]);
  await findings.json("tls init", [join(folder, "tls"), "localhost"]);
  for (const shell of ["bash", "zsh", "fish"]) {
    await findings.exit("completions", `${shell}, done`, [shell]);
  }
  await findings.exit("completions", "wrong usage", []);
}

/** Lines of the commands that start servers as processes, whatever others there are. */
export const OF_OWN_PROCESSES = /^(\w+: )?(exit|json) (up|chaos|bench failover)\b/;

/** These commands, where processes of this build can be started. */
export async function onOwnProcesses(
  findings: Findings,
  { processes: own, folder, freePort }: Surroundings,
): Promise<void> {
  if (own === undefined) return;
  const run = async (command: string, words: readonly string[]) => {
    if (!findings.has(command)) return;
    const base = ["--base-port", String(freePort() + 100), "--json"];
    const { code, stdout, stderr } = await own.run([...command.split(" "), ...base, ...words]);
    // A busy machine may be too slow for `chaos`: it says so in the same form.
    if (stdout === "") throw new Error(`trilog ${command} ended with ${code}: ${stderr}`);
    findings.keys(command, stdout);
  };
  const html = join(folder, "chaos.html");
  const faults = ["--chaos", "kill", "--duration", "1s"];
  await run("chaos", ["--workload", "register", ...faults, "--html", html]);
  // Earlier releases give up where the topic takes three seconds.
  await eventually("a failover", () => run("bench failover", ["--runs", "1"]).then(() => true));
  const base = String(freePort() + 100);
  const data = join(folder, "up");
  const up = await own.start(["up", "--data", data, "--base-port", base, "--json"]);
  await eventually("trilog up to be ready", () => up.stdout().includes("\n"));
  findings.keys("up", up.stdout());
  findings.lines.add(`exit up, SIGINT: ${await up.end("SIGINT")}`);
}
