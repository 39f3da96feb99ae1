/** This module runs the three servers of a measurement, and limits their CPU time. */

import { join } from "@std/path";
import type { Client } from "../../../lib/client/mod.ts";
import { freeAddress, type Harness, type RunningProcess } from "../../harness/harness.ts";

const START_MS = 60_000;

/** One cell of the table. `isMet` is absent if the figure has no target. */
export interface Figure {
  readonly title: string;
  readonly text: string;
  readonly isMet?: boolean;
}

export class Cluster {
  readonly addresses = [1, 2, 3].map(freeAddress);
  readonly bootstrap = this.addresses.join(",");
  readonly servers: RunningProcess[] = [];

  constructor(readonly harness: Harness, private readonly library: typeof Client) {}

  /** `environmentOf` is called with the data directory of each server. */
  async start(environmentOf: (data: string) => Record<string, string> = () => ({})): Promise<void> {
    const { harness, bootstrap } = this;
    for (const address of this.addresses) {
      const data = harness.temporaryDirectory();
      const variables = Object.entries(environmentOf(data)).map((pair) => pair.join("="));
      const words = ["server", "--listen", address, "--data", data, "--join", bootstrap];
      // Linux divides a busy machine among sessions, and a server must be able to use its quota.
      this.servers.push(
        harness.startCommand("setsid", "env", ...variables, harness.binary, ...words),
      );
    }
    for (const server of this.servers) {
      await server.line("stderr", /registered/, { timeoutMs: START_MS });
    }
  }

  async connect(): Promise<Client> {
    const client = await this.library.connect({ bootstrap: this.addresses }, START_MS);
    this.harness.defer(() => client.close());
    return client;
  }

  /** Limits each server to a share of a core until the result is disposed. */
  throttle(percent: number): AsyncDisposable {
    const program = join(import.meta.dirname!, "quota.ts");
    const numbers = [percent, ...this.servers.map(({ pid }) => pid)].map(String);
    const quota = this.harness.startCommand(
      "setsid",
      Deno.execPath(),
      "run",
      "-A",
      program,
      ...numbers,
    );
    return {
      [Symbol.asyncDispose]: async () => {
        await quota.kill();
        for (const server of this.servers) server.signal("SIGCONT");
      },
    };
  }

  get elections(): number {
    return this.countLines("became leader");
  }

  get brokenLinks(): number {
    return this.countLines("the link to a running server is broken");
  }

  private countLines(text: string): number {
    return this.servers.flatMap((server) => server.lines("stderr"))
      .filter((line) => line.includes(text)).length;
  }
}
