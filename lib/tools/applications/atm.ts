/** Runs an ATM, or a terminal of others. */

import { SHORTEST_TIMEOUT_MS } from "../../apps/bank/client.ts";
import { systemClock } from "../../base/system_clock.ts";
import { RemoteBackend } from "../../consensus/node/backends.ts";
import { exitStatus } from "../cli/program.ts";
import { atm, type AtmContext, replOf, sessionOf } from "./atm_terminal.ts";

export async function runAtmOrTerminal(context: AtmContext): Promise<number> {
  const { connect } = context.flags;
  atm.checkTimeout(context, SHORTEST_TIMEOUT_MS);
  if (connect === undefined) {
    // A terminal starts in half the time without the modules of a server.
    const { runAtm } = await import("./atm_node.ts");
    return await runAtm(context);
  }
  const session = sessionOf(context, "atm", exitStatus.interrupted);
  return await atm.runTerminal(context, session, ["serve"], (caller, history) => {
    return replOf(context, new RemoteBackend(caller, connect, systemClock), history);
  });
}
