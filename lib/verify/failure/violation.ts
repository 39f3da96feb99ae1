/** PURE. This module describes what a simulator has observed when it ends a run with an error. */

import { AssertionError, type SafetyRule } from "../../base/assert.ts";

/** An event inside a server, which a recording does not show. */
export type Incident =
  & { readonly server: string }
  & (
    | { readonly kind: "early_acknowledgement"; readonly entry: number; readonly durable: number }
    | { readonly kind: "lost_vote"; readonly candidate: string; readonly term: number }
    | { readonly kind: "lost_entries"; readonly entry: number; readonly end: number }
    | { readonly kind: "other_command"; readonly index: number }
  );

export interface Violation {
  readonly rule: SafetyRule;
  readonly incident?: Incident;
}

/** Returns the violation that an error or one of its causes carries. */
export function violationOf(thrown: unknown): Violation | undefined {
  if (thrown instanceof AssertionError) return thrown.rule && { rule: thrown.rule };
  if (!(thrown instanceof Error)) return undefined;
  return (thrown as { violation?: Violation }).violation ?? violationOf(thrown.cause);
}

/** Replaces the replica ids in a violation with the names of their servers. */
export function withServerNames(
  { rule, incident }: Violation,
  nameOf: (id: string) => string,
): Violation {
  if (incident === undefined) return { rule };
  const named = { ...incident, server: nameOf(incident.server) };
  if (named.kind === "lost_vote") named.candidate = nameOf(named.candidate);
  return { rule, incident: named };
}
