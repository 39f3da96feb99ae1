/**
 * This module plans the servers of a local cluster, with their names, addresses and command lines.
 */

import { join } from "@std/path";
import { createDataDirectories } from "../../consensus/storage/disks/deno_disk.ts";
import type { ChildSpec } from "../../terminal/children.ts";
import { nodeFlags } from "../../terminal/common_flags.ts";
import { forwardedFlags } from "../../terminal/flags.ts";
import { refuseForeignDirectory } from "../credentials/secrets.ts";
import {
  brokerFlags,
  httpFlags,
  managerFlags as managerOnlyFlags,
} from "../server/server_flags.ts";
import { BROKER_PORT_OFFSET, HTTP_PORT_OFFSET, LOCAL_HOST } from "../server/node_defaults.ts";

const { advertise: _, ...sharedFlags } = nodeFlags;
const managerFlags = { ...managerOnlyFlags, ...httpFlags } as const;

/** The flags that are forwarded to the managers and brokers. */
export const forwardableFlags = { ...managerFlags, ...brokerFlags, ...sharedFlags } as const;

export interface Server extends ChildSpec {
  readonly logFile: string;
  readonly role: "manager" | "broker";
  readonly address: string;
  /** The address of a manager's HTTP API. */
  readonly http?: string;
}

export interface Plan {
  readonly managers: readonly Server[];
  readonly brokers: readonly Server[];
  /** The addresses of all managers. */
  readonly bootstrap: readonly string[];
}

export interface PlanFlags {
  readonly data: string;
  readonly insecure?: boolean;
  readonly managers: number;
  readonly brokers: number;
  readonly basePort: number;
}

/**
 * Returns the servers that the flags specify. `rawFlags` holds the raw values of the flags to
 * forward. Each server's `words` are its command-line arguments.
 */
export function planCluster(flags: PlanFlags, rawFlags: Readonly<Record<string, string>>): Plan {
  refuseForeignDirectory(flags.data, flags);
  createDataDirectories([join(flags.data, "logs")]);
  const address = (offset: number) => `${LOCAL_HOST}:${flags.basePort + offset}`;
  const bootstrap = numbersUpTo(flags.managers).map(address);
  const peers = bootstrap.map((address, at) => `m${at + 1}=${address}`).join(",");
  const server = (role: Server["role"], id: string, address: string, extraArgs: string[]) => {
    const words = [
      role,
      "--id",
      id,
      "--listen",
      address,
      "--data",
      join(flags.data, id),
      ...extraArgs,
    ];
    return { role, id, address, words, logFile: join(flags.data, "logs", `${id}.log`) };
  };
  const managerArgs = forwardedFlags(rawFlags, { ...managerFlags, ...sharedFlags });
  const managers = numbersUpTo(flags.managers).map((number) => {
    const http = address(HTTP_PORT_OFFSET + number);
    const words = ["--peers", peers, "--no-start-closed", ...managerArgs, "--http", http];
    return { ...server("manager", `m${number}`, address(number), words), http };
  });
  const brokerArgs = forwardedFlags(rawFlags, { ...brokerFlags, ...sharedFlags });
  const brokers = numbersUpTo(flags.brokers).map((number) => {
    const words = ["--managers", bootstrap.join(","), ...brokerArgs];
    return server("broker", `b${number}`, address(BROKER_PORT_OFFSET + number), words);
  });
  return { managers, brokers, bootstrap };
}

function numbersUpTo(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at + 1);
}
