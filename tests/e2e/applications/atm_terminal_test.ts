/**
 * These tests check the ATM's prompt, completion, history, Ctrl-C and Ctrl-D on a real terminal.
 */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { AtmCluster } from "../../../tools/harness/atm_cluster.ts";
import {
  eventually,
  freeAddress,
  type Harness,
  type RunningProcess,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { findScript } from "../../../tools/harness/programs.ts";

const script = findScript();

/** The end of the screen while a line is being typed. */
const PROMPT = /> [^\r\n]*$/;
const withTerminal = skippedIf(script === null);

/** A simulated user at a terminal. */
class Person {
  private constructor(readonly process: RunningProcess) {}

  static start(harness: Harness, words: readonly string[], history = ""): Person {
    const line = `TERM=xterm TRILOG_HISTORY=${history} exec ` +
      [harness.binary, ...words].map((word) => `'${word}'`).join(" ");
    return new Person(harness.startCommand(script!, "-qec", line, "/dev/null"));
  }

  /**
   * Waits for a prompt and presses keys. Before the prompt, the terminal is not in raw mode and
   * would handle control keys itself.
   */
  async press(keys: string): Promise<void> {
    await eventually("a prompt", () => PROMPT.test(this.screen));
    await this.process.write(keys);
  }

  /** The output so far, without escape sequences. */
  get screen(): string {
    // deno-lint-ignore no-control-regex
    return this.process.text("stdout").replace(/\x1b\[[0-?]*[@-~]/g, "");
  }

  async waitForText(text: string): Promise<void> {
    await eventually(`"${text}" on the screen`, () => {
      if (this.screen.includes(text)) return true;
      throw new Error(this.screen);
    });
  }

  /** Presses keys and waits for the expected output. */
  async types(keys: string, shown: string): Promise<void> {
    await this.press(keys);
    await this.waitForText(shown);
  }

  /** Presses keys that end the program, and returns its exit status. */
  async exitWith(keys: string): Promise<number> {
    await this.press(keys);
    return await this.process.status();
  }
}

withTerminal.test("a terminal has a prompt, completes commands, recalls lines, and ends with Ctrl-D", async (harness) => {
  const cluster = await AtmCluster.start(harness, 1);
  const words = ["atm", "--connect", cluster.addresses()];
  const history = harness.temporaryPath("history");
  const person = Person.start(harness, words, history);
  await person.waitForText("atm> ");
  // A Tab that arrives together with later keys is pasted text.
  await person.types("dep\t", "deposit ");
  await person.types("alice 5\r", "alice 5.00\r\n");
  await person.types("\x1b[A\r", "alice 10.00\r\n");
  await person.types("withdraw alice 11\r", "error insufficient_funds: ");
  await person.types("withdraw alice 1\x15deposit alice 0.25\r", "alice 10.25\r\n");
  await person.types("help\r", "move money between two accounts");
  // In an interactive session, an earlier failed command does not affect the exit status.
  assertEquals(await person.exitWith("\x04"), 0);
  const later = Person.start(harness, words, history);
  await later.waitForText("atm> ");
  await later.types("\x1b[A\x1b[A\r", "alice 10.50\r\n");
  assertEquals(await later.exitWith("exit\r"), 0);
});

withTerminal.test("Ctrl-C discards a line, and on an empty line exits with status 130", async (harness) => {
  const cluster = await AtmCluster.start(harness, 1);
  const person = Person.start(harness, ["atm", "--connect", cluster.addresses()]);
  await person.waitForText("atm> ");
  await person.types("deposit alice 5\x03", "^C");
  await person.types("accounts\r", "no accounts");
  assertEquals(await person.exitWith("\x03"), 130);
});

withTerminal.test("three users at separate ATMs share a bank, and continue when one ATM is killed", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3);
  const victim = cluster.names[2];
  await Promise.all(cluster.names.map((name) => cluster.process(name).terminate()));
  const people = cluster.names.map((name) => Person.start(harness, cluster.words(name)));
  for (const [at, person] of people.entries()) await person.waitForText(`a${at + 1}> `);
  await people[0].types("deposit alice 5\r", "alice 5.00");
  await people[2].types("withdraw alice 1.50\r", "alice 3.50");
  await people[1].types("balance alice\r", "alice 3.50");
  assertEquals(await people[2].exitWith("\x03"), 0, `${victim} is a server: it stopped cleanly`);
  await people[0].types("deposit alice 1\r", "alice 4.50");
  await people[1].types("quit\r", "bye");
  assertEquals(await people[1].process.status(), 0);
  assertStringIncludes(people[0].screen, "listening on ");
});

withTerminal.test("the terminal of a lone ATM names the ATM that it waits for, and so does a refused command", async (harness) => {
  const [own, other] = [freeAddress(), freeAddress()];
  const data = harness.temporaryDirectory();
  const peers = `a1=${own},a2=${other}`;
  const words = ["atm", "--id", "a1", "--listen", own, "--peers", peers, "--data", data];
  const person = Person.start(harness, words);
  const reason = `waiting for a2 at ${other} (Connection refused)`;
  await person.waitForText(`not in a cluster yet: ${reason}`);
  await person.types("deposit alice 5\r", `this node has not joined a cluster yet, ${reason}`);
  const [, word] = /and (\w+) to leave/.exec(person.screen)!;
  await person.types("help\r", "  leave");
  assertMatch(person.screen, new RegExp(`${word} +leave`));
  await person.exitWith("\x04");
});

withTerminal.test("a user isolates the leader, sees the others replace it, and sees it catch up", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3);
  await Promise.all(cluster.names.map((name) => cluster.process(name).terminate()));
  const people = new Map(
    cluster.names.map((name) => [name, Person.start(harness, cluster.words(name))]),
  );
  await people.get("a1")!.types("deposit alice 5\r", "alice 5.00");
  const leaderAt = (name: string) =>
    [...people.get(name)!.screen.matchAll(/(a\d) is the leader of term/g)].at(-1)?.[1];
  const old = await eventually("a leader", () => leaderAt("a1"));
  const others = cluster.names.filter((name) => name !== old);
  const [minority, majority] = [people.get(old)!, people.get(others[0])!];
  await minority.types(`isolate ${others[0]}\r`, `${old} (isolated from ${others[0]})> `);
  await minority.types("isolate\r", `${old} (isolated)> `);
  await minority.waitForText("no leader is known");
  await eventually("another leader", () => others.includes(leaderAt(others[0])!));
  await majority.types("deposit alice 1\r", "alice 6.00");
  await minority.types("withdraw alice 5\r", "error unavailable: ");
  const from = minority.screen.length;
  await minority.press("heal\r");
  const healed = new RegExp(`healed[^]*caught up \\d+ entr[^]*${old}> `);
  await eventually("the missed entries", () => healed.test(minority.screen.slice(from)));
  await minority.types("balance alice\r", "alice 6.00");
});
