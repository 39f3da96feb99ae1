/** This module runs three servers, and shell commands with restic and the script of deploy/backup. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { eventually, type Harness } from "../../../tools/harness/harness.ts";
import { execute } from "../../../tools/harness/programs.ts";
import { DEPLOYED } from "./deployed_commands.ts";

export const BOOTSTRAP = "127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003";
export const FOLDER = { RESTIC_REPOSITORY: "repository" };
export const RESTORE = "restic dump latest trilog.backup | trilog cluster restore -";
export const MIB = 2 ** 20;

export class Site {
  readonly cwd: string;
  private servers = [];

  constructor(
    private readonly harness: Harness,
    readonly bootstrap = BOOTSTRAP,
    private readonly timeoutMs = 120_000,
  ) {
    this.cwd = harness.temporaryDirectory();
    for (const name of ["bin", "scratch", "secret"]) Deno.mkdirSync(join(this.cwd, name));
    Deno.symlinkSync(harness.binary, join(this.cwd, "bin/trilog"));
  }

  execute(words: readonly string[], variables = {}) {
    const env = {
      PATH: [join(this.cwd, "bin"), DEPLOYED, Deno.env.get("PATH")].join(":"),
      TRILOG_TOKEN_FILE: "token",
      RESTIC_PASSWORD: "dummy",
      RESTIC_CACHE_DIR: join(this.cwd, "scratch/restic"),
      ...variables,
      // The names of pods do not resolve here.
      TRILOG_BOOTSTRAP: this.bootstrap,
    };
    return execute(words, { cwd: this.cwd, env, timeoutMs: this.timeoutMs });
  }

  /** Runs a shell command, or the words of a program, and returns what it printed. */
  async run(command: string | readonly string[], variables = {}, succeeds = true): Promise<string> {
    const words = typeof command === "string"
      ? ["bash", "-eo", "pipefail", "-c", command]
      : command;
    const { success, printed } = await this.execute(words, variables);
    assertEquals(success, succeeds, `${command}: ${printed}`);
    return printed;
  }

  /** Returns the arguments of each server. */
  serverArguments(): string[][] {
    return this.bootstrap.split(",").map((address, at) => [
      "server",
      `--listen=${address}`,
      `--join=${this.bootstrap}`,
      `--data=${this.cwd}/data/s${at}`,
      `--token-file=${this.cwd}/token`,
    ]);
  }

  async startServers(): Promise<void> {
    this.servers = this.serverArguments().map((words) => this.harness.start(...words));
    for (const server of this.servers) await server.line("stderr", /^listening on /);
    const isComplete = new RegExp(`CLOSED.*${this.servers.length} brokers alive`);
    const status = () => this.execute(["trilog", "cluster", "status"]);
    await eventually("a closed cluster", async () => isComplete.test((await status()).printed));
  }

  async burn(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.kill()));
    Deno.removeSync(join(this.cwd, "data"), { recursive: true });
  }

  /** Produces random lines of 1 KiB, which restic cannot compress below three quarters. */
  produce(mebibytes: number): Promise<string> {
    const lines = `head -c ${mebibytes * MIB * 3 / 4} /dev/urandom | base64 -w 1024`;
    return this.run(`${lines} | trilog produce orders`);
  }

  async snapshots(repository): Promise<{ summary: Record<string, number> }[]> {
    return JSON.parse(await this.run("restic snapshots --json", repository));
  }
}
