/** This module lists the drivers. Every run and every scenario picks its entry points from it. */

import { CliDriver } from "./cli.ts";
import type { Driver, DriverContext } from "./driver.ts";
import { HttpDriver } from "./http.ts";
import { KafkaDriver } from "./kafka.ts";
import { LibraryDriver } from "./library.ts";

export const DRIVERS = {
  library: LibraryDriver,
  cli: CliDriver,
  http: HttpDriver,
  kafka: KafkaDriver,
} satisfies Record<string, new (context: DriverContext) => Driver>;

export type DriverName = keyof typeof DRIVERS;
export const DRIVER_NAMES = Object.keys(DRIVERS) as DriverName[];
