/** This module reads the alert rules that deploy/ ships. */

import * as md from "./markdown.ts";

export const RULES_FILE = "deploy/prometheus-rules.yml";

export interface Alert {
  readonly name: string;
  readonly expression: string;
  /** How long the expression must hold before the alert fires, such as `5m`, or null. */
  readonly duration: string | null;
  readonly severity: string;
  /** The template of the notification's title. */
  readonly summary: string;
  /** What the alert means and what to do. */
  readonly description: string;
}

/** Returns the rules. It reads only the subset of YAML that the file uses. */
export function readAlerts(): Alert[] {
  const text = Deno.readTextFileSync(new URL(`../../${RULES_FILE}`, import.meta.url));
  return text.replaceAll(/^ *#.*\n/gm, "").split("- alert: ").slice(1).map((rule) => {
    const [name] = rule.split("\n");
    // A value is the rest of its key's line, and all lines after it that are indented further.
    const valueOf = (key: string) =>
      new RegExp(`^( +)${key}:(?: [|>]-?)?(.*(?:\\n\\1 .*)*)`, "m").exec(rule)?.[2]
        .trim().replaceAll(/\s+/g, " ");
    const required = (key: string) => md.described(valueOf(key), `${key} of ${name}`, RULES_FILE);
    return {
      name,
      expression: required("expr"),
      duration: valueOf("for") ?? null,
      severity: required("severity"),
      summary: required("summary"),
      description: required("description"),
    };
  });
}
