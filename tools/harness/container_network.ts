/**
 * This module builds a container network as Docker does. It has a bridge, a network namespace with
 * a veth pair for each container, and ports that are published by destination NAT. The host is also
 * a namespace, so no traffic can leave the test.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { type Harness, type ProcessResult, type RunningProcess, skippedIf } from "./harness.ts";
import { findProgram } from "./programs.ts";

const BRIDGE = "ip link add br0 type bridge && ip link add v0 type veth peer name v1";
const NAT = "add table ip t; add chain ip t c { type nat hook output priority -100; }";

const unshare = findProgram("unshare (as root)", ["unshare"], ["-m", "-p", "-f", "true"]);
const nsenter = findProgram("nsenter");
const canBridge = findProgram("ip with bridges", ["unshare"], ["-n", "sh", "-c", BRIDGE]);
const canMap = findProgram("nft with NAT", ["unshare"], ["-n", "nft", NAT]);

/** Declares tests that are skipped if namespaces or one of these programs are unavailable. */
export function withContainers(...programs: readonly (string | null)[]) {
  return skippedIf([unshare, nsenter, canBridge, canMap, ...programs].includes(null));
}

const GATEWAY = "172.30.0.1";

/** A script that sets up a namespace in which host names resolve only from the file $1. */
const NAMESPACE = `
echo 'hosts: files' > "$1.order" && mount --bind "$1.order" /etc/nsswitch.conf || exit
mount --bind "$1" /etc/hosts && ip link set lo up || exit
echo up; exec cat
`;

/**
 * A script that sets up the host. Inside a container, a connection to a port that is published on
 * the host's loopback interface appears to come from the gateway.
 */
const HOST = `
ip link add br0 type bridge && ip address add ${GATEWAY}/24 dev br0 && ip link set br0 up &&
echo 1 > /proc/sys/net/ipv4/conf/br0/route_localnet &&
nft 'add table ip ports
  add chain ip ports published { type nat hook output priority -100; }
  add chain ip ports source { type nat hook postrouting priority 100; }
  add rule ip ports source ip saddr 127.0.0.0/8 oifname br0 masquerade'
`;

export class Namespace {
  private readonly holder: RunningProcess;

  /** `hosts` is the content of the namespace's /etc/hosts. */
  constructor(private readonly harness: Harness, hosts: string) {
    const file = join(harness.temporaryDirectory(), "hosts");
    Deno.writeTextFileSync(file, `127.0.0.1 localhost\n${hosts}`);
    this.holder = harness.startCommand(unshare!, "-m", "-n", "sh", "-c", NAMESPACE, "sh", file);
  }

  /** Waits until the namespace can be entered, and returns the id of its process. */
  async ready(): Promise<number> {
    await this.holder.line("stdout", /^up$/);
    return this.holder.pid;
  }

  start(...words: readonly string[]): RunningProcess {
    return this.harness.startCommand(nsenter!, ...this.entering(words));
  }

  run(words: readonly string[], input = ""): Promise<ProcessResult> {
    return this.harness.runWith(nsenter!, this.entering(words), input);
  }

  /** Runs a program that must succeed, and returns its standard output. */
  async runOk(words: readonly string[], input = ""): Promise<string> {
    const { code, stdout, stderr } = await this.run(words, input);
    assertEquals(code, 0, `${words.join(" ")}: ${stderr}${stdout}`);
    return stdout;
  }

  private entering(words: readonly string[]): string[] {
    return ["-t", String(this.holder.pid), "-m", "-n", ...words];
  }
}

export class ContainerNetwork {
  private constructor(
    readonly host: Namespace,
    readonly containers: Readonly<Record<string, Namespace>>,
    private readonly names: readonly string[],
  ) {}

  /** Starts the containers. They can resolve each other's names, but the host cannot. */
  static async start(harness: Harness, names: readonly string[]): Promise<ContainerNetwork> {
    const host = new Namespace(harness, "127.0.0.1 queue.example.test\n");
    await host.ready();
    await host.runOk(["sh", "-c", HOST]);
    const hosts = names.map((name, at) => `${addressOf(at)} ${name}\n`).join("");
    const containers = names.map(() => new Namespace(harness, hosts));
    for (const [at, container] of containers.entries()) {
      const pair = `ip link add v${at} type veth peer name eth0 netns ${await container.ready()}`;
      await host.runOk(["sh", "-c", `${pair} && ip link set v${at} master br0 up`]);
      const link = `ip address add ${addressOf(at)}/24 dev eth0 && ip link set eth0 up`;
      await container.runOk(["sh", "-c", `${link} && ip route add default via ${GATEWAY}`]);
    }
    const byName = Object.fromEntries(names.map((name, at) => [name, containers[at]]));
    return new ContainerNetwork(host, byName, names);
  }

  /** Publishes a port, like `docker run -p 127.0.0.1:OUTER:INNER`. */
  async publish(name: string, outer: number, inner: number): Promise<void> {
    const to = `${addressOf(this.names.indexOf(name))}:${inner}`;
    const rule = `ip daddr 127.0.0.1 tcp dport ${outer} dnat to ${to}`;
    await this.host.runOk(["nft", `add rule ip ports published ${rule}`]);
  }
}

function addressOf(at: number): string {
  return `172.30.0.${at + 2}`;
}
