/** This module creates the system that a seed's options name. */

import type { SimOptions } from "../options.ts";
import { bankWorkload } from "./bank.ts";
import { kvWorkload } from "./kv.ts";
import { QueueSystem } from "./queue_system.ts";
import { SessionSystem } from "./session_system.ts";
import type { System } from "./system.ts";

export function groupSystemOf(options: SimOptions): System {
  switch (options.system) {
    case "atm":
      return new SessionSystem(options, bankWorkload);
    case "kv":
      return new SessionSystem(options, kvWorkload);
    case "queue":
      return new QueueSystem(options);
  }
}
