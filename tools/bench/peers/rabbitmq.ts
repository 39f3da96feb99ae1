/**
 * This module runs RabbitMQ with quorum queues of three replicas, which sync a shared log before
 * they acknowledge a write.
 */

import { existsSync } from "@std/fs";
import { dirname, join } from "@std/path";
import { freePort, type Harness } from "../../harness/harness.ts";
import { outputOf } from "../../harness/programs.ts";
import { GoClient, hasGo } from "./go_client.ts";
import { type Peer, waitForPorts } from "./peer.ts";

/** The real program. Debian's wrappers on the PATH switch to another user before they run it. */
const DEBIAN = "/usr/lib/rabbitmq/bin/rabbitmqctl";
const ON_LOOPBACK = "-kernel inet_dist_use_interface {127,0,0,1}";

/**
 * Finds `rabbitmqctl` without running it, because a run leaves an `epmd` process behind if there is
 * none yet.
 */
export function findControl(): string | null {
  const onPath = (Deno.env.get("PATH") ?? "").split(":").map((path) => join(path, "rabbitmqctl"));
  return [DEBIAN, ...onPath].find((path) => existsSync(path)) ?? null;
}

export function installedVersion(): string | null {
  const control = findControl();
  if (control === null) console.log("not installed: rabbitmqctl");
  if (control === null) return null;
  const plugins = [...Deno.readDirSync(join(Deno.realPathSync(control), "../../plugins"))];
  return /\brabbit-([\d.]*\d)/.exec(plugins.map(({ name }) => name).join(" "))?.[1] ?? "unknown";
}

export const rabbitmq: Peer = {
  name: "RabbitMQ",
  confirms: "synced",
  version: () => hasGo() ? installedVersion() : null,

  async start(harness) {
    const directory = harness.temporaryDirectory();
    const control = findControl()!;
    const env = {
      HOME: directory,
      ERL_EPMD_PORT: String(freePort()),
      ERL_EPMD_ADDRESS: "127.0.0.1",
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: ON_LOOPBACK,
      RABBITMQ_CTL_ERL_ARGS: ON_LOOPBACK,
    };
    Deno.writeTextFileSync(join(directory, ".erlang.cookie"), crypto.randomUUID(), { mode: 0o600 });
    // Otherwise the first node would start an `epmd` that outlives it.
    startWith(harness, env, "epmd");
    await waitForPorts([Number(env.ERL_EPMD_PORT)]);
    const ports = [0, 1, 2].map(freePort);
    const server = join(dirname(control), "rabbitmq-server");
    for (const [at, port] of ports.entries()) {
      startWith(harness, { ...env, ...nodeSettings(directory, at, port) }, server);
    }
    await waitForPorts(ports);
    await outputOf([control, "-n", "r0@localhost", "await_online_nodes", "3"], { env });
    const pids = [0, 1, 2].map((at) => Number(Deno.readTextFileSync(join(directory, `${at}.pid`))));
    const client = new GoClient("rabbitmq", ports, pids);
    return {
      pids: () => pids,
      address: `127.0.0.1:${ports[0]}`,
      publish: (load) => client.write(load),
      failover: () => client.failover(),
    };
  },
};

function startWith(harness: Harness, env: Record<string, string>, program: string): void {
  const settings = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  harness.startCommand("env", ...settings, program);
}

function nodeSettings(directory: string, at: number, port: number): Record<string, string> {
  const nodes = [0, 1, 2].map((node) => `r${node}@localhost`);
  return {
    RABBITMQ_DIST_PORT: String(freePort()),
    ...nodeFiles(directory, at, nodes, [`listeners.tcp.1 = 127.0.0.1:${port}`]),
  };
}

/**
 * Writes the configuration files of a node and returns the environment variables that refer to
 * them.
 */
export function nodeFiles(
  directory: string,
  at: number,
  nodes: readonly string[],
  settings: readonly string[],
): Record<string, string> {
  const path = (ending: string) => join(directory, `${at}.${ending}`);
  const lines = [
    ...settings,
    "cluster_formation.peer_discovery_backend = classic_config",
    ...nodes.map((node, n) => `cluster_formation.classic_config.nodes.${n + 1} = ${node}`),
    "log.file.level = warning",
  ];
  Deno.writeTextFileSync(path("conf"), `${lines.join("\n")}\n`);
  Deno.writeTextFileSync(path("plugins"), "[].\n");
  return {
    // This makes the script replace itself with the node, so that stopping the process stops the
    // node.
    RUNNING_UNDER_SYSTEMD: "true",
    RABBITMQ_NODENAME: nodes[at],
    RABBITMQ_MNESIA_BASE: path("data"),
    RABBITMQ_LOG_BASE: path("log"),
    RABBITMQ_CONFIG_FILE: path("conf"),
    RABBITMQ_PID_FILE: path("pid"),
    RABBITMQ_ENABLED_PLUGINS_FILE: path("plugins"),
  };
}
