/** This module defines a system that runs jobs at three sites, and creates the secrets of all systems. */

import { join } from "@std/path";
import type { Harness } from "../../harness/harness.ts";
import type { Namespace } from "../../harness/container_network.ts";

export const USER = "shop";
export const START_TIMEOUT_MS = 180_000;
export const APPLICATION = join(import.meta.dirname!, "application.mjs");

export interface Secrets {
  readonly password: string;
  readonly tokenFile: string;
  readonly authorityFile: string;
  certificateFile(host: string): string;
  keyFile(host: string): string;
}

/** What an application needs to reach its servers. `kind` names a function of adapters.mjs. */
export interface Target {
  readonly kind: string;
  readonly addresses: readonly string[];
  /** The file of trilog's bundled client library. */
  readonly library?: string;
  /** The client token of trilog. Without one, the application logs in as a user. */
  readonly token?: string;
  /** Whether trilog's application uses queues without a history. */
  readonly omitsHistory?: boolean;
}

export interface RunningSystem {
  readonly pids: readonly number[];
  readonly target: Target;
  /** Returns whether the leaders have moved to the application. It is absent if they never do. */
  hasFollowed?(): Promise<boolean>;
  /** Waits until the leaders of the application's queues are where they will stay. */
  settle?(): Promise<void>;
  /** Returns the bytes that all servers have allocated since their start. */
  allocatedBytes?(): Promise<number>;
}

export interface System {
  readonly title: string;
  start(harness: Harness, sites: readonly Namespace[], secrets: Secrets): Promise<RunningSystem>;
}

export async function createSecrets(harness: Harness, hosts: readonly string[]): Promise<Secrets> {
  const [tls, tokenFile] = ["tls", "token"].map((name) => harness.temporaryPath(name));
  await harness.runOk(["tls", "init", tls, ...hosts]);
  await harness.runOk(["token", "create", "--out", tokenFile]);
  return {
    password: crypto.randomUUID(),
    tokenFile,
    authorityFile: join(tls, "ca.pem"),
    certificateFile: (host) => join(tls, `${host}.pem`),
    keyFile: (host) => join(tls, `${host}.key`),
  };
}
