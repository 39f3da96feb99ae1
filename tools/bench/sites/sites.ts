/**
 * This module runs three servers with TLS, each in a network namespace of its own. Every pair of sites
 * has a wire that delays its packets. The delay comes from VDE's `wirefilter`, because many kernels
 * lack netem.
 */

import { join } from "@std/path";
import { Namespace } from "../../harness/container_network.ts";
import {
  eventually,
  type Harness,
  jsonLines,
  type ProcessResult,
  type RunningProcess,
} from "../../harness/harness.ts";

export const SITES = [0, 1, 2] as const;
const PAIRS = [[0, 1], [0, 2], [1, 2]] as const;
const APPLICATION = join(import.meta.dirname!, "application.ts");
const CONFIG = join(import.meta.dirname!, "../../../deno.json");

/** The round trips between the first and second site, the first and third, and the second and third. */
export type RoundTrips = readonly [number, number, number];

export const hostOf = (site: number) => `10.77.0.${site + 1}`;
export const addressOf = (site: number) => `${hostOf(site)}:9001`;
const BOOTSTRAP = SITES.map(addressOf).join();

export class Sites {
  readonly servers: RunningProcess[] = [];
  readonly directory: string;
  private readonly namespaces: readonly Namespace[];

  private constructor(private readonly harness: Harness) {
    this.directory = harness.temporaryDirectory();
    this.namespaces = SITES.map(() => new Namespace(harness, ""));
  }

  /** Resolves when any one server may fail. */
  static async start(harness: Harness, roundTrips: RoundTrips): Promise<Sites> {
    const sites = new Sites(harness);
    const { directory } = sites;
    await Promise.all([
      sites.connect(roundTrips),
      harness.runOk(["token", "create", "--out", join(directory, "token")]),
      harness.runOk(["tls", "init", join(directory, "tls"), ...SITES.map(hostOf)]),
    ]);
    for (const site of SITES) sites.startServer(site);
    await sites.runOk(0, "cluster", "open");
    await sites.untilTolerant();
    return sites;
  }

  async untilTolerant(): Promise<void> {
    await this.runOk(0, "cluster", "status", "--wait");
  }

  /** Runs a client command at a site. */
  run(site: number, ...words: string[]): Promise<ProcessResult> {
    return this.namespaces[site].run(this.commandOf(words));
  }

  runOk(site: number, ...words: string[]): Promise<string> {
    return this.namespaces[site].runOk(this.commandOf(words));
  }

  /** Returns the findings of `trilog explain` other than that all is well. */
  async findings(site: number): Promise<string[]> {
    const { stdout, stderr } = await this.run(site, "explain", "--json");
    if (stdout === "") return [stderr];
    return jsonLines(stdout).flatMap(({ code, text }) => code === "healthy" ? [] : [text]);
  }

  /** Returns the number of elections that the running servers have won. */
  async elections(): Promise<number> {
    const token = (await this.harness.runOk(["token", "client", "--token-file", this.tokenFile]))
      .trim();
    const text = await this.namespaces[0].runOk([
      ...["curl", "--silent", "--fail", "--noproxy", "*", "--cacert", this.authorityFile],
      ...["--header", `Authorization: Bearer ${token}`, `https://${addressOf(0)}/metrics`],
    ]);
    const counts = [...text.matchAll(/^trilog_leader_changes_total\S* (\d+)$/gm)];
    if (counts.length !== SITES.length) {
      const lines = text.split("\n").filter((line) => /^trilog_(up|leader_changes)/.test(line));
      throw new Error(`a server has not reported its elections:\n${lines.join("\n")}`);
    }
    return counts.reduce((sum, [, count]) => sum + Number(count), 0);
  }

  /** Starts `application.ts` at a site. */
  startApplication(site: number, ...words: string[]): RunningProcess {
    const deno = [Deno.execPath(), "run", "--quiet", "-A", "--no-check", "--config", CONFIG];
    const access = [BOOTSTRAP, this.tokenFile, this.authorityFile];
    return this.namespaces[site].start(...deno, APPLICATION, ...access, ...words);
  }

  /** Cuts the site off first, so that no other server sees its connections close. */
  async burn(site: number): Promise<void> {
    await this.setRoutes(site, (other) => `blackhole ${hostOf(other)}`);
    await this.servers[site].kill();
    Deno.removeSync(this.dataOf(site), { recursive: true });
  }

  async rebuild(site: number): Promise<void> {
    await this.setRoutes(site, (other) => routeOf(site, other));
    this.startServer(site);
    await this.untilTolerant();
  }

  private get tokenFile(): string {
    return join(this.directory, "token");
  }

  private get authorityFile(): string {
    return join(this.directory, "tls", "ca.pem");
  }

  private dataOf(site: number): string {
    return join(this.directory, `s${site + 1}`);
  }

  private commandOf(words: readonly string[]): string[] {
    const access = ["--token-file", this.tokenFile, "--tls-ca", this.authorityFile];
    return [this.harness.binary, ...words, "--bootstrap", BOOTSTRAP, ...access];
  }

  private startServer(site: number): void {
    const certificate = join(this.directory, "tls", hostOf(site));
    this.servers[site] = this.namespaces[site].start(
      ...[this.harness.binary, "server", "--id", `s${site + 1}`, "--data", this.dataOf(site)],
      ...["--listen", addressOf(site), "--join", BOOTSTRAP, "--rack", `site-${site + 1}`],
      ...["--token-file", this.tokenFile, "--tls-ca", this.authorityFile],
      ...["--tls-cert", `${certificate}.pem`, "--tls-key", `${certificate}.key`],
    );
  }

  private async setRoutes(site: number, route: (other: number) => string): Promise<void> {
    const others = SITES.filter((other) => other !== site);
    await this.shell(site, ...others.map((other) => `ip route replace ${route(other)}`));
  }

  private async shell(site: number, ...commands: string[]): Promise<void> {
    await this.namespaces[site].runOk(["sh", "-c", commands.join(" && ")]);
  }

  private async connect(roundTrips: RoundTrips): Promise<void> {
    const pids = await Promise.all(this.namespaces.map((namespace) => namespace.ready()));
    for (const site of SITES) await this.shell(site, `ip address add ${hostOf(site)}/32 dev lo`);
    for (const [at, [near, far]] of PAIRS.entries()) {
      // Both ends are created at the near site. A tap device keeps working when it has been moved.
      const [nearEnd, farEnd] = [deviceOf(near, far), deviceOf(far, near)];
      const socket = join(this.directory, `wire-${at}`);
      const namespace = this.namespaces[near];
      namespace.start("vde_switch", "--hub", "--tap", nearEnd, "--sock", socket);
      const succeeds = async (...words: string[]) => (await namespace.run(words)).code === 0;
      await eventually("the switch", () => succeeds("test", "-S", join(socket, "ctl")));
      namespace.start(
        "wirefilter",
        "-v",
        `${socket}:tap://${farEnd}`,
        "-d",
        `${roundTrips[at] / 2}`,
      );
      await eventually("the wire", () => succeeds("ip", "link", "show", farEnd));
      await this.shell(
        near,
        `ip link set ${farEnd} netns ${pids[far]}`,
        `ip link set ${nearEnd} up`,
      );
      await this.shell(far, `ip link set ${farEnd} up`);
    }
    for (const site of SITES) await this.setRoutes(site, (other) => routeOf(site, other));
  }
}

function deviceOf(site: number, other: number): string {
  return `wire${site}${other}`;
}

function routeOf(site: number, other: number): string {
  return `${hostOf(other)} dev ${deviceOf(site, other)} src ${hostOf(site)}`;
}
