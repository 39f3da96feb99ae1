/** This module adds the likely mistakes of a Go or Python submission to the message of a failed run. */

import { AssertionError } from "@std/assert";
import { readable } from "../../verify/failure/failure.ts";
import type { Finding } from "../languages/guest.ts";
import { NoProgressError } from "./no_progress.ts";

const MAX_WARNINGS = 3;

/** A finding that explains a lack of progress replaces the rule, which would blame the wrong code. */
export function withFindings(
  message: string,
  cause: unknown,
  findings: readonly Finding[],
): string {
  const stall = findings.find(({ kind }) => kind === "stall");
  const isExplained = stall !== undefined && cause instanceof NoProgressError;
  const headline = isExplained ? `${stall.text}; then ${readable(cause.message)}` : message;
  const warnings = findings.filter((finding) =>
    finding === stall ? !isExplained && cause instanceof AssertionError : finding.kind === "warning"
  ).slice(0, MAX_WARNINGS).map(({ text }) => `Warning: ${text}.`);
  return warnings.length === 0 ? headline : [headline.replace(/\.?$/, "."), ...warnings].join(" ");
}
