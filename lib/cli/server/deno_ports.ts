/** This module finds a taken port before a command has changed any data. */

import { toTrilogError } from "../../base/errors.ts";
import { SYSTEM_HAS } from "../../base/platform/capabilities.ts";
import { tcpSockets } from "../../consensus/net/tcp.ts";

/** Ends the message about a taken port. A suspended server looks stopped, and outlasts a plain `kill`. */
export const SUSPENSION_ADVICE: string = !SYSTEM_HAS.signals
  ? ""
  : ". A suspended process (Ctrl-Z) keeps its port and its directory: resume it with `fg` or " +
    "`kill -CONT`, or end it with `kill -9`";

/** Listens on the address for a moment. Throws if that fails for any other reason. */
export function isAddressInUse(address: string): boolean {
  try {
    tcpSockets.listen(address).close();
    return false;
  } catch (thrown) {
    if (toTrilogError(thrown).code === "address_in_use") return true;
    throw thrown;
  }
}
