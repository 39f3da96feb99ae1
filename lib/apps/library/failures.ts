/** PURE. This module words the error that ends a node, as its program reads it. */

import { sentenceOf, TrilogError, withMessage } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { PROGRAM_WORDING } from "./wording.ts";

const USUAL_CAUSES = "Check the usual causes: an apply that is not deterministic, a release that " +
  "has changed its rules without raising the machine's version, and one that has dropped the " +
  "rules of an earlier version";
const LEARNER_ADVICE = "This member does not vote yet, and the cluster works without it. With " +
  "the same code, it will probably fail again at every start";
const VOTER_ADVICE = "A restart replays the log, which helps only once the cause is gone";

export function explainedFailure(error: TrilogError, isLearner: boolean): TrilogError {
  if (error.code !== "diverged") return withMessage(error, sentenceOf(error).in(PROGRAM_WORDING));
  // The wrapping error advises a restart, which suits only machines that are known to be correct.
  const { cause } = error;
  const finding = cause instanceof TrilogError && cause.code === "diverged" ? cause : error;
  const state = sentenceOf(finding).in(PROGRAM_WORDING);
  const advice = isLearner ? LEARNER_ADVICE : VOTER_ADVICE;
  return withMessage(error, sentence`${state}. ${advice}. ${USUAL_CAUSES}`);
}
