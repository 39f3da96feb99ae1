/** Which servers a cluster on this machine has: their names, addresses and command lines. */

import { join } from "node:path";
import type { ChildSpec } from "../cli/children.ts";
import { nodeFlags } from "../cli/common_flags.ts";
import { passedOn } from "../cli/flags.ts";
import { refuseForeignDirectory } from "../credentials/secrets.ts";
import { brokerFlags, httpFlags, managerFlags as ownFlags } from "./server_flags.ts";

const HOST = "127.0.0.1";
const BROKERS_FROM = 100;
/** A manager's HTTP API is this far above its port. */
const HTTP_FROM = 200;

const { advertise: _, ...sharedFlags } = nodeFlags;
const managerFlags = { ...ownFlags, ...httpFlags } as const;

/** Flags of managers and brokers that are passed on to them. */
export const passedFlags = { ...managerFlags, ...brokerFlags, ...sharedFlags } as const;

export interface Server extends ChildSpec {
  readonly logFile: string;
  readonly role: "manager" | "broker";
  readonly address: string;
  /** Of a manager's HTTP API. */
  readonly http?: string;
}

export interface Plan {
  readonly managers: readonly Server[];
  readonly brokers: readonly Server[];
  /** Addresses of all managers. */
  readonly bootstrap: readonly string[];
}

export interface PlanFlags {
  readonly data: string;
  readonly insecure?: boolean;
  readonly managers: number;
  readonly brokers: number;
  readonly basePort: number;
}

/** The servers that the flags ask for; `given`: flags to pass on, as they were typed. */
export function planCluster(flags: PlanFlags, given: Readonly<Record<string, string>>): Plan {
  refuseForeignDirectory(flags.data, flags);
  Deno.mkdirSync(join(flags.data, "logs"), { recursive: true, mode: 0o700 });
  const address = (offset: number) => `${HOST}:${flags.basePort + offset}`;
  const bootstrap = upTo(flags.managers).map(address);
  const peers = bootstrap.map((address, at) => `m${at + 1}=${address}`).join(",");
  const server = (role: Server["role"], id: string, address: string, more: string[]) => {
    const words = [role, "--id", id, "--listen", address, "--data", join(flags.data, id), ...more];
    return { role, id, address, words, logFile: join(flags.data, "logs", `${id}.log`) };
  };
  const managerWords = passedOn(given, { ...managerFlags, ...sharedFlags });
  const managers = upTo(flags.managers).map((number) => {
    const http = address(HTTP_FROM + number);
    const words = ["--peers", peers, ...managerWords, "--http", http];
    return { ...server("manager", `m${number}`, address(number), words), http };
  });
  const brokerWords = passedOn(given, { ...brokerFlags, ...sharedFlags });
  const brokers = upTo(flags.brokers).map((number) => {
    const words = ["--managers", bootstrap.join(","), ...brokerWords];
    return server("broker", `b${number}`, address(BROKERS_FROM + number), words);
  });
  return { managers, brokers, bootstrap };
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at + 1);
}
