/** Nodes of the bank or of the key-value store as real processes, and their terminals. */

import { assert } from "@std/assert";
import { join } from "@std/path";
import { eventually, freePort, type Harness, type Running } from "./harness.ts";

// deno-lint-ignore no-explicit-any
export type Answer = any;

/** The answer to `line`, which must be a success. */
export function succeeded(line: string, answer: Answer): Answer {
  assert(answer.ok, `${line}: ${JSON.stringify(answer)}`);
  return answer;
}

/** A terminal that stays connected: a line in, a JSON object out. */
export class Terminal {
  private place = 0;

  /** `process`: a terminal with `--json`. */
  constructor(private readonly process: Running) {}

  /** Types a line; one at a time. */
  async ask(line: string): Promise<Answer> {
    await this.process.write(`${line}\n`);
    const { text, place } = await this.process.line("stdout", /^\{/, { from: this.place });
    this.place = place + 1;
    return JSON.parse(text);
  }
}

export interface AppNode {
  readonly name: string;
  /** Where it listens; terminals connect there. */
  readonly address: string;
  /** Address that the other nodes dial. */
  readonly advertised: string;
  readonly data: string;
  process: Running | null;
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

  /** The answer of a node to `status`. */
  protected abstract status(name: string): Promise<Answer>;

  protected advertise(_name: string, port: number): string {
    return `127.0.0.1:${port}`;
  }

  /** Starts so many nodes, named by the command's first letter and a number. */
  protected async found(count: number): Promise<this> {
    for (let at = 1; at <= count; at += 1) this.plan(`${this.command[0]}${at}`);
    await this.restart(...this.names);
    return this;
  }

  /** Gives a node a name and a place, without starting it. */
  plan(name: string): AppNode {
    const port = freePort();
    const places = { address: `127.0.0.1:${port}`, advertised: this.advertise(name, port) };
    this.nodes.push({ name, ...places, data: join(this.root, name), process: null });
    return this.node(name);
  }

  get names(): string[] {
    return this.nodes.map(({ name }) => name);
  }

  node(name: string): AppNode {
    return this.nodes.find((node) => node.name === name)!;
  }

  process(name: string): Running {
    return this.node(name).process!;
  }

  others(...names: readonly string[]): string[] {
    return this.names.filter((name) => !names.includes(name));
  }

  /** As `--connect` takes them. */
  addresses(names: readonly string[] = this.names): string {
    return names.map((name) => this.node(name).address).join(",");
  }

  /** Words that start a node, without a mode; its peers are all that are planned by now. */
  words(name: string): string[] {
    const { address, advertised, data } = this.node(name);
    const peers = this.nodes.map((node) => `${node.name}=${node.advertised}`).join(",");
    return [
      ...[this.command, "--id", name, "--listen", address, "--peers", peers, "--data", data],
      ...(advertised === address ? [] : ["--advertise", advertised]),
      ...this.flags,
    ];
  }

  /** Starts a process for a node that has none, without waiting for it. */
  launch(name: string): Running {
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

  /** The leader that all of these nodes follow. */
  async leader(names: readonly string[] = this.names): Promise<string> {
    return await eventually(`a leader among ${names}`, async () => {
      const all = await Promise.all(names.map((name) => this.status(name)));
      const [leader, ...others] = new Set(all.map((status) => status.leader));
      return others.length === 0 && names.includes(leader) && leader;
    });
  }

  /** Waits until these nodes have one leader and have applied the same entries; gives how many. */
  async level(names: readonly string[] = this.names): Promise<number> {
    return await eventually(`${names} to be level`, async () => {
      const all = await Promise.all(names.map((name) => this.status(name)));
      const seen = new Set(all.map(({ applied, leader }) => `${applied} under ${leader}`));
      if (seen.size === 1) return all[0].applied;
      throw new Error(`applied ${[...seen]}`);
    });
  }

  /** Lines with `message` in the log of a node's present process. */
  logLines(name: string, message: string): readonly string[] {
    return this.process(name).lines("stderr").filter((line) => line.includes(` ${message} `));
  }

  /** Waits for a line of a node's log. */
  async logLine(name: string, pattern: RegExp): Promise<string> {
    return (await this.process(name).line("stderr", pattern)).text;
  }
}
