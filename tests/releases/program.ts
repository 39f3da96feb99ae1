/**
 * This module runs the whole program inside the test's process, so that servers and commands start
 * within milliseconds.
 */

import { join } from "@std/path";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { type TerminationSignal, watchSignals } from "../../lib/terminal/interruption.ts";
import { type CommandTable, runProgram } from "../../lib/terminal/program.ts";
import { eventually, type ProcessResult } from "../../tools/harness/harness.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";
import { commandsOf } from "../../tools/harness/checkout_commands.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

/** A command that runs until a signal ends it. */
export interface Started {
  /** Returns the output so far. */
  stdout(): string;
  /** Sends a signal and returns the exit status. */
  end(signal: "SIGINT" | "SIGTERM"): Promise<number>;
}

type OnStart = Parameters<typeof runProgram>[1]["onStart"];

export class Program {
  private readonly servers: {
    readonly signal: AbortController;
    readonly ended: Promise<number>;
  }[] = [];

  private constructor(private readonly commands: CommandTable) {}

  static async load(): Promise<Program> {
    const commands = await commandsOf(ROOT);
    const table = commands.map((command) => [command.name, () => Promise.resolve({ command })]);
    return new Program(Object.fromEntries(table));
  }

  /** Runs a command until it exits. */
  async run(words: readonly string[], input = ""): Promise<ProcessResult> {
    const terminal = new FakeTerminal({ input: [input] });
    const code = await this.begin(words, terminal, () => new AbortController().signal);
    return { code, stdout: terminal.stdout, stderr: terminal.stderr };
  }

  /** Starts a server. If it does not start, throws an error with its output. */
  async serve(words: readonly string[]): Promise<void> {
    const terminal = new FakeTerminal({ staysOpen: true });
    const signal = new AbortController();
    const ended = this.begin(words, terminal, () => signal.signal);
    this.servers.push({ signal, ended });
    const listening = eventually(
      `trilog ${words[0]} to listen`,
      () => terminal.stderr.includes("listening on"),
    );
    const first = await Promise.race([ended, listening.then(() => null)]);
    if (first !== null) {
      throw new Error(`trilog ${words[0]} ended with ${first}: ${terminal.stderr}`);
    }
  }

  /**
   * Starts a command that runs until it receives a signal. Resolves when it has produced output.
   */
  async start(words: readonly string[]): Promise<Started> {
    const terminal = new FakeTerminal({ staysOpen: true });
    const listeners = new Map<TerminationSignal, () => void>();
    const exited = Promise.withResolvers<number>();
    const ended = this.begin(words, terminal, (interruption) =>
      watchSignals(interruption, {
        listen: (signal, run) => listeners.set(signal, run),
        exit: exited.resolve,
        hasTerminal: true,
      }, systemClock));
    await eventually(`a word of trilog ${words[0]}`, () => terminal.screen !== "");
    return {
      stdout: () => terminal.stdout,
      end(signal) {
        listeners.get(signal)!();
        return Promise.race([ended, exited.promise]);
      },
    };
  }

  /** Stops all servers and returns their exit statuses. */
  async stop(): Promise<number[]> {
    for (const { signal } of this.servers) signal.abort();
    return await Promise.all(this.servers.splice(0).map(({ ended }) => ended));
  }

  private begin(words: readonly string[], terminal: FakeTerminal, onStart: OnStart) {
    return runProgram(words, { version: "", commands: this.commands, terminal, onStart });
  }
}
