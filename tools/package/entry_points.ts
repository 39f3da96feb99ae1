/**
 * This module lists the entry points of both npm packages. To add one, add it to `ENTRY_POINTS` and
 * run `deno task package`, which prints the `exports` that package.json then needs.
 */

export interface EntryPoint {
  /** The name of its files. */
  readonly name: string;
  /** What follows `trilog/` or `trilog-client/` in an import, if that is not `name`. */
  readonly subpath?: string;
  /**
   * The module whose exports it has. What it imports from the library's `mod.ts` is not bundled
   * again, so that a program has one `Client` class. All other imports are copied.
   */
  readonly source: string;
  /** The module to bundle, if it is not `source` itself. */
  readonly bundled?: string;
  /**
   * The entry point whose exported types it imports instead of copying them. TypeScript takes two copies
   * of a class with private members for different types.
   */
  readonly typesFrom?: EntryPoint;
}

/** The library, which is also the packages' main entry point. */
export const LIBRARY: EntryPoint = {
  name: "client",
  source: "lib/client/mod.ts",
  bundled: "tools/package/library.ts",
};

export const TESTING: EntryPoint = {
  name: "testing",
  source: "lib/client/testing/mod.ts",
  bundled: "tools/package/testing.ts",
};

const RAFT: EntryPoint = {
  name: "raft",
  source: "lib/apps/library/mod.ts",
  bundled: "tools/package/raft.ts",
};

const RAFT_TESTING: EntryPoint = {
  name: "raft_testing",
  subpath: "raft/testing",
  source: "lib/verify/machines/mod.ts",
  bundled: "tools/package/raft_testing.ts",
  typesFrom: RAFT,
};

export const ENTRY_POINTS: readonly EntryPoint[] = [LIBRARY, TESTING, RAFT, RAFT_TESTING];

export interface Format {
  readonly name: "esm" | "cjs";
  /** The condition that selects it in `exports`. */
  readonly condition: string;
  /** The extensions of its files. */
  readonly code: string;
  readonly types: string;
}

/** The first condition that holds is used, so `default` comes last. */
export const FORMATS: readonly Format[] = [
  { name: "cjs", condition: "require", code: "cjs", types: "d.cts" },
  { name: "esm", condition: "default", code: "js", types: "d.ts" },
];

/** Returns the field `exports` of a package whose files are in `folder`. */
export function exportsOf(folder: string): Record<string, unknown> {
  const targetOf = ({ name }: EntryPoint) =>
    Object.fromEntries(FORMATS.map(({ condition, code, types }) => [
      condition,
      { types: `${folder}/${name}.${types}`, default: `${folder}/${name}.${code}` },
    ]));
  return {
    "./package.json": "./package.json",
    ".": targetOf(LIBRARY),
    ...Object.fromEntries(
      ENTRY_POINTS.map((one) => [`./${one.subpath ?? one.name}`, targetOf(one)]),
    ),
  };
}
