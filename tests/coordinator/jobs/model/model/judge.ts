/** This module judges a history by all rules of the model, and formats the violations. */

import { type History, intervalText, jobText, type Violation } from "./history.ts";
import { JobLife } from "./job_life.ts";
import { progressChecks } from "./progress.ts";
import { resultCheck } from "./results.ts";
import { safetyChecks } from "./safety.ts";
import { tickCheck } from "./ticks.ts";
import { viewChecks } from "./views.ts";

/** Returns the first violation of each rule. */
export function violationsOf(history: History): Violation[] {
  const lists = new Map(history.audits.map((audit) => {
    const views = [...audit.lists].map(([view, jobs]) =>
      [view, new Map(jobs.map((job) => [job.name, job]))] as const
    );
    return [audit, new Map(views)];
  }));
  const lives = new Map(
    history.jobs.values().map((job) => [job, new JobLife(history, job, lists)]),
  );
  const violations = [
    ...lives.values().flatMap(({ violation }) => violation === null ? [] : [violation]),
    ...[...safetyChecks, ...progressChecks, ...viewChecks, tickCheck, resultCheck].flatMap((
      check,
    ) => [
      ...check(history, lives),
    ]),
  ];
  return [...Map.groupBy(violations, ({ rule }) => rule).values()].map(([first]) => first);
}

/** Describes violations, followed by the faults and the settings of their history. */
export function reportOf(history: History, violations: readonly Violation[]): string {
  const changed = history.changes.map((change, at) => {
    const before = new Map(Object.entries(history.changes[at - 1]?.settings ?? {}));
    const entries = Object.entries(change.settings).filter(([name, to]) => before.get(name) !== to);
    return `${intervalText(change)} ${JSON.stringify(Object.fromEntries(entries))}`;
  });
  return [
    ...violations.map(({ rule, text, job }) =>
      `[${rule}] ${text}${job === undefined ? "" : `\n${jobText(job)}`.replaceAll("\n", "\n    ")}`
    ),
    `hazards: ${history.hazards.map((one) => `${intervalText(one)} ${one.what}`).join(", ")}`,
    `settings: ${changed.join(", ")}`,
  ].join("\n");
}
