/** This module declares the parts of the benchmark, their loads, and the rows that these produce. */

import { CONTROL } from "../checkouts.ts";
import type { Harness } from "../../harness/harness.ts";
import type { KafkaClients } from "./kafka_clients.ts";
import type { Figures, Nodes } from "./peer.ts";

/** The name of the build that `--previous` adds. */
export const PREVIOUS = "previous trilog";
/** `--previous` also adds a second copy of this build. The results of neither are saved. */
export const OTHER_BUILDS: readonly string[] = [PREVIOUS, CONTROL];
export const DEFAULT_ROUNDS = 5;

/** The unit of a result. Higher is better only for rates. Plain counts are not compared. */
export type Unit = "/s" | " ms" | " us" | " %" | " MiB" | "";

export interface Row {
  readonly title: string;
  /** The key of this row's value in the results of its load. */
  readonly field: string;
  readonly unit: Unit;
  readonly isInChart?: boolean;
  /**
   * The limits for trilog's figure divided by that of another system, by the name of that system.
   * They are lower limits for rates, and upper limits otherwise.
   */
  readonly targets?: Readonly<Record<string, number | undefined>>;
  /** The upper limit for trilog's figure divided by its own figure in another row. */
  readonly baseline?: { readonly row: Row; readonly limit: number };
}

export interface Context {
  /** Owns the client programs. */
  readonly harness: Harness;
  readonly clients: KafkaClients;
  readonly kills: number;
  /** The factor for the durations of the everyday loads and the sizes of Kafka's bulk loads. */
  readonly scale: number;
}

/** One load and the table rows that it produces. */
export interface Load {
  readonly rows: readonly Row[];
  /**
   * The number of warm-up runs (default 1). If it is null, there is no warm-up and only one round.
   */
  readonly warmUps?: number | null;
  /** Runs the load. Returns null if the system does not support it. */
  run(nodes: Nodes, context: Context): Promise<Figures | null> | null | undefined;
  /** Releases what the load has kept between its rounds. */
  stop?(): Promise<void>;
}

/** The table of targets is only printed. The others are in the manual. */
export type TableName = "peers" | "everyday" | "transactions" | "targets";

export interface Part {
  readonly name: string;
  /** The systems that are compared with trilog. A table of two systems shows the first. */
  readonly peers: readonly string[];
  /** The tables that show the part's rows (default: only "peers"). */
  readonly tables?: readonly TableName[];
  /** Returns whether the required clients are installed. */
  readonly canRun?: () => boolean;
  readonly loads: readonly Load[];
}
