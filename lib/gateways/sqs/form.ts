/** PURE. This module reads query strings and forms. */

import { SqsError } from "./errors.ts";

export type Pair = readonly [name: string, value: string];

/** A batch of ten messages with ten attributes each has about 400 parameters. */
export const MAX_PARAMETERS = 4_096;

/**
 * Returns the parameters of a form. Unlike `URLSearchParams`, it refuses invalid escapes, whose
 * replacement would silently change a message.
 */
export function pairsOf(form: string): Pair[] {
  if (form === "") return [];
  const parts = form.split("&", MAX_PARAMETERS + 1);
  if (parts.length > MAX_PARAMETERS) throw malformed(`more than ${MAX_PARAMETERS} parameters`);
  return parts.filter((part) => part !== "").map((part) => {
    const at = part.indexOf("=");
    return at < 0 ? [decoded(part), ""] : [decoded(part.slice(0, at)), decoded(part.slice(at + 1))];
  });
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    throw malformed("a percent escape that is incomplete or not UTF-8");
  }
}

function malformed(what: string): SqsError {
  return new SqsError("MalformedQueryString", `Cannot read request: it has ${what}`);
}
