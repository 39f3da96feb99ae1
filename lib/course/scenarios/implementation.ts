/**
 * This module defines the implementation that the scenarios test, which is either trilog's embedded
 * Raft module or another implementation of its interface, such as a student's.
 */

import { pathToFileURL } from "node:url";
import type { Clock } from "../../base/time/clock.ts";
import {
  type ApplyMessage,
  make,
  type Peer,
  type Persister,
  type RaftServer,
  type ServerOptions,
  type ServerState,
} from "../../consensus/embedded/mod.ts";
import { KvServer } from "./kv/kv_server.ts";

export interface ReportedState extends ServerState {
  /**
   * Whether the server cannot report its state at the moment, as when a Go program holds its lock.
   * The other fields then hold the last state that it has reported.
   */
  readonly isBusy?: boolean;
}

/** A Raft server with the interface that `lib/consensus/embedded/README.md` describes. */
export type Server =
  & Pick<RaftServer, "start" | "snapshot" | "kill">
  & { getState(): ReportedState; handle(request: Uint8Array): Uint8Array | Promise<Uint8Array> }
  & Partial<Pick<RaftServer, "mayRead">>
  /** A server that can be busy returns an error that lists where it is blocked. */
  & { deadlock?(symptom: string): Error };

/** Starts a server. `docs/course/trilog.d.ts` promises students these options. */
export type Make = (
  peers: readonly Peer[],
  me: number,
  persister: Persister,
  apply: (message: ApplyMessage) => void,
  options: Required<Pick<ServerOptions, "clock" | "random" | "leaseMs">>,
) => Server;

/**
 * A key-value service on top of a Raft server. `docs/course` defines its requests and responses.
 */
export interface Service {
  /** Receives the underlying Raft server. It is called once, before any other method. */
  serve(raft: Server): void;
  apply(message: ApplyMessage): void;
  handle(request: Uint8Array): Promise<Uint8Array>;
}

export type ServiceClass = new (
  clock: Clock,
  persister: Persister,
  snapshotAtBytes: number | null,
) => Service;

export interface Implementation {
  readonly make: Make;
  readonly KvServer: ServiceClass;
}

export const referenceImplementation: Implementation = { make, KvServer };

/**
 * Loads the implementation in a file. trilog's own implementation is used for the parts that the
 * file does not export.
 */
export async function implementationIn(path: string): Promise<Implementation> {
  const found = await import(pathToFileURL(path).href) as Partial<Implementation>;
  if (typeof found.make !== "function" && found.KvServer === undefined) {
    throw new Error(`${path} exports neither make nor KvServer`);
  }
  return { ...referenceImplementation, ...found };
}
