/**
 * This module runs three servers and their clients on loopback in a network namespace of their own,
 * and silences one server. A machine is a group id, by which nft marks the connections that it opens.
 */

import { join } from "@std/path";
import { Namespace } from "../../harness/container_network.ts";
import type { Harness, RunningProcess } from "../../harness/harness.ts";

export const FAULTS = { drop: "dropped packets", suspend: "a suspended process" } as const;
export type Fault = keyof typeof FAULTS;

export const SERVERS = [0, 1, 2] as const;
export const HOST = "127.0.0.1";
export const USER = "root";
const START_TIMEOUT_MS = 240_000;

export const portOf = (server: number) => 9_001 + server;
export const peerPortOf = (server: number) => 9_011 + server;
const groupOf = (server: number) => 6_001 + server;
export const ADDRESSES = SERVERS.map((server) => `${HOST}:${portOf(server)}`);

/** The paths of the files with which all systems are secured. */
export type Secrets = Readonly<
  Record<"authority" | "certificate" | "key" | "token" | "password", string>
>;

export async function createSecrets(harness: Harness): Promise<Secrets> {
  const [tls, token, password] = ["tls", "token", "password"]
    .map((name) => harness.temporaryPath(name));
  await harness.runOk(["tls", "init", tls, HOST]);
  for (const file of [token, password]) await harness.runOk(["token", "create", "--out", file]);
  const [authority, certificate, key] = ["ca.pem", `${HOST}.pem`, `${HOST}.key`]
    .map((name) => join(tls, name));
  return { authority, certificate, key, token, password };
}

export class Machines {
  readonly servers: RunningProcess[] = [];
  readonly namespace: Namespace;

  constructor(private readonly harness: Harness, readonly secrets: Secrets) {
    this.namespace = new Namespace(harness, "");
  }

  async startServers(commandOf: (server: number, data: string) => string[]): Promise<void> {
    await this.namespace.ready();
    await this.nft(
      "add table ip t",
      "add chain ip t arriving { type filter hook input priority 0; }",
      "add chain ip t leaving { type filter hook output priority 0; }",
      ...SERVERS.map(groupOf)
        .map((id) => `add rule ip t leaving ct state new meta skgid ${id} ct mark set ${id}`),
    );
    for (const server of SERVERS) {
      const machine = ["setpriv", `--regid=${groupOf(server)}`, "--clear-groups"];
      const command = commandOf(server, this.harness.temporaryPath("data"));
      this.servers.push(this.namespace.start(...machine, ...command));
    }
  }

  /** Starts a program with the addresses and a login, and waits until it prints `ready`. */
  async startClients(...command: string[]): Promise<RunningProcess> {
    const { authority, password } = this.secrets;
    const program = this.namespace.start(
      ...["env", `TRILOG_BOOTSTRAP=${ADDRESSES}`, `TRILOG_TLS_CA=${authority}`],
      ...[`TRILOG_USER=${USER}`, `TRILOG_PASSWORD_FILE=${password}`, ...command],
    );
    await program.line("stdout", /^ready$/, { timeoutMs: START_TIMEOUT_MS });
    return program;
  }

  /** Packets are dropped on arrival, because a sender gets an error for those dropped earlier. */
  async silence(server: number, fault: Fault): Promise<void> {
    if (fault === "suspend") return this.servers[server].signal("SIGSTOP");
    const own = `ct mark ${groupOf(server)}`;
    const ports = ["dport", "sport"]
      .map((side) => `tcp ${side} { ${portOf(server)}, ${peerPortOf(server)} }`);
    const rules = [
      // A machine that is cut off still reaches itself.
      ...ports.map((port) => `${own} ${port} accept`),
      ...[own, ...ports].map((match) => `${match} drop`),
    ];
    await this.nft(...rules.map((rule) => `add rule ip t arriving ${rule}`));
  }

  async restore(server: number, fault: Fault): Promise<void> {
    if (fault === "suspend") this.servers[server].signal("SIGCONT");
    else await this.nft("flush chain ip t arriving");
  }

  private async nft(...commands: string[]): Promise<void> {
    await this.namespace.runOk(["nft", commands.join("\n")]);
  }
}
