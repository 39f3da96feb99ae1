/** PURE. This module formats findings as text for a terminal. */

import { bootstrapFlags } from "../../terminal/common_flags.ts";
import { roundedDuration } from "../../base/text/units.ts";
import { wrapped } from "../../terminal/width.ts";
import type { Severity } from "./catalog/definition.ts";
import type { Finding } from "./evidence.ts";

/** The label of each severity. `cluster status` uses the same words for the state of a cluster. */
const SEVERITY_LABELS: Readonly<Record<Severity, string>> = {
  warning: "WARNING",
  fine: "HEALTHY",
  busy: "BUSY",
  suspect: "SUSPECT",
  trouble: "TROUBLE",
};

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

/**
 * Formats each finding as its statement, the observation with its age, and the remedy. `width` is
 * in columns.
 */
export function findingLines(findings: readonly Finding[], width: number): string[] {
  return findings.flatMap(({ level, text, fact, ageMs, advice, command }, index) => [
    ...(index === 0 ? [] : [""]),
    ...wrapped(`${SEVERITY_LABELS[level]}: ${text}.`, width),
    ...wrapped(`  because ${fact} (${seenText(ageMs)}).`, width),
    ...(advice === null ? [] : adviceLines(`  ${advice}${command === null ? "." : ":"}`, width)),
    ...(command === null ? [] : [`    ${command}`]),
  ]);
}

/** A quoted command could not be pasted with a line break in it, so the terminal wraps such advice. */
function adviceLines(advice: string, width: number): string[] {
  const lines = wrapped(advice, width);
  return lines.some((line) => line.split("`").length % 2 === 0) ? [advice] : lines;
}

function seenText(ageMs: number): string {
  return ageMs < 1_000 ? "seen just now" : `seen ${roundedDuration(ageMs)} ago`;
}
