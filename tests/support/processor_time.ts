/**
 * This module measures CPU time for performance tests, because CPU time does not depend on other
 * load on the machine.
 */

import process from "node:process";

/** Returns the CPU time that all threads of this process have used, in milliseconds. */
export function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
