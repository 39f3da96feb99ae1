/** This module starts, monitors and stops the processes of a cluster on this machine. */

import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { Sentence, type Text } from "../../base/text/sentence.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { Child, commandLine } from "../../terminal/children.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { Client } from "../../client/client.ts";
import { errorReason } from "../../base/async/failures.ts";
import type { ClientAccess } from "../credentials/caller.ts";
import type { Plan, Server } from "./deno_cluster_plan.ts";

const READY_TIMEOUT_MS = 60_000;
/** The timeout of one readiness check. */
const REFRESH_MS = 2_000;
/** If startup takes longer than this, the reason for waiting is printed. */
const REPORT_AFTER_MS = 2_000;
const STOP_GRACE_MS = 5_000;
const RESTART_DELAY_MS = 500;

/** The running server processes. A server that dies is reported, and optionally restarted. */
export class LocalCluster {
  private readonly children = new Map<string, Child>();
  private stopping = false;

  constructor(private readonly terminal: Terminal, private readonly restart: boolean) {}

  pidOf(id: string): number {
    return this.children.get(id)?.pid ?? 0;
  }

  /** Sends SIGKILL to one server. */
  kill(id: string): void {
    this.children.get(id)?.kill();
  }

  /** Makes the servers reload their TLS files. */
  reload(): void {
    for (const child of this.children.values()) child.reload();
  }

  /**
   * Starts the servers, and resolves when all are listening. If that takes longer than
   * `REPORT_AFTER_MS`, `report` is called with the names of the servers that are not listening yet.
   */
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
      else this.handleExit(server, signal ?? `status ${code}`);
    });
  }

  /**
   * Reports a server that was removed from the cluster. The server is not restarted, because the
   * cluster permanently refuses its identity.
   */
  private reportRemoval({ id, logFile }: Server): void {
    if (this.stopping) return;
    printError(
      this.terminal,
      `${id} was removed from the cluster and has ended; its log: ${logFile}`,
    );
  }

  private handleExit(server: Server, cause: string): void {
    if (this.stopping) return;
    printError(this.terminal, `${server.id} has ended (${cause}); its log: ${server.logFile}`);
    if (!this.restart) {
      printError(this.terminal, `start it again: ${commandLine(server)}`);
      return;
    }
    const restartServer = () =>
      this.startOne(server).then(
        () => printError(this.terminal, `${server.id} is back: process ${this.pidOf(server.id)}`),
        (error) => {
          printError(this.terminal, String(error instanceof Error ? error.message : error));
          this.handleExit(server, "it did not start");
        },
      );
    systemClock.after(RESTART_DELAY_MS, () => void restartServer());
  }
}

/**
 * Resolves when the managers have a leader and every broker is registered and alive. Once
 * `REPORT_AFTER_MS` has passed since `startedMs`, `report` is called with the reason for waiting,
 * and again each time the reason changes.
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
      const missing = await whyNotReady(client, plan);
      if (missing === null) return;
      const elapsedMs = systemClock.monotonicMs() - startedMs;
      if (elapsedMs > READY_TIMEOUT_MS) {
        throw new TrilogError("unavailable", `Cannot bring the cluster up: ${missing}`);
      }
      if (elapsedMs > REPORT_AFTER_MS && withoutDuration(missing) !== reported) {
        report(`waiting: ${missing}`);
        reported = withoutDuration(missing);
      }
      await sleep(systemClock, 50);
    }
  } finally {
    client.close();
  }
}

/**
 * Removes the duration from a reason for waiting, so that a longer duration does not count
 * as a change.
 */
export function withoutDuration(missing: Text): string {
  return String(Sentence.of(missing).in({ duration: () => "" }));
}

/** Returns the reason that the cluster is not ready, or null if it is ready. */
async function whyNotReady(client: Client, plan: Plan): Promise<Text | null> {
  try {
    const { brokers } = await client.refresh(REFRESH_MS);
    const alive = new Set(brokers.filter((broker) => broker.alive).map(({ id }) => id));
    const missing = plan.brokers.filter(({ id }) => !alive.has(id)).map(({ id }) => id);
    return missing.length === 0 ? null : `${listed(missing)} not registered yet`;
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (!error.retryable) throw error;
    return errorReason(error);
  }
}
