/**
 * This `deno lint` plugin limits the length of functions, so that each fits on a screen, and applies
 * the rules of `late_await.ts` and `discarded_errors.ts`. Tests are exempt from all three, and only
 * they are subject to `wall_time.ts` and `early_return.ts`.
 */

import { discardedError } from "./discarded_errors.ts";
import { earlyReturn } from "./early_return.ts";
import { lateAwait } from "./late_await.ts";
import { wallTime } from "./wall_time.ts";

export const MAX_FUNCTION_LINES = 70;

const TESTS = import.meta.dirname!.replace(/tidy$/, "");
/** In these folders, an unhandled rejection is the quickest way to end a run that has failed. */
const MAY_CRASH = ["tests/", "tools/bench/", "tools/harness/", "lib/course/scenarios/"]
  .map((folder) => TESTS.replace(/tests\/$/, folder));
/** The programs of the manual stand alone, so they cannot import `ignoreBecause`. */
const MAY_DISCARD = ["tests/", "tools/harness/", "docs/"].map((folder) =>
  TESTS.replace(/tests\/$/, folder)
);

const plugin: Deno.lint.Plugin = {
  name: "tidy",
  rules: {
    "late-await": {
      create: (context) =>
        MAY_CRASH.some((folder) => context.filename.startsWith(folder))
          ? {}
          : lateAwait.create(context),
    },
    "discarded-error": {
      create: (context) =>
        MAY_DISCARD.some((folder) => context.filename.startsWith(folder))
          ? {}
          : discardedError.create(context),
    },
    "wall-time": {
      create: (context) => context.filename.startsWith(TESTS) ? wallTime.create(context) : {},
    },
    "early-return": {
      create: (context) =>
        /_(test|check)\.ts$/.test(context.filename) ? earlyReturn.create(context) : {},
    },
    "function-length": {
      create(context) {
        if (context.filename.startsWith(TESTS)) return {};
        const check = (node: Deno.lint.Node): void => {
          const lines = context.sourceCode.getText(node).split("\n").length;
          if (lines <= MAX_FUNCTION_LINES) return;
          const [start] = node.range;
          const message = `This function has ${lines} lines, more than ${MAX_FUNCTION_LINES}`;
          context.report({ range: [start, start + 1], message });
        };
        return {
          ArrowFunctionExpression: check,
          FunctionDeclaration: check,
          FunctionExpression: check,
        };
      },
    },
  },
};

export default plugin;
