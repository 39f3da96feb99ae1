/** This module lists the drivers. Every run and every scenario picks its entry points from it. */

import { CliDriver } from "./cli.ts";
import type { Driver, DriverContext } from "./driver.ts";
import { HttpDriver } from "./http.ts";
import { KafkaDriver } from "./kafka.ts";
import { LibraryDriver } from "./library.ts";
import { SqsDriver } from "./sqs.ts";

export const DRIVERS = {
  library: LibraryDriver,
  cli: CliDriver,
  http: HttpDriver,
  kafka: KafkaDriver,
  sqs: SqsDriver,
} satisfies Record<string, new (context: DriverContext) => Driver>;

export type DriverName = keyof typeof DRIVERS;
export const QUEUE_DRIVER_NAMES = Object.keys(DRIVERS) as DriverName[];
/** The drivers that can use any group. SQS can use only the group of a queue. */
export const DRIVER_NAMES = QUEUE_DRIVER_NAMES.filter((name) => name !== "sqs");
