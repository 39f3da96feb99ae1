/** This module writes the message of a failed run: what was seen, why, and which rule that breaks. */

import { AssertionError } from "@std/assert";
import { type Failure, readable } from "../../verify/failure/failure.ts";
import { RULES } from "../../verify/failure/rules.ts";
import type { Language } from "../languages/language.ts";
import { BrokenRule, type CourseRule, ruleText } from "./course_rules.ts";
import { NoProgressError } from "./no_progress.ts";
import { usedRealTimer } from "./real_timers.ts";
import type { Scenario } from "./world.ts";

/** The usual reasons why no server asks for votes. */
const TIMER_HINTS: Partial<Record<Language, string>> = {
  typescript: "start the election timer with options.clock.after, not with setTimeout",
  python: "check that a task runs the election timer, and that its timeout is in seconds",
};

/**
 * `reason` is the message of `cause`, which ended the run. `failure` is what the recording of the
 * run reveals. It relies on guesses about the messages, so it is added to the reason and never
 * replaces it.
 */
export function failureMessage(
  scenario: Scenario,
  reason: string,
  cause: unknown,
  failure: Failure | null,
  language: Language = "typescript",
): string {
  const timer = language === "typescript" ? usedRealTimer() : null;
  const timerHints = timer === null ? [] : [
    `the submission calls ${timer}, which does not follow the simulated clock, so use options.clock.after`,
  ];
  if (!(cause instanceof AssertionError)) return [reason, ...timerHints].join("; ");
  const names = Object.keys(RULES) as (keyof typeof RULES)[];
  const revealed = names.find((name) => RULES[name] === failure?.rule);
  const checked = cause instanceof BrokenRule ? cause.rule : undefined;
  const isRestatement = revealed === checked && !(cause instanceof NoProgressError);
  const usualCause = TIMER_HINTS[language];
  const explanation = failure === null || revealed === undefined || isRestatement ? [] : [
    failure.sentence.slice(0, -`, ${RULES[revealed].source}`.length),
    ...failure.hasNoCandidate && timer === null && usualCause !== undefined ? [usualCause] : [],
  ];
  const observed = [readable(reason), ...explanation, ...timerHints].join("; ");
  const broken = [...new Set<CourseRule | undefined>([revealed, checked])]
    .flatMap((name) => name === undefined ? [] : [name]);
  const testedRule = (cause instanceof BrokenRule ? cause.testedRule : undefined) ?? scenario.rule;
  const tested = testedRule === undefined || broken.includes(testedRule)
    ? []
    : [`The scenario tests this rule: ${ruleText(testedRule)}`];
  const sentences = [...broken.map((name) => `Rule: ${ruleText(name)}`), ...tested];
  return sentences.length === 0 ? observed : [`${observed}.`, ...sentences].join(" ");
}
