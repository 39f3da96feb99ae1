/**
 * This module runs ATMs as real processes, connected by network links that tests can cut. A teller
 * is a client that types commands at one ATM.
 */

import { assertEquals } from "@std/assert";
import { eventually, type Harness, startingWith } from "./harness.ts";
import { Links } from "../../lib/verify/chaos/links.ts";
import { AppCluster, assertSuccess, type Terminal, type TerminalResponse } from "./app_cluster.ts";

export type { TerminalResponse };

/**
 * Flags for tests in which the leader must not change. A busy machine can stall a process for the
 * default election timeout of 300 ms.
 */
export const STABLE_LEADER_FLAGS = ["--election-timeout", "1s"];

/** A client at one ATM. */
export class Teller {
  private last: Promise<unknown> = Promise.resolve();

  constructor(private readonly terminal: Terminal) {}

  /** Sends a line after all earlier lines. */
  send(line: string): Promise<TerminalResponse> {
    const response = this.last.then(() => this.terminal.send(line));
    this.last = response.catch(() => {});
    return response;
  }

  /** Sends a line and asserts that it succeeds. */
  async sendOk(line: string): Promise<TerminalResponse> {
    return assertSuccess(line, await this.send(line));
  }

  /**
   * Sends a line until it succeeds. A command that may have moved money is retried with the same
   * id.
   */
  async eventually(line: string): Promise<TerminalResponse> {
    return await eventually(`success of "${line}"`, async () => {
      const response = await this.send(line);
      if (response.code === "outcome_unknown" && !line.includes("--request-id")) {
        line += ` --request-id ${response.requestId}`;
      }
      return assertSuccess(line, response);
    });
  }
}

export class AtmCluster extends AppCluster {
  /** The links between the ATMs. Tellers connect directly and are not affected. */
  readonly links = new Links();
  private readonly tellers = new Map<string, Teller>();

  /**
   * Starts `count` ATMs named a1, a2 and so on, and waits until all are serving and one is the
   * leader.
   */
  static async start(harness: Harness, count: number, flags: readonly string[] = []) {
    const cluster = new AtmCluster(harness, "atm", flags);
    harness.defer(() => cluster.links.close());
    await cluster.bootstrap(count);
    await eventually("a first leader", () => cluster.hasLogged("became leader"));
    return cluster;
  }

  protected override advertise(name: string, port: number): string {
    return this.links.add(name, port);
  }

  protected override status(name: string): Promise<TerminalResponse> {
    return this.at(name).sendOk("status");
  }

  /** Returns whether the current process of any ATM has logged this text. */
  hasLogged(text: string): boolean {
    return this.names.some((name) => this.process(name).text("stderr").includes(text));
  }

  /** Returns the teller of an ATM, which stays connected for the whole test. */
  at(name: string): Teller {
    if (!this.tellers.has(name)) this.tellers.set(name, this.newTeller(name));
    return this.tellers.get(name)!;
  }

  /** Returns an additional, independent teller at an ATM. */
  newTeller(name: string): Teller {
    return new Teller(this.terminal([name]));
  }

  /** Returns the balances by account, as one ATM reports them. */
  async balances(name: string): Promise<Record<string, string>> {
    const { accounts } = await this.at(name).eventually("accounts");
    return Object.fromEntries(
      accounts.map(({ account, balance }: TerminalResponse) => [account, balance]),
    );
  }

  /** Asserts that each of these ATMs reports exactly these balances. */
  async assertBalances(
    expected: Readonly<Record<string, string>>,
    names = this.names,
  ): Promise<void> {
    for (const name of names) assertEquals(await this.balances(name), expected, `at ${name}`);
  }

  /** Deposits one cent `count` times through a pipe at one ATM. */
  async deposits(name: string, account: string, count: number): Promise<void> {
    const pipe = this.harness.start("atm", "--connect", this.node(name).address);
    await pipe.write(`deposit ${account} 0.01\n`.repeat(count));
    await pipe.endInput();
    // Each deposit waits for the disks, so a thousand can take minutes on a busy machine.
    for (let from = 0; from < count; from += 1) await pipe.line("stdout", /./, { from });
    assertEquals([await pipe.status(), pipe.text("stderr")], [0, ""]);
  }
}

export const threeAtms = startingWith((harness) => AtmCluster.start(harness, 3));

/** Returns the sum of the balances in cents. */
export function centsOf(balances: Readonly<Record<string, string>>): number {
  return Object.values(balances).reduce((sum, text) => sum + Number(text.replace(".", "")), 0);
}
