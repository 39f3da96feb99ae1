/** This module decides which scenarios are run, and on which submissions. */

import { TrilogError } from "../../base/errors.ts";
import { suggestion } from "../../base/text/suggest.ts";
import { languageOf, offers } from "../languages/language.ts";
import type { Course } from "./deno_course.ts";
import type { Part } from "./entry_modules.ts";
import type { Submission } from "./inspection.ts";

/** The names of scenarios, by assignment. */
export type Selection = ReadonlyMap<string, readonly string[]>;

/** This assignment prescribes the format of messages, so it runs only when it is named. */
const OPTIONAL_ASSIGNMENT = "rules";

export function partOf(assignment: string): Part {
  return assignment === "key-value" ? "keyValue" : "raft";
}

/**
 * Returns the scenarios of the named assignments, or of all that were attempted. A text of `only`
 * selects the scenario of that name, or else those whose names contain it. Throws `usage` for an
 * unknown assignment, and for a text that selects nothing.
 */
export function selectScenarios(
  all: Course["assignments"],
  names: readonly string[],
  only: readonly string[],
  submissions: readonly Submission[],
): Selection {
  const known = Object.keys(all);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const expected = `expected ${known.join(", ")}${suggestion(unknown, known)}`;
    throw new TrilogError("usage", `Cannot grade the assignment ${unknown}: ${expected}`);
  }
  const isAttempted = (name: string) =>
    name !== OPTIONAL_ASSIGNMENT &&
    submissions.some(({ entries }) =>
      entries[partOf(name)].some((entry) => offers(languageOf(entry), name))
    );
  const chosen = names.length > 0 ? names : known.filter(isAttempted);
  if (only.length === 0) return new Map(chosen.map((name) => [name, all[name]]));
  const nameable = names.length > 0 ? names : known;
  const [exact, partial] = [nameable, chosen].map((list) => list.flatMap((name) => all[name]));
  const selected = only.flatMap((text) => {
    const matches = exact.includes(text) ? [text] : partial.filter((name) => name.includes(text));
    if (matches.length > 0) return matches;
    const reason = `no scenario of ${chosen.join(", ")} has that name${suggestion(text, exact)}`;
    throw new TrilogError("usage", `Cannot run the scenario "${text}": ${reason}`);
  });
  return new Map(
    nameable.map((name) => [name, all[name].filter((one) => selected.includes(one))] as const)
      .filter(([, scenarios]) => scenarios.length > 0),
  );
}

/** Returns the submissions with the given names, or all if there are none. */
export function selectSubmissions(
  submissions: readonly Submission[],
  names: readonly string[],
): readonly Submission[] {
  const namesOf = ({ name, aliases = [] }: Submission) => [name, ...aliases];
  const known = submissions.flatMap(namesOf);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const reason = `the folder has none of that name${suggestion(unknown, known)}`;
    throw new TrilogError("usage", `Cannot grade the submission ${unknown}: ${reason}`);
  }
  return submissions.filter((one) =>
    names.length === 0 || namesOf(one).some((name) => names.includes(name))
  );
}
