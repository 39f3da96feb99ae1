/** Nodes of the key-value store as real processes, and clients that ask them. */

import { eventually, type Finished, type Harness, startingWith } from "./harness.ts";
import { type Answer, AppCluster, succeeded, type Terminal } from "./app_cluster.ts";

export class KvCluster extends AppCluster {
  /** Terminals without work, by the addresses that they ask. */
  private readonly idle = new Map<string, Terminal[]>();

  /** `count` nodes named k1, k2, ..., all of them serving. */
  static start(harness: Harness, count: number, flags: readonly string[] = []): Promise<KvCluster> {
    return new KvCluster(harness, "kv", flags).found(count);
  }

  protected override status(name: string): Promise<Answer> {
    return this.done([name], "status");
  }

  /** One command in words, given to these nodes. */
  run(names: readonly string[], words: readonly string[], flags: string[] = []): Promise<Finished> {
    const addresses = this.addresses(names);
    return this.harness.run(["kv", "--connect", addresses, ...flags, "--", ...words]);
  }

  /** The JSON that a command brings. A process for each would be most of a test's work. */
  async ask(names: readonly string[], ...words: readonly string[]): Promise<Answer> {
    const addresses = this.addresses(names);
    const idle = this.idle.get(addresses) ?? [];
    this.idle.set(addresses, idle);
    const terminal = idle.pop() ?? this.terminal(names);
    const line = words.map((word) => / /.test(word) ? `"${word}"` : word).join(" ");
    const answer = await terminal.ask(line);
    idle.push(terminal);
    return answer;
  }

  /** A command that must succeed. */
  async done(names: readonly string[], ...words: readonly string[]): Promise<Answer> {
    return succeeded(words.join(" "), await this.ask(names, ...words));
  }

  /** A command, repeated until it succeeds. */
  async eventually(names: readonly string[], ...words: readonly string[]): Promise<Answer> {
    return await eventually(`success of ${words.join(" ")}`, () => this.done(names, ...words));
  }
}

export const threeNodes = startingWith((harness) => KvCluster.start(harness, 3));
