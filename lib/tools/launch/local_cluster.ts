/** A whole cluster as processes of this machine: started, watched and stopped. */

import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/listed.ts";
import { systemClock } from "../../base/system_clock.ts";
import { Child, commandLine } from "../cli/children.ts";
import { printError, type Terminal } from "../cli/terminal.ts";
import { Client } from "../../queue/client/client.ts";
import { stateOf } from "../../base/failures.ts";
import type { ClientAccess } from "../credentials/caller.ts";
import type { Plan, Server } from "./deno_cluster_plan.ts";

const READY_MS = 60_000;
/** Time for one look at whether the cluster is ready. */
const REFRESH_MS = 2_000;
/** A start that takes longer says what it waits for. */
const REPORT_AFTER_MS = 2_000;
const STOP_GRACE_MS = 5_000;
const RESTART_PAUSE_MS = 500;

/** The processes that run, and what to do about those that die. */
export class LocalCluster {
  private readonly children = new Map<string, Child>();
  private stopping = false;

  constructor(private readonly terminal: Terminal, private readonly restart: boolean) {}

  pidOf(id: string): number {
    return this.children.get(id)?.pid ?? 0;
  }

  /** kill -9 of one server. */
  kill(id: string): void {
    this.children.get(id)?.kill();
  }

  /** Resolves when all of them listen; where that takes long, `report` gets what is missing. */
  async start(
    servers: readonly Server[],
    report: (text: string) => void = () => {},
  ): Promise<void> {
    const missing = new Set(servers.map(({ id }) => id));
    const timer = systemClock.after(REPORT_AFTER_MS, () => {
      report(`waiting: ${listed([...missing])} not listening yet`);
    });
    const started = servers.map(async (server) => {
      await this.startOne(server);
      missing.delete(server.id);
    });
    await Promise.all(started).finally(() => timer.cancel());
  }

  async stop(): Promise<void> {
    this.stopping = true;
    const children = [...this.children.values()];
    await Promise.all(children.map((child) => child.stop(systemClock, STOP_GRACE_MS)));
  }

  private async startOne(server: Server): Promise<void> {
    if (this.stopping) return;
    const child = new Child(server);
    this.children.set(server.id, child);
    await child.listening();
    void Promise.all([child.ended, child.failure]).then(([{ code, signal }, failure]) => {
      if (failure === "superseded") this.reportRemoval(server);
      else this.died(server, signal ?? `status ${code}`);
    });
  }

  /** The cluster refuses a removed identity for good, so the server is not started again. */
  private reportRemoval({ id, logFile }: Server): void {
    if (this.stopping) return;
    printError(
      this.terminal,
      `${id} was removed from the cluster and has ended; its log: ${logFile}`,
    );
  }

  private died(server: Server, how: string): void {
    if (this.stopping) return;
    printError(this.terminal, `${server.id} has ended (${how}); its log: ${server.logFile}`);
    if (!this.restart) {
      printError(this.terminal, `start it again: ${commandLine(server)}`);
      return;
    }
    const again = () =>
      this.startOne(server).then(
        () => printError(this.terminal, `${server.id} is back: process ${this.pidOf(server.id)}`),
        (error) => {
          printError(this.terminal, String(error instanceof Error ? error.message : error));
          this.died(server, "it did not start");
        },
      );
    systemClock.after(RESTART_PAUSE_MS, () => void again());
  }
}

/**
 * Resolves when the managers have a leader and every broker is registered and alive. Where that
 * takes long from `startedMs` on, `report` gets what is missing, once for each change.
 */
export async function whenReady(
  plan: Plan,
  access: ClientAccess,
  report: (text: string) => void = () => {},
  startedMs: number = systemClock.monotonicMs(),
): Promise<void> {
  const client = Client.unconnected({ bootstrap: plan.bootstrap, ...access });
  let reported = "";
  try {
    for (;;) {
      const missing = await missingServers(client, plan);
      if (missing === null) return;
      const tookMs = systemClock.monotonicMs() - startedMs;
      if (tookMs > READY_MS) {
        throw new TrilogError("unavailable", `Cannot bring the cluster up: ${missing}`);
      }
      if (tookMs > REPORT_AFTER_MS && withoutAge(missing) !== reported) {
        report(`waiting: ${missing}`);
        reported = withoutAge(missing);
      }
      await sleep(systemClock, 50);
    }
  } finally {
    client.close();
  }
}

/** `m2 (127.0.0.1:9002) not heard`, whatever time that has lasted: longer is no change. */
export function withoutAge(missing: string): string {
  return missing.replace(/ for \d+ s$/, "");
}

/** What keeps the cluster from being ready, for people; null: nothing. */
async function missingServers(client: Client, plan: Plan): Promise<string | null> {
  try {
    const { brokers } = await client.refresh(REFRESH_MS);
    const alive = new Set(brokers.filter((broker) => broker.alive).map(({ id }) => id));
    const missing = plan.brokers.filter(({ id }) => !alive.has(id)).map(({ id }) => id);
    return missing.length === 0 ? null : `${listed(missing)} not registered yet`;
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (!error.retryable) throw error;
    return stateOf(error);
  }
}
