/**
 * This module runs nodes of the bank or the key-value store, and their terminals, as real
 * processes.
 */

import { assert } from "@std/assert";
import { join } from "@std/path";
import { eventually, freePort, type Harness, type RunningProcess } from "./harness.ts";

// deno-lint-ignore no-explicit-any
export type TerminalResponse = any;

/** Asserts that the response to `line` is a success, and returns it. */
export function assertSuccess(line: string, response: TerminalResponse): TerminalResponse {
  assert(response.ok, `${line}: ${JSON.stringify(response)}`);
  return response;
}

/** A terminal that stays connected and answers each input line with a JSON object. */
export class Terminal {
  private lineIndex = 0;

  /** `process` is a terminal that was started with `--json`. */
  constructor(private readonly process: RunningProcess) {}

  /** Sends a line and returns the response. Calls must not overlap. */
  async send(line: string): Promise<TerminalResponse> {
    await this.process.write(`${line}\n`);
    const { text, lineIndex } = await this.process.line("stdout", /^\{/, { from: this.lineIndex });
    this.lineIndex = lineIndex + 1;
    return JSON.parse(text);
  }
}

export interface AppNode {
  readonly name: string;
  /** The address at which the node listens and to which terminals connect. */
  readonly address: string;
  /** The address to which the other nodes connect. */
  readonly advertised: string;
  readonly data: string;
  process: RunningProcess | null;
}

export abstract class AppCluster {
  readonly nodes: AppNode[] = [];
  private readonly root: string;

  protected constructor(
    protected readonly harness: Harness,
    private readonly command: "atm" | "kv",
    private readonly flags: readonly string[],
  ) {
    this.root = harness.temporaryDirectory();
  }

  /** Returns a node's response to `status`. */
  protected abstract status(name: string): Promise<TerminalResponse>;

  protected advertise(_name: string, port: number): string {
    return `127.0.0.1:${port}`;
  }

  /** Starts `count` nodes, which are named with the command's first letter and a number. */
  protected async bootstrap(count: number): Promise<this> {
    for (let at = 1; at <= count; at += 1) this.plan(`${this.command[0]}${at}`);
    await this.restart(...this.names);
    return this;
  }

  /** Assigns a name and an address to a node, without starting it. */
  plan(name: string): AppNode {
    const port = freePort();
    const addresses = { address: `127.0.0.1:${port}`, advertised: this.advertise(name, port) };
    this.nodes.push({ name, ...addresses, data: join(this.root, name), process: null });
    return this.node(name);
  }

  get names(): string[] {
    return this.nodes.map(({ name }) => name);
  }

  node(name: string): AppNode {
    return this.nodes.find((node) => node.name === name)!;
  }

  process(name: string): RunningProcess {
    return this.node(name).process!;
  }

  others(...names: readonly string[]): string[] {
    return this.names.filter((name) => !names.includes(name));
  }

  /** Returns the nodes' addresses in the format of `--connect`. */
  addresses(names: readonly string[] = this.names): string {
    return names.map((name) => this.node(name).address).join(",");
  }

  /**
   * Returns the arguments that start a node, without a mode flag. Its peers are all nodes planned
   * so far.
   */
  words(name: string): string[] {
    const { address, advertised, data } = this.node(name);
    const peers = this.nodes.map((node) => `${node.name}=${node.advertised}`).join(",");
    return [
      ...[this.command, "--id", name, "--listen", address, "--peers", peers, "--data", data],
      ...(advertised === address ? [] : ["--advertise", advertised]),
      ...this.flags,
    ];
  }

  /** Starts the process of a node that is not running, without waiting for it. */
  launch(name: string): RunningProcess {
    const mode = this.command === "atm" ? ["--serve"] : [];
    return this.node(name).process = this.harness.start(...this.words(name), ...mode);
  }

  async restart(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.launch(name).line("stderr", /^listening on /)));
  }

  async kill(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.process(name).kill()));
  }

  terminal(names: readonly string[]): Terminal {
    const words = [this.command, "--connect", this.addresses(names), "--json"];
    return new Terminal(this.harness.start(...words));
  }

  /** Waits until all of these nodes follow the same leader, and returns its name. */
  async leader(names: readonly string[] = this.names): Promise<string> {
    return await eventually(`a leader among ${names}`, async () => {
      const all = await Promise.all(names.map((name) => this.status(name)));
      const [leader, ...others] = new Set(all.map((status) => status.leader));
      return others.length === 0 && names.includes(leader) && leader;
    });
  }

  /**
   * Waits until these nodes have the same leader and have applied the same entries. Returns the
   * number of entries.
   */
  async waitUntilCaughtUp(names: readonly string[] = this.names): Promise<number> {
    return await eventually(`${names} to be level`, async () => {
      const all = await Promise.all(names.map((name) => this.status(name)));
      const seen = new Set(all.map(({ applied, leader }) => `${applied} under ${leader}`));
      if (seen.size === 1) return all[0].applied;
      throw new Error(`applied ${[...seen]}`);
    });
  }

  /** Returns the lines that contain `message` in the log of a node's current process. */
  logLines(name: string, message: string): readonly string[] {
    return this.process(name).lines("stderr").filter((line) => line.includes(` ${message} `));
  }

  /** Waits for a line of a node's log. */
  async logLine(name: string, pattern: RegExp): Promise<string> {
    return (await this.process(name).line("stderr", pattern)).text;
  }
}
