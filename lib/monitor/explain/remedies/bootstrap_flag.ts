/** PURE. This module directs the commands of remedies to the cluster that was diagnosed. */

import { bootstrapFlags } from "../../../terminal/common_flags.ts";

const defaultManagers: readonly string[] = bootstrapFlags.bootstrap.default.split(",");

type Managers = readonly { readonly address: string }[];

/**
 * Returns the `--bootstrap` flag that directs a command to these managers, or an empty string if
 * the default addresses already reach one of them.
 */
export function bootstrapFlagFor(managers: Managers): string {
  const addresses = managers.map(({ address }) => address);
  const isDefault = addresses.some((address) => defaultManagers.includes(address));
  return isDefault ? "" : ` --bootstrap ${addresses.join(",")}`;
}

/**
 * Adds the `--bootstrap` flag to a command if needed, so that it also works in another terminal or
 * on another machine.
 */
export function withBootstrapFlag(command: string, managers: Managers): string {
  const needsBootstrap = /^trilog (topic|cluster|group) (?!.*--bootstrap)/.test(command);
  return needsBootstrap ? `${command}${bootstrapFlagFor(managers)}` : command;
}
