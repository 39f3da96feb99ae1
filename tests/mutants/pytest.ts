/** This module lets a mutant name the pytest test that kills it. A whole suite takes minutes. */

import type { Mutant } from "./mutant.ts";

const LIBRARY = "tests/integration/python/python_test.ts";
const FRAMEWORKS = "tests/integration/python/python_frameworks_test.ts";

/** The test files that run a pytest suite. */
export const PYTEST_KILLERS: readonly string[] = [LIBRARY, FRAMEWORKS];

/** Returns the fields of a mutant that this test kills. `file` is relative to python/tests. */
export function pytest(file: string, test: string): Pick<Mutant, "killers" | "filter" | "pytest"> {
  const selection = { pytest: `${file}::${test}` };
  return file.startsWith("frameworks/")
    ? { killers: [FRAMEWORKS], ...selection }
    : { killers: [LIBRARY], filter: "passes pytest", ...selection };
}
