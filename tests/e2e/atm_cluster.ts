/** ATMs as real processes behind links that can be cut, and tellers at them. */

import { assert, assertEquals } from "@std/assert";
import { eventually, type Harness, nowMs, startingWith } from "./harness.ts";
import { Links } from "../../lib/tools/chaos/links.ts";
import { type Answer, AppCluster, succeeded, type Terminal } from "./app_cluster.ts";

export type { Answer };

/**
 * An answer is promised within five seconds, which tests/apps/bank holds to the millisecond on
 * virtual time. Here a busy machine may add as much again.
 */
const LATEST_ANSWER_MS = 10_000;

/** For tests in which the leader must stay: a busy machine stops a process for the usual 300 ms. */
export const STEADY = ["--election-timeout", "1s"];

/** A person at one ATM. */
export class Teller {
  private last: Promise<unknown>;

  constructor(private readonly terminal: Terminal) {
    // No answer is timed before the terminal's process has started.
    this.last = terminal.ask("help");
    this.last.catch(() => {});
  }

  /** Types a line after those before it; the answer must come within the promised time. */
  ask(line: string): Promise<Answer> {
    const answer = this.last.then(() => this.askNow(line));
    this.last = answer.catch(() => {});
    return answer;
  }

  private async askNow(line: string): Promise<Answer> {
    const startMs = nowMs();
    const answer = await this.terminal.ask(line);
    const tookMs = nowMs() - startMs;
    assert(tookMs <= LATEST_ANSWER_MS, `"${line}" was answered after ${Math.round(tookMs)} ms`);
    return answer;
  }

  /** Types a line whose answer must be a success. */
  async done(line: string): Promise<Answer> {
    return succeeded(line, await this.ask(line));
  }

  /** Types a line until it succeeds; one that may have moved money is repeated under its id. */
  async eventually(line: string): Promise<Answer> {
    return await eventually(`success of "${line}"`, async () => {
      const answer = await this.ask(line);
      if (answer.code === "outcome_unknown" && !line.includes("--request-id")) {
        line += ` --request-id ${answer.requestId}`;
      }
      return succeeded(line, answer);
    });
  }
}

export class AtmCluster extends AppCluster {
  /** Between the ATMs; tellers connect past them. */
  readonly links = new Links();
  private readonly tellers = new Map<string, Teller>();

  /** `count` ATMs named a1, a2, ..., all of them serving, and one leads. */
  static async start(harness: Harness, count: number, flags: readonly string[] = []) {
    const cluster = new AtmCluster(harness, "atm", flags);
    harness.defer(() => cluster.links.close());
    await cluster.found(count);
    await eventually("a first leader", () => cluster.hasLogged("became leader"));
    return cluster;
  }

  protected override advertise(name: string, port: number): string {
    return this.links.add(name, port);
  }

  protected override status(name: string): Promise<Answer> {
    return this.at(name).done("status");
  }

  /** Whether the present process of any ATM has logged this. */
  hasLogged(text: string): boolean {
    return this.names.some((name) => this.process(name).text("stderr").includes(text));
  }

  /** The teller of an ATM; one each, connected for as long as the test runs. */
  at(name: string): Teller {
    if (!this.tellers.has(name)) this.tellers.set(name, this.another(name));
    return this.tellers.get(name)!;
  }

  /** One more teller at an ATM, independent of the others there. */
  another(name: string): Teller {
    return new Teller(this.terminal([name]));
  }

  /** Balances by account at an ATM. */
  async balances(name: string): Promise<Record<string, string>> {
    const { accounts } = await this.at(name).eventually("accounts");
    return Object.fromEntries(accounts.map(({ account, balance }: Answer) => [account, balance]));
  }

  /** Every one of these ATMs has exactly these balances. */
  async agreeOn(expected: Readonly<Record<string, string>>, names = this.names): Promise<void> {
    for (const name of names) assertEquals(await this.balances(name), expected, `at ${name}`);
  }

  /** Deposits a cent that many times through a pipe at one ATM. */
  async deposits(name: string, account: string, count: number): Promise<void> {
    const pipe = this.harness.start("atm", "--connect", this.node(name).address);
    await pipe.write(`deposit ${account} 0.01\n`.repeat(count));
    await pipe.endInput();
    // Each waits for the disks: on a busy machine a thousand take minutes.
    for (let from = 0; from < count; from += 1) await pipe.line("stdout", /./, { from });
    assertEquals([await pipe.status(), pipe.text("stderr")], [0, ""]);
  }
}

export const threeAtms = startingWith((harness) => AtmCluster.start(harness, 3));

/** The sum of balances, in cents. */
export function centsOf(balances: Readonly<Record<string, string>>): number {
  return Object.values(balances).reduce((sum, text) => sum + Number(text.replace(".", "")), 0);
}
