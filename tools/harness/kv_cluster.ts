/** This module runs nodes of the key-value store, and their clients, as real processes. */

import { eventually, type Harness, type ProcessResult, startingWith } from "./harness.ts";
import { AppCluster, assertSuccess, type Terminal, type TerminalResponse } from "./app_cluster.ts";

export class KvCluster extends AppCluster {
  /** The idle terminals, keyed by the addresses to which they connect. */
  private readonly idle = new Map<string, Terminal[]>();

  /** Starts `count` nodes named k1, k2 and so on, and waits until all are serving. */
  static start(harness: Harness, count: number, flags: readonly string[] = []): Promise<KvCluster> {
    return new KvCluster(harness, "kv", flags).bootstrap(count);
  }

  protected override status(name: string): Promise<TerminalResponse> {
    return this.sendOk([name], "status");
  }

  /** Runs one command, given as arguments, against these nodes. */
  run(
    names: readonly string[],
    words: readonly string[],
    flags: string[] = [],
  ): Promise<ProcessResult> {
    const addresses = this.addresses(names);
    return this.harness.run(["kv", "--connect", addresses, ...flags, "--", ...words]);
  }

  /**
   * Sends a command and returns its JSON response. Terminals are reused, because starting a process
   * for each command would dominate the test's run time.
   */
  async send(names: readonly string[], ...words: readonly string[]): Promise<TerminalResponse> {
    const addresses = this.addresses(names);
    const idle = this.idle.get(addresses) ?? [];
    this.idle.set(addresses, idle);
    const terminal = idle.pop() ?? this.terminal(names);
    const line = words.map((word) => / /.test(word) ? `"${word}"` : word).join(" ");
    const answer = await terminal.send(line);
    idle.push(terminal);
    return answer;
  }

  /** Sends a command and asserts that it succeeds. */
  async sendOk(names: readonly string[], ...words: readonly string[]): Promise<TerminalResponse> {
    return assertSuccess(words.join(" "), await this.send(names, ...words));
  }

  /** Retries a command until it succeeds. */
  async eventually(
    names: readonly string[],
    ...words: readonly string[]
  ): Promise<TerminalResponse> {
    return await eventually(`success of ${words.join(" ")}`, () => this.sendOk(names, ...words));
  }
}

export const threeNodes = startingWith((harness) => KvCluster.start(harness, 3));
