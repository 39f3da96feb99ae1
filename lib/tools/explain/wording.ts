/** PURE. Findings as text for terminals. */

import { bootstrapFlags } from "../cli/common_flags.ts";
import { roundedDuration } from "../cli/units.ts";
import { wrapped } from "../cli/width.ts";
import type { Finding, Level } from "./evidence.ts";

/** The words that `cluster status` begins with, too. */
const LEVEL_WORDS: Readonly<Record<Level, string>> = {
  fine: "HEALTHY",
  busy: "BUSY",
  suspect: "SUSPECT",
  trouble: "TROUBLE",
};

const usualManagers: readonly string[] = bootstrapFlags.bootstrap.default.split(",");

type Managers = readonly { readonly address: string }[];

/** What follows a command so that it asks these managers; nothing where it does so by itself. */
export function bootstrapWords(managers: Managers): string {
  const addresses = managers.map(({ address }) => address);
  const isUsual = addresses.some((address) => usualManagers.includes(address));
  return isUsual ? "" : ` --bootstrap ${addresses.join(",")}`;
}

/** A command to be copied: it may be run in another terminal, or on another machine. */
export function copied(command: string, managers: Managers): string {
  const asks = /^trilog (topic|cluster|group) (?!.*--bootstrap)/.test(command);
  return asks ? `${command}${bootstrapWords(managers)}` : command;
}

/** Each finding as its statement, the fact with its age, and what helps; `width` in columns. */
export function findingLines(findings: readonly Finding[], width: number): string[] {
  return findings.flatMap(({ level, text, fact, ageMs, advice, command }, at) => [
    ...(at === 0 ? [] : [""]),
    ...wrapped(`${LEVEL_WORDS[level]}: ${text}.`, width),
    ...wrapped(`  because ${fact} (${seenText(ageMs)}).`, width),
    ...(advice === null ? [] : wrapped(`  ${advice}${command === null ? "." : ":"}`, width)),
    ...(command === null ? [] : [`    ${command}`]),
  ]);
}

function seenText(ageMs: number): string {
  return ageMs < 1_000 ? "seen just now" : `seen ${roundedDuration(ageMs)} ago`;
}
