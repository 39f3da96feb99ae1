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
  readonly http: string | null;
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
  const managers = named("m", flags.managers, flags.basePort);
  const brokers = named("b", flags.brokers, flags.basePort + BROKERS_FROM);
  const bootstrap = managers.map(({ address }) => address);
  const peers = managers.map(({ id, address }) => `${id}=${address}`).join(",");
  const server = (
    role: Server["role"],
    { id, address, http }: Named,
    more: string[],
  ): Server => {
    const data = join(flags.data, id);
    const words = [role, "--id", id, "--listen", address, "--data", data, ...more];
    if (http !== undefined) words.push("--http", http);
    const logFile = join(flags.data, "logs", `${id}.log`);
    return { role, id, address, http: http ?? null, words, logFile };
  };
  const managerWords = passedOn(given, { ...managerFlags, ...sharedFlags });
  const brokerWords = passedOn(given, { ...brokerFlags, ...sharedFlags });
  return {
    managers: managers.map((named, at) => {
      const http = `${HOST}:${flags.basePort + HTTP_FROM + at + 1}`;
      return server("manager", { ...named, http }, ["--peers", peers, ...managerWords]);
    }),
    brokers: brokers.map((named) =>
      server("broker", named, ["--managers", bootstrap.join(","), ...brokerWords])
    ),
    bootstrap,
  };
}

interface Named {
  readonly id: string;
  readonly address: string;
  readonly http?: string;
}

function named(prefix: string, count: number, port: number): Named[] {
  return Array.from({ length: count }, (_, at) => ({
    id: `${prefix}${at + 1}`,
    address: `${HOST}:${port + at + 1}`,
  }));
}
