/**
 * This module runs the program in go/, which generates load on NATS, RabbitMQ and etcd through
 * their official Go clients.
 */

import { join } from "@std/path";
import { findProgram, outputOf } from "../../harness/programs.ts";
import { withServerMicros } from "../processor_time.ts";
import { type Figures, type QueueLoad, queueSetResizer } from "./peer.ts";

const PROGRAM = join(import.meta.dirname!, "../../../dist/peers/load");
const DURATION = "1500ms";

let built: Promise<string> | null = null;

export function hasGo(): boolean {
  return findProgram("go", ["go"], ["version"]) !== null;
}

export class GoClient {
  private readonly width = queueSetResizer(
    (queues) => this.run("create", { queues }),
    (queues) => this.run("remove", { queues }),
  );

  constructor(
    private readonly system: "nats" | "rabbitmq" | "etcd",
    private readonly ports: readonly number[],
    private readonly pids: readonly number[],
  ) {}

  async write({ queues, size, inFlight }: QueueLoad): Promise<Figures> {
    await this.width(queues);
    const flags = { queues, size, "in-flight": inFlight };
    return await withServerMicros(this.pids, () => this.run("write", flags));
  }

  read(inFlight: number): Promise<Figures> {
    return this.run("read", { "in-flight": inFlight });
  }

  /** Measures a single failover, because the killed node is not restarted. */
  async failover(): Promise<readonly number[]> {
    await this.width(1);
    return [(await this.run("kill", { pids: JSON.stringify(this.pids) })).gapMs];
  }

  private async run(action: string, flags: Record<string, string | number>): Promise<Figures> {
    const cwd = join(import.meta.dirname!, "go");
    await (built ??= outputOf(["go", "build", "-buildvcs=false", "-o", PROGRAM, "."], { cwd }));
    const addresses = this.ports.map((port) => `127.0.0.1:${port}`).join(",");
    const words = Object.entries({ ...flags, addresses, duration: DURATION })
      .map(([name, value]) => `-${name}=${value}`);
    return JSON.parse(await outputOf([PROGRAM, ...words, this.system, action]));
  }
}
