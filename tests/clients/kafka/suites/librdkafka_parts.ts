/**
 * This module finds the parts of a librdkafka test. A part is a function that calls `SUB_TEST`, and
 * a case is one call of that function. The test runner can select a part by name, but it stops at
 * the first case that fails.
 */

/** Returns the parts that `main_TEST` calls directly or indirectly. `source` is the test's file. */
export function partsIn(source: string, test: string): string[] {
  const definitions = source.matchAll(/^(?:\w[\w *]*[ *])?(\w+)\([^;{]*\{\n([^]*?)^\}/gm);
  const bodies = new Map([...definitions].map(([, name, body]) => [name, body]));
  const reached = new Set([`main_${test}`]);
  for (const name of reached) {
    for (const [, called] of bodies.get(name)!.matchAll(/(\w+)\(/g)) {
      if (bodies.has(called)) reached.add(called);
    }
  }
  return [...reached].filter((name) => /\bSUB_TEST(0|_QUICK)?\(/.test(bodies.get(name)!));
}

/**
 * Returns the description of the last case of a part that began. It is empty if the part does not
 * describe its cases, and null if no case began. The client's name is removed, because it varies.
 */
export function lastCaseIn(printed: string, part: string): string | null {
  const lines = printed.matchAll(new RegExp(`\\[ ${part}:\\d+(?:: (.*))? \\]`, "g"));
  const last = [...lines].filter(([line]) => !/: (PASS|SKIP)/.test(line)).at(-1);
  return last === undefined ? null : (last[1] ?? "").replace(/\S+#\w+-\d+ /, "");
}
