/** Nodes of the key-value store as real processes, and clients that ask them. */

import { assertEquals } from "@std/assert";
import { eventually, type Finished, type Harness } from "./harness.ts";
import { type Answer, AppCluster, type Terminal } from "./app_cluster.ts";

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
    const answer = await terminal.ask(
      words.map((word) => / /.test(word) ? `"${word}"` : word).join(" "),
    );
    idle.push(terminal);
    return answer;
  }

  /** A command that must succeed. */
  async done(names: readonly string[], ...words: readonly string[]): Promise<Answer> {
    const answer = await this.ask(names, ...words);
    assertEquals(answer.ok, true, `${words.join(" ")}: ${JSON.stringify(answer)}`);
    return answer;
  }

  /** A command, repeated until it succeeds. */
  async eventually(names: readonly string[], ...words: readonly string[]): Promise<Answer> {
    return await eventually(`success of ${words.join(" ")}`, async () => {
      const answer = await this.ask(names, ...words);
      if (!answer.ok) throw new Error(JSON.stringify(answer));
      return answer;
    });
  }
}
