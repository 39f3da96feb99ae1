/**
 * This module lets a server use additional CPU cores by running one broker process for each. Each
 * such broker has its own port, directory, identity and journal, and is restarted independently.
 * All of them exit when the server does, for any reason.
 */

import { join } from "@std/path";
import { ignoreBecause } from "../base/async/ignored_failures.ts";
import { fileSystem } from "../base/platform/deno_file_system.ts";
import { Backoff } from "../base/async/backoff.ts";
import { type Clock, sleep } from "../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../base/errors.ts";
import type { Logger } from "../base/logging/logger.ts";
import type { Random } from "../base/prng.ts";
import { formatAddress, parseAddress } from "../consensus/net/addresses/address.ts";
import { GROUPS_DIRECTORY, SET_ASIDE_DIRECTORY } from "../consensus/storage/directory/layout.ts";
import type { Managers } from "../client/connection/managers.ts";
import {
  type BrokerStatus,
  clusterStatusMethod,
  drainBrokerMethod,
  removeBrokerMethod,
} from "../protocol/mod.ts";
import { Child, type ChildSpec } from "../terminal/children.ts";
import { exists } from "../terminal/deno_text_file.ts";

/** The distance between the ports of consecutive cores. */
const PORT_SPACING = 100;
const HIGHEST_PORT = 65_535;
const RESTART_BACKOFF = { firstMs: 500, longestMs: 30_000 };
/** The time that a broker gets to transfer its leaderships when it stops. */
const STOP_TIMEOUT_MS = 5_000;
const REQUEST_TIMEOUT_MS = 5_000;
const CHECK_INTERVAL_MS = 1_000;

export interface CoresOptions {
  /** The number of processes of the server, including this one. */
  readonly count: number;
  /** The server's data directory. */
  readonly data: string;
  /** The server's name. */
  readonly name: string;
  /** The server's bind address and advertised address. */
  readonly listen: string;
  readonly advertise: string;
  /** The server's `--public` and `--public-listen` addresses. */
  readonly publicAddress?: string | undefined;
  readonly publicListen?: string | undefined;
  /** Additional arguments for the brokers' command lines. */
  readonly extraArguments: readonly string[];
  readonly managers: Managers;
  readonly newRequestId: () => string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Throws `usage` if the cores' ports would exceed the highest port number. */
export function checkPorts(listen: string, count: number): void {
  if (parseAddress(listen).port + (count - 1) * PORT_SPACING <= HIGHEST_PORT) return;
  const reason = `--cores starts ${count} processes, whose ports begin at ${listen} and are ` +
    `${PORT_SPACING} apart`;
  throw new TrilogError(
    "usage",
    `Cannot run trilog server: ${reason}, so the last port number is too high`,
  );
}

export class Cores {
  /** The child processes by core number. Core 1 is the server's own broker. */
  private readonly children = new Map<number, Child>();
  /** The cores for which {@link run} has been called, whether or not a process could be started. */
  private readonly supervised = new Set<number>();
  private readonly removed = new Set<number>();
  private stopping = false;

  constructor(private readonly options: CoresOptions) {}

  /**
   * Starts the brokers. Surplus brokers from an earlier start with more cores are "drained" (their
   * replicas move to other brokers) and then removed.
   */
  start(): void {
    const { count, data } = this.options;
    for (let number = 2; number <= count; number += 1) {
      void this.run(number);
      if (exists(this.markerPathOf(number))) {
        void this.retryUntilDone(number, () => this.cancelDrain(number));
      }
    }
    for (const number of storedCores(data).filter((number) => number > count)) {
      Deno.writeTextFileSync(this.markerPathOf(number), "");
      void this.retryUntilDone(number, () => this.advanceRemoval(number));
    }
  }

  async stop(): Promise<void> {
    this.stopping = true;
    const { clock } = this.options;
    await Promise.all(
      [...this.children.values()].map((child) => child.stop(clock, STOP_TIMEOUT_MS)),
    );
  }

  /** Makes the brokers reload their certificates. */
  reload(): void {
    for (const child of this.children.values()) child.reload();
  }

  private nameOf(number: number): string {
    return `${this.options.name}-${number}`;
  }

  private directoryOf(number: number): string {
    return join(this.options.data, `broker-${number}`);
  }

  /** Returns the path of the marker file that exists while a surplus broker is being drained. */
  private markerPathOf(number: number): string {
    return `${this.directoryOf(number)}.leaving`;
  }

  private specOf(number: number): ChildSpec {
    const { name, listen, advertise, publicAddress, publicListen, extraArguments } = this.options;
    const siblings = [...coreAddresses(this.options)].map((pair) => pair.join("="));
    const id = this.nameOf(number);
    const flags = {
      id,
      server: name,
      listen: addressOf(listen, number),
      advertise: addressOf(advertise, number),
      ...publicAddress && { public: addressOf(publicAddress, number) },
      ...publicListen && { "public-listen": addressOf(publicListen, number) },
      siblings: siblings.join(","),
      managers: advertise,
      data: this.directoryOf(number),
    };
    const coreArguments = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    return {
      id,
      words: ["broker", ...coreArguments, ...extraArguments],
      logFile: null,
      exitsWithParent: true,
    };
  }

  /** Runs and restarts one broker until the server stops or the broker has left the cluster. */
  private async run(number: number): Promise<void> {
    const { clock, random, logger } = this.options;
    const backoff = new Backoff(random, RESTART_BACKOFF);
    this.supervised.add(number);
    while (!this.stopping && !this.removed.has(number)) {
      const reason = await this.runOnce(number, () => backoff.reset());
      // Ctrl-C ends all processes at once, but this process may receive the signal slightly later.
      await sleep(clock, backoff.next());
      if (this.stopping || this.removed.has(number)) return;
      if (reason === null) continue;
      logger.warn("a broker of this server has exited and is being restarted", {
        broker: this.nameOf(number),
        reason,
      });
    }
  }

