/** The whole program in this process: servers start in milliseconds, and commands run at once. */

import { join } from "@std/path";
import { type EndingSignal, watchSignals } from "../../lib/tools/cli/interruption.ts";
import { type CommandTable, runProgram } from "../../lib/tools/cli/program.ts";
import { eventually, type Finished } from "../e2e/harness.ts";
import { FakeTerminal } from "../tools/cli/fake_terminal.ts";
import { commandsOf } from "./surface.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

/** A command that runs until a signal ends it. */
export interface Started {
  /** What it has printed. */
  stdout(): string;
  /** Resolves with its exit status. */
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

  /** Runs a command to its end. */
  async run(words: readonly string[], input = ""): Promise<Finished> {
    const terminal = new FakeTerminal({ input: [input] });
    const code = await this.begin(words, terminal, () => new AbortController().signal);
    return { code, stdout: terminal.stdout, stderr: terminal.stderr };
  }

  /** Starts a server; throws what it says where it does not start. */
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

  /** Starts a command that runs until a signal ends it; resolves when it has written something. */
  async start(words: readonly string[]): Promise<Started> {
    const terminal = new FakeTerminal({ staysOpen: true });
    const listeners = new Map<EndingSignal, () => void>();
    const exited = Promise.withResolvers<number>();
    const ended = this.begin(words, terminal, (interruption) =>
      watchSignals(interruption, {
        listen: (signal, run) => listeners.set(signal, run),
        exit: exited.resolve,
        hasTerminal: true,
      }));
    await eventually(`a word of trilog ${words[0]}`, () => terminal.screen !== "");
    return {
      stdout: () => terminal.stdout,
      end(signal) {
        listeners.get(signal)!();
        return Promise.race([ended, exited.promise]);
      },
    };
  }

  /** Stops all servers; gives their exit statuses. */
  async stop(): Promise<number[]> {
    for (const { signal } of this.servers) signal.abort();
    return await Promise.all(this.servers.splice(0).map(({ ended }) => ended));
  }

  private begin(words: readonly string[], terminal: FakeTerminal, onStart: OnStart) {
    return runProgram(words, { version: "", commands: this.commands, terminal, onStart });
  }
}
