/** This module runs three Node.js processes of raft_member.js, from the built package and with TLS. */

import { copySync } from "@std/fs";
import { join } from "@std/path";
import {
  eventually,
  freeAddress,
  type Harness,
  type RunningProcess,
} from "../../../tools/harness/harness.ts";
import { builtPackage } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";

export const NODE = findProgram("node");
export const NAMES = ["a", "b", "c"];

export class Members {
  readonly running: Record<string, RunningProcess> = {};
  private readonly peers = Object.fromEntries(NAMES.map((name) => [name, freeAddress()]));
  private requestCount = 0;

  private constructor(private readonly harness: Harness, readonly root: string) {}

  static async install(harness: Harness): Promise<Members> {
    const root = harness.temporaryDirectory();
    copySync(join(await builtPackage(harness), "package"), join(root, "node_modules/trilog"));
    copySync(join(import.meta.dirname!, "raft_member.js"), join(root, "main.mjs"));
    await harness.runOk(["tls", "init", join(root, "tls"), "127.0.0.1"]);
    return new Members(harness, root);
  }

  start(name: string): void {
    const { root, peers } = this;
    const [ca, cert, key] = ["ca.pem", "127.0.0.1.pem", "127.0.0.1.key"]
      .map((file) => Deno.readTextFileSync(join(root, "tls", file)));
    const shared = { peers, token: "secret", tls: { ca, cert, key }, electionTimeoutMs: 400 };
    const options = JSON.stringify({ ...shared, name, directory: join(root, name, "data") });
    this.running[name] = this.harness.startCommand(NODE!, join(root, "main.mjs"), options);
  }

  /** Resolves with `value`, or with `code` and `message`. The code is `died` if the process has ended. */
  async ask(name: string, request: object) {
    const [member, number] = [this.running[name], this.requestCount += 1];
    const from = member.lines("stdout").length;
    try {
      await member.write(`${JSON.stringify({ number, ...request })}\n`);
      const { text } = await member.line("stdout", new RegExp(`^{"number":${number}\\b`), { from });
      return JSON.parse(text);
    } catch {
      // This throws for a process that runs but does not answer.
      await member.status(10_000);
      return { code: "died" };
    }
  }

  /** Waits until all three vote and have caught up, and returns their leader. */
  whole(): Promise<string> {
    return eventually("three voters", async () => {
      let leader = null;
      for (const name of NAMES) {
        const { code, message } = await this.ask(name, { f: "get", key: "" });
        if (code !== undefined) throw new Error(`${name}: ${code}: ${message}`);
        const { role, members } = (await this.ask(name, { f: "status" })).value;
        if (members.map(({ role }) => role).join() !== "voter,voter,voter") return null;
        if (role === "leader") leader = name;
        else if (role !== "follower") return null;
      }
      return leader;
    });
  }
}
