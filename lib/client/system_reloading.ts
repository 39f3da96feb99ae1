/** This module recognises a development server, which runs edited modules again in one process. */

import { environmentVariable } from "./system_environment.ts";

interface StackFrame {
  isEval(): boolean;
}

const STACK_DEPTH = 50;

/** Next.js sets a variable, and Vite evaluates each module from a string. */
export function isCallerReloadable(): boolean {
  if (environmentVariable("NODE_ENV") !== "development") return false;
  return environmentVariable("NEXT_RUNTIME") !== undefined || isCallerEvaluated();
}

/** The text of a stack would not tell, because source maps rewrite it. */
function isCallerEvaluated(): boolean {
  const settings = {
    stackTraceLimit: STACK_DEPTH,
    prepareStackTrace: (_: Error, frames: StackFrame[]) => frames.some((frame) => frame.isEval()),
  };
  const earlier = Object.keys(settings).map((name) => [name, Reflect.get(Error, name)]);
  // Unlike an assignment, `Reflect.set` does not throw if the runtime has frozen `Error`.
  for (const [name, value] of Object.entries(settings)) Reflect.set(Error, name, value);
  try {
    return (new Error().stack as unknown) === true;
  } finally {
    for (const [name, value] of earlier) Reflect.set(Error, name, value);
  }
}
