/** This module types a transcript into three laptops, each with a network namespace and a folder. */

import { assertMatch } from "@std/assert";
import { ContainerNetwork } from "../../../tools/harness/container_network.ts";
import { patternOfOutput } from "./expected_output.ts";
import { eventually, type Harness, type RunningProcess } from "../../../tools/harness/harness.ts";

const NAMES = ["laptop1", "laptop2", "laptop3"];

export class Laptops {
  readonly folders: Record<string, string>;
  private readonly nodes = new Map<string, RunningProcess>();
  /** Each command runs in a new shell, which first repeats the assignments so far. */
  private readonly assignments: string[] = [];

  private constructor(
    private readonly harness: Harness,
    private readonly network: ContainerNetwork,
  ) {
    this.folders = Object.fromEntries(NAMES.map((name) => [name, harness.temporaryDirectory()]));
  }

  static async start(harness: Harness): Promise<Laptops> {
    return new Laptops(harness, await ContainerNetwork.start(harness, NAMES));
  }

  /** Replaces the address of each laptop with `prefix` followed by its number. */
  async setAddresses(prefix: string): Promise<void> {
    for (const [at, name] of NAMES.entries()) {
      const script = `ip address flush dev eth0 && ip address add ${prefix}${at + 1}/24 dev eth0`;
      await this.network.containers[name].runOk(["sh", "-c", script]);
    }
  }

  async setCable(name: string, state: "up" | "down"): Promise<void> {
    await this.network.host.runOk(["ip", "link", "set", `v${NAMES.indexOf(name)}`, state]);
  }

  /** Presses Ctrl-C at these nodes, or at all. */
  async stop(ids = [...this.nodes.keys()]): Promise<void> {
    await Promise.all(ids.map((id) => this.nodes.get(id)!.interrupt()));
    for (const id of ids) this.nodes.delete(id);
  }

  /** Runs the commands after the prompts `laptopN$`, `each$` and `aN>`, and checks their output. */
  async follow(transcript: string): Promise<void> {
    for (const step of transcript.trim().split(/\n *(?=\w+[$>] )/)) {
      const [first, ...output] = step.split("\n");
      const [, place, sign, command] = /^(\w+)([$>]) (.*)/.exec(first)!;
      const expected = new RegExp(`^${patternOfOutput(output)}`);
      if (sign === ">") await this.type(place, command, expected);
      else if (/^(export )?\w+=/.test(command)) this.assignments.push(command);
      else {for (const name of place === "each" ? NAMES : [place]) {
          await this.run(name, command, expected);
        }}
    }
  }

  private async run(name: string, command: string, expected: RegExp): Promise<void> {
    const laptop = this.network.containers[name];
    const script = ['cd "$0"', ...this.assignments, command.replace(/\btrilog /, 'exec "$@" ')];
    const words = ["sh", "-ec", script.join("\n"), this.folders[name], ...this.harness.launcher];
    const id = /--id (\w+)/.exec(command)?.[1];
    if (expected.source.includes("Cannot")) assertMatch((await laptop.run(words)).stderr, expected);
    else if (id === undefined) assertMatch(await laptop.runOk(words), expected);
    else {
      this.nodes.set(id, laptop.start(...words));
      await this.nodes.get(id)!.line("stderr", /^listening on/);
    }
  }

  /** Repeats a command that meets an election, with the request id that its error names. */
  private async type(id: string, command: string, expected: RegExp): Promise<void> {
    const node = this.nodes.get(id)!;
    let requestId = "";
    await eventually(`${id} answers ${command}`, async () => {
      const from = node.lines("stdout").length;
      await node.write(`${command}${requestId}\n`);
      const { text } = await node.line("stdout", /./, { from });
      if (expected.test(`${text}\n`)) return true;
      assertMatch(text, /^error (unavailable|outcome_unknown)/);
      requestId = / --request-id [^\s,]+/.exec(text)?.[0] ?? requestId;
      return false;
    });
  }
}