  /** Runs a broker and returns how it has ended. Logs and returns null if it cannot be started. */
  private async runOnce(number: number, onListening: () => void): Promise<string | null> {
    try {
      const child = new Child(this.specOf(number));
      this.children.set(number, child);
      child.listening().then(onListening, ignoreBecause("the broker logs why it cannot listen"));
      const { code, signal } = await child.ended;
      return signal ?? `status ${code}`;
    } catch (thrown) {
      this.options.logger.error("a broker of this server cannot be started and will be retried", {
        broker: this.nameOf(number),
        reason: toTrilogError(thrown).message,
      });
      return null;
    }
  }

  /** Retries `step` until it returns true, and then removes the broker's marker file. */
  private async retryUntilDone(number: number, step: () => Promise<boolean>): Promise<void> {
    const { clock, logger } = this.options;
    let lastLoggedReason = "";
    while (!this.stopping) {
      try {
        if (await step()) return Deno.removeSync(this.markerPathOf(number));
      } catch (thrown) {
        const { message: reason } = toTrilogError(thrown);
        const broker = this.nameOf(number);
        if (reason !== lastLoggedReason) {
          logger.warn("a broker cannot be drained yet", { broker, reason });
        }
        lastLoggedReason = reason;
      }
      await sleep(clock, CHECK_INTERVAL_MS);
    }
  }

  /**
   * Cancels a drain from an earlier start with fewer cores. Returns whether the broker is
   * registered.
   */
  private async cancelDrain(number: number): Promise<boolean> {
    const broker = await this.statusOf(number);
    if (broker?.draining === true) await this.drain(number, false);
    return broker !== undefined;
  }

  /**
   * Advances the removal of a surplus broker, and returns whether it is complete. The broker is
   * drained, then removed from the cluster, and then its directory is deleted.
   */
  private async advanceRemoval(number: number): Promise<boolean> {
    const { clock, managers, newRequestId } = this.options;
    const broker = await this.statusOf(number);
    if (broker !== undefined) {
      if (!broker.draining) await this.drain(number, true);
      // `held` is the number of replicas whose data the broker may still have.
      if (
        broker.held > 0 || !broker.draining
      ) {
        if (!this.supervised.has(number)) void this.run(number);
        return false;
      }
      // The broker had to keep running until now, because the managers wait for it to delete its
      // replicas.
      const request = { requestId: newRequestId(), broker: broker.id };
      await managers.request(removeBrokerMethod, request, REQUEST_TIMEOUT_MS);
    }
    this.removed.add(number);
    await this.children.get(number)?.stop(clock, STOP_TIMEOUT_MS);
    this.removeDirectory(number);
    return true;
  }

  private async drain(number: number, draining: boolean): Promise<void> {
    const { managers, newRequestId } = this.options;
    const request = { requestId: newRequestId(), broker: this.nameOf(number), draining };
    await managers.request(drainBrokerMethod, request, REQUEST_TIMEOUT_MS);
  }

  private async statusOf(number: number): Promise<BrokerStatus | undefined> {
    const request = { consistency: "linearizable" } as const;
    const { managers } = this.options;
    const { brokers } = await managers.request(clusterStatusMethod, request, REQUEST_TIMEOUT_MS);
    return brokers.find(({ id }) => id === this.nameOf(number));
  }

  /**
   * Deletes the directory of a removed broker. If it contains data that the broker set aside
   * instead of deleting it, the directory is renamed and kept for inspection.
   */
  private removeDirectory(number: number): void {
    const { logger, newRequestId } = this.options;
    const directory = this.directoryOf(number);
    const setAsideNames = [directory, join(directory, GROUPS_DIRECTORY)].filter(exists)
      .flatMap((path) => [...Deno.readDirSync(path)]).map(({ name }) => name)
      .filter((name) => name.startsWith(SET_ASIDE_DIRECTORY) || /^\d+$/.test(name));
    if (setAsideNames.length === 0) fileSystem.remove(directory, { recursive: true });
    else fileSystem.rename(directory, `${directory}.${newRequestId().slice(0, 8)}`);
    logger.info("a broker of this server was drained and has left the cluster", {
      broker: this.nameOf(number),
    });
  }
}

/**
 * Maps the advertised address of each process of a server to its bind address, including brokers
 * that are being drained.
 */
export function coreAddresses(
  { count, data, listen, advertise }: Pick<CoresOptions, "count" | "data" | "listen" | "advertise">,
): Map<string, string> {
  const numbers = [...Array.from({ length: count }, (_, at) => at + 1), ...storedCores(data)];
  return new Map(
    numbers.map((number) => [addressOf(advertise, number), addressOf(listen, number)]),
  );
}

/** Returns whether a server starts other processes, including brokers that must be drained. */
export function hasOtherCores(count: number, data: string): boolean {
  return count > 1 || storedCores(data).length > 0;
}

/** Returns the existing directories of the additional brokers. */
export function coreDirectories(data: string): string[] {
  return storedCores(data).map((number) => join(data, `broker-${number}`));
}

/** Returns the numbers of the cores that have a directory. */
function storedCores(data: string): number[] {
  if (!exists(data)) return [];
  return [...Deno.readDirSync(data)].map(({ name }) => /^broker-(\d+)$/.exec(name)?.[1])
    .filter((number) => number !== undefined).map(Number);
}

/** Returns the address of a core. With port 0, every core gets a free port. */
function addressOf(first: string, number: number): string {
  const { hostname, port } = parseAddress(first);
  return formatAddress({ hostname, port: port === 0 ? 0 : port + (number - 1) * PORT_SPACING });
}
