/**
 * This module checks invariants, also in production: a broken invariant stops the node before it
 * returns a wrong result. An `AssertionError` always indicates a bug in trilog, never a mistake of
 * the user or a fault of the disk.
 *
 * The imports use subpaths because the grader, which tests students' programs (lib/course/grade),
 * replaces the main module of `@std/assert` with its own assertions.
 */

import { assert as standardAssert } from "@std/assert/assert";
import { AssertionError } from "@std/assert/assertion-error";

/** Throws an `AssertionError` unless `condition` holds. Every invariant must have a message. */
export const assert: (condition: unknown, message: string) => asserts condition = standardAssert;

/** Marks a branch that the types make unreachable. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${JSON.stringify(value)}`);
}
