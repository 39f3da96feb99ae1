/** The ATM at a real terminal: prompt, completion, history, Ctrl-C and Ctrl-D. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { AtmCluster } from "./atm_cluster.ts";
import { eventually, freeAddress, type Harness, type Running, skippedIf } from "./harness.ts";
import { findScript } from "../programs.ts";

const script = findScript();

/** Bracketed paste is on while a line is typed. */
const PROMPT_BEGINS = "\x1b[?2004h";
const PROMPT_ENDS = "\x1b[?2004l";
const withTerminal = skippedIf(script === null);

/** A person at a terminal. */
class Person {
  private constructor(readonly process: Running) {}

  static sitDown(harness: Harness, words: readonly string[], history = ""): Person {
    const line = `TRILOG_HISTORY=${history} exec ` +
      [harness.binary, ...words].map((word) => `'${word}'`).join(" ");
    return new Person(harness.startCommand(script!, "-qec", line, "/dev/null"));
  }

  /** Between a result and the next prompt the terminal is not raw, and acts on control keys itself. */
  async press(keys: string): Promise<void> {
    await eventually("a prompt", () => {
      const text = this.process.text("stdout");
      return text.lastIndexOf(PROMPT_BEGINS) > text.lastIndexOf(PROMPT_ENDS);
    });
    await this.process.write(keys);
  }

  /** Everything on the screen so far, without what moves the cursor. */
  get screen(): string {
    // deno-lint-ignore no-control-regex
    return this.process.text("stdout").replace(/\x1b\[[0-?]*[@-~]/g, "");
  }

  async sees(text: string): Promise<void> {
    await eventually(`"${text}" on the screen`, () => {
      if (this.screen.includes(text)) return true;
      throw new Error(this.screen);
    });
  }

  /** Presses keys, and waits for what must follow. */
  async types(keys: string, shown: string): Promise<void> {
    await this.press(keys);
    await this.sees(shown);
  }

  /** Presses keys that end it; gives its exit status. */
  async leaves(keys: string): Promise<number> {
    await this.press(keys);
    return await this.process.status();
  }
}

withTerminal.test("a terminal has a prompt, completes commands, recalls lines, and ends with Ctrl-D", async (harness) => {
  const cluster = await AtmCluster.start(harness, 1);
  const words = ["atm", "--connect", cluster.addresses()];
  const history = harness.temporaryPath("history");
  const person = Person.sitDown(harness, words, history);
  await person.sees("atm> ");
  await person.types("dep\talice 5\r", "alice 5.00\r\n");
  await person.types("\x1b[A\r", "alice 10.00\r\n");
  await person.types("withdraw alice 11\r", "error insufficient_funds: ");
  await person.types("withdraw alice 1\x15deposit alice 0.25\r", "alice 10.25\r\n");
  await person.types("help\r", "move money between two accounts");
  // A failed command does not fail a person who saw it and went on.
  assertEquals(await person.leaves("\x04"), 0);
  const later = Person.sitDown(harness, words, history);
  await later.sees("atm> ");
  await later.types("\x1b[A\x1b[A\r", "alice 10.50\r\n");
  assertEquals(await later.leaves("exit\r"), 0);
});

withTerminal.test("Ctrl-C gives up a line, and on an empty one ends a terminal with 130", async (harness) => {
  const cluster = await AtmCluster.start(harness, 1);
  const person = Person.sitDown(harness, ["atm", "--connect", cluster.addresses()]);
  await person.sees("atm> ");
  await person.types("deposit alice 5\x03", "^C");
  await person.types("accounts\r", "no accounts");
  assertEquals(await person.leaves("\x03"), 130);
});

withTerminal.test("three people at ATMs of their own share a bank, and go on when one's is killed", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3);
  const victim = cluster.names[2];
  await Promise.all(cluster.names.map((name) => cluster.process(name).terminate()));
  const people = cluster.names.map((name) => Person.sitDown(harness, cluster.words(name)));
  for (const [at, person] of people.entries()) await person.sees(`a${at + 1}> `);
  await people[0].types("deposit alice 5\r", "alice 5.00");
  await people[2].types("withdraw alice 1.50\r", "alice 3.50");
  await people[1].types("balance alice\r", "alice 3.50");
  assertEquals(await people[2].leaves("\x03"), 0, `${victim} is a server: it stopped cleanly`);
  await people[0].types("deposit alice 1\r", "alice 4.50");
  await people[1].types("quit\r", "bye");
  assertEquals(await people[1].process.status(), 0);
  assertStringIncludes(people[0].screen, "listening on ");
});

withTerminal.test("a terminal of a lone ATM says which ATM it waits for, and so does a refused command", async (harness) => {
  const [own, other] = [freeAddress(), freeAddress()];
  const data = harness.temporaryDirectory();
  const peers = `a1=${own},a2=${other}`;
  const words = ["atm", "--id", "a1", "--listen", own, "--peers", peers, "--data", data];
  const person = Person.sitDown(harness, words);
  const reason = `waiting for a2 at ${other} (`;
  await person.sees(`not in a cluster yet: ${reason}`);
  await person.types("deposit alice 5\r", `this node has not joined a cluster yet, ${reason}`);
  await person.leaves("\x04");
});
