/**
 * This module starts and stops the systems under measurement, and records what fails. Each system
 * has a harness of its own, so that it can fail or be replaced without affecting the others.
 */

import { existsSync } from "@std/fs";
import { Harness, nowMs } from "../../harness/harness.ts";
import { OTHER_BUILDS, type Part } from "./part.ts";
import type { Nodes, Peer } from "./peer.ts";

const START_ATTEMPTS = 2;

export interface System {
  readonly name: string;
  readonly version: string;
  readonly nodes: Nodes;
  readonly harness: Harness;
}

export function logProgress(text: string): void {
  console.error(`${Math.round(nowMs() / 1_000)} s: ${text}`);
}

/** The failures of a run. None of them ends it, because the other figures are still valid. */
export class Failures {
  readonly messages: string[] = [];

  add(action: string, thrown: unknown): void {
    const message = `Cannot ${action}: ${thrown instanceof Error ? thrown.message : thrown}`;
    this.messages.push(message);
    logProgress(message);
  }

  /** Runs a step. If it fails, records the failure and returns undefined. */
  async attempt<T>(action: string, step: () => T | Promise<T>): Promise<T | undefined> {
    try {
      return await step();
    } catch (thrown) {
      this.add(action, thrown);
      return undefined;
    }
  }
}

export class Systems {
  private readonly running = new Map<string, System>();
  /** The systems that are not installed or could not be started. */
  private readonly unavailable = new Set<string>();

  /** The first of `peers` is trilog. It and its other builds take part in everything. */
  constructor(
    private readonly peers: readonly Peer[],
    private readonly binary: string,
    private readonly failures: Failures,
  ) {}

  /** Returns the systems of a part. Starts those that are not running or have lost a node. */
  async of(part: Part): Promise<System[]> {
    const peers = this.peers.filter(({ name }, at) =>
      at === 0 || OTHER_BUILDS.includes(name) || part.peers.includes(name)
    );
    for (const peer of peers) {
      const system = this.running.get(peer.name);
      if (system?.nodes.pids().some((pid) => !existsSync(`/proc/${pid}`))) {
        const reason = `a node has exited (see ${system.harness.saveLogs()})`;
        this.failures.add(`keep ${peer.name} running`, `${reason}, so new nodes replace all three`);
        await this.stop(system);
      }
      if (!this.running.has(peer.name) && !this.unavailable.has(peer.name)) await this.start(peer);
    }
    return peers.flatMap(({ name }) => this.running.get(name) ?? []);
  }

  /** Stops the systems, except for one with a long warm-up that the next part needs too. */
  async stopBefore(next: Part | undefined): Promise<void> {
    for (const system of this.running.values()) {
      const isKept = system.nodes.warmUpMs !== undefined && next?.peers.includes(system.name);
      if (!isKept) await this.stop(system);
    }
  }

  private async start(peer: Peer): Promise<void> {
    const [{ name }, version] = [peer, peer.version()];
    for (let attempt = 0; version !== null && attempt < START_ATTEMPTS; attempt += 1) {
      logProgress(`starting ${name}`);
      const harness = new Harness(peer.binary ?? this.binary);
      const nodes = await this.failures.attempt(`start ${name}`, () => peer.start(harness));
      if (nodes !== undefined) {
        return void this.running.set(name, { name, version, nodes, harness });
      }
      logProgress(`what the processes logged: ${harness.saveLogs()}`);
      await this.stop({ name, harness });
    }
    this.unavailable.add(name);
  }

  private async stop({ name, harness }: Pick<System, "name" | "harness">): Promise<void> {
    this.running.delete(name);
    await this.failures.attempt(`stop ${name}`, () => harness.dispose());
  }
}
