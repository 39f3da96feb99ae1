/** This module defines the layers of the architecture, and checks the imports of files against them. */

import { dirname, join, normalize } from "node:path/posix";

export interface SourceFile {
  /** The path from the root of the repository, with `/` as its separator. */
  readonly path: string;
  readonly text: string;
}

/** The top-level folders of lib, from the bottom up. No folder may import from a later one. */
export const LAYER_ORDER: readonly string[] = [
  "types",
  "base",
  "terminal",
  "consensus",
  "queue",
  "monitor",
  "apps",
  "server",
  "cli",
  "verify",
  "course",
  "client",
  "module",
];

const STATE_MACHINE = "consensus/multiraft/state_machine.ts";
const RPC = "consensus/net/rpc.ts";

/**
 * The folders and single files that each folder of lib may import, besides its own files. A file
 * belongs to the deepest folder that is named here. A folder may import only folders that are listed
 * before it.
 */
export const LAYERS: Readonly<Record<string, readonly string[]>> = {
  "types": [],
  "base": [],
  "terminal": ["base"],
  "consensus/raft": ["base"],
  // Storage needs only the types of the Raft core and the stored form of a membership.
  "consensus/storage": ["base", "consensus/raft/types.ts", "consensus/raft/membership.ts"],
  "consensus/net": ["base", "consensus/raft/types.ts"],
  "consensus/multiraft": ["base", "consensus/raft", "consensus/storage", "consensus/net"],
  "consensus/node": [
    "base",
    "consensus/raft",
    "consensus/storage",
    "consensus/net",
    "consensus/multiraft",
  ],
  "consensus/embedded": ["base", "consensus/raft"],
  "consensus/diagnosis": ["base", "terminal/width.ts"],
  "queue/batch": ["base"],
  "queue/protocol": ["base"],
  "queue/access": ["base", "queue/protocol", "consensus/net/handshake/credentials.ts", RPC],
  "queue/partition": [
    "base",
    "queue/batch",
    "queue/protocol/compat/released_refusals.ts",
    STATE_MACHINE,
  ],
  "queue/metadata": [
    "base",
    "queue/protocol",
    STATE_MACHINE,
  ],
  "queue/client": [
    "base",
    "queue/batch",
    "queue/protocol",
    "consensus/net",
    // The client of `trilog kv` calls the nodes as the terminal does.
    "consensus/node/backends.ts",
    "consensus/node/turn_batches.ts",
  ],
  "queue/testing": ["base", "queue/protocol", "queue/client"],
  "queue/replica": ["base", "consensus", "queue/protocol"],
  "queue/coordinator": [
    "queue/replica",
    "base",
    "queue/batch",
    "queue/protocol",
    "queue/access",
    "queue/partition",
    "queue/metadata",
    "queue/client",
    "consensus/multiraft",
    RPC,
  ],
  "queue/broker": [
    "queue/replica",
    "base",
    "queue/batch",
    "queue/protocol",
    "queue/access",
    "queue/partition",
    "queue/client",
    "queue/coordinator",
    "consensus",
  ],
  "queue/manager": [
    "base",
    "queue/protocol",
    "queue/access",
    "queue/metadata",
    "queue/client",
    "consensus",
  ],
  "queue/http": [
    "base",
    "queue/protocol",
    "queue/access",
    "queue/client",
    "consensus/net",
  ],
  "queue/sqs": [
    "base",
    "queue/batch",
    "queue/protocol",
    "queue/access",
    "queue/client",
    "queue/http",
    "consensus/net",
  ],
  "queue/kafka": [
    "queue/replica",
    "base",
    "queue/batch",
    "queue/protocol",
    "queue/access",
    "queue/client",
    "queue/broker",
    "consensus/net",
  ],
  // The assembly in `server` passes these two to the managers, the brokers and the HTTP API.
  "queue/registrations": [
    "base",
    "consensus/net",
    "queue/batch",
    "queue/protocol",
    "queue/access",
    "queue/partition",
    "queue/metadata",
    "queue/client",
    "queue/broker",
    "queue/manager",
    "queue/http",
  ],
  "queue/compat": [
    "base",
    RPC,
    "queue/protocol",
    "queue/access",
    "queue/metadata",
    "queue/client",
    "queue/coordinator",
    "queue/manager",
  ],
  "monitor/web": [],
  "monitor/explain": [
    "base",
    "terminal",
    "consensus/diagnosis",
    "queue/protocol",
    "queue/metadata/recovery_skip.ts",
    "queue/metadata/survivors.ts",
  ],
  "monitor/dashboard": [
    "base",
    "consensus/node",
    "consensus/diagnosis",
    "queue",
    "monitor/explain",
    "monitor/web",
  ],
  "apps/history": ["base"],
  "apps/replicated_app": ["base", "terminal", "consensus"],
  "apps/library": ["base", "consensus", "apps/replicated_app/request_memory.ts"],
  "apps/bank": ["base", "terminal", "consensus", "apps/replicated_app"],
  "apps/kv": [
    "base",
    "terminal",
    "consensus",
    "queue/protocol/store_format.ts",
    "queue/protocol/backups/store_backups.ts",
    "queue/client/store/kv_listing.ts",
    "apps/replicated_app",
  ],
  "server": ["base", "terminal", "consensus", "queue", "monitor", "apps"],
  "cli": ["base", "terminal", "consensus", "queue", "monitor", "apps", "server"],
  "verify/failure": ["base"],
  "verify/check": ["base", "terminal", "monitor/web", "apps/history", "verify/failure"],
  "verify/waits": ["base", "queue"],
  "verify/sim": [
    "base",
    "consensus",
    "queue",
    "monitor/explain",
    "apps",
    "server",
    "verify/failure/violation.ts",
    // The simulated operator runs the real backup, restore and unclean recovery.
    "cli/backup",
    "cli/cluster/partition_recovery.ts",
    "cli/shared/managers_client.ts",
    "verify/check/log_audit.ts",
    "verify/waits",
  ],
  "verify/machines": ["base", "apps/library", "verify/sim"],
  "verify/chaos": [
    "base",
    "terminal",
    "consensus",
    "queue",
    "monitor",
    "apps",
    "cli/credentials",
    "cli/inspect",
    "verify/check",
    "verify/failure",
    "verify/waits",
  ],
  "course/lab": ["base", "terminal", "consensus", "queue", "monitor/web", "apps", "verify"],
  "course/languages": ["base", "consensus/embedded"],
  "course/grade": [
    "base",
    "terminal",
    "monitor/web",
    "verify/failure",
    "course/lab",
    "course/languages",
  ],
  "course/scenarios": [
    "base",
    "consensus/embedded",
    "apps/history",
    "verify",
    "course/lab",
    "course/languages",
    "course/grade",
  ],
  "client": ["queue/client"],
  "module": ["apps/library"],
};

const COMMENT_OR_STRING = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\/\/[^\n]*|\/\*[\s\S]*?\*\//g;

/** Removes comments, but keeps strings because they may be module names. */
export function withoutComments(text: string): string {
  return text.replace(COMMENT_OR_STRING, (part) => part.startsWith("/") ? " " : part);
}

/** Removes comments and the contents of plain strings. */
export function withoutProse(text: string): string {
  return text.replace(
    COMMENT_OR_STRING,
    (part) => part.startsWith("/") ? " " : part.includes("node:") ? part : '""',
  );
}

/** Returns the paths of the project's own files that a file imports. */
export function importsOf(file: SourceFile): string[] {
  const statement = /(?:\bfrom\s*|\bimport\s*\(?\s*)["'](\.{1,2}\/[^"']+)["']/g;
  return [...withoutComments(file.text).matchAll(statement)]
    .map(([, target]) => normalize(join(dirname(file.path), target)));
}

/**
 * Returns the paths of the package's own modules that a Python file imports. Imports inside
 * functions and those for the type checker count too.
 */
function pythonImportsOf(file: SourceFile, paths: ReadonlySet<string>): string[] {
  const statement = /^[ \t]*from (\.+|trilog\b)([\w.]*) import (\([^)]*\)|.*)/gm;
  const fileOf = (module: string) =>
    [`${module}.py`, `${module}/__init__.py`].find((path) => paths.has(path));
  return [...file.text.matchAll(statement)].flatMap(([, start, name, imported]) => {
    const folder = start === "trilog"
      ? "python/src/trilog"
      : join(file.path, "../".repeat(start.length));
    const module = join(folder, name.replaceAll(".", "/")).replace(/\/$/, "");
    const names = imported.replace(/#.*|\bas \w+/g, "").match(/\w+/g) ?? [];
    return [
      ...new Set(names.flatMap((name) => fileOf(`${module}/${name}`) ?? fileOf(module) ?? [])),
    ];
  });
}

export function isCode(file: SourceFile): boolean {
  return file.path.endsWith(".ts");
}

export function importDirection(files: readonly SourceFile[]): string[] {
  return files.filter(isCode).flatMap((file) =>
    importsOf(file).filter((target) => !mayImport(file.path, target))
      .map((target) => `${file.path} must not import ${target}`)
  );
}

function mayImport(from: string, target: string): boolean {
  if (from === "lib/base/version.ts" && target === "deno.json") return true;
  if (from.startsWith("lib/")) {
    const folder = libFolder(from);
    const allowed = LAYERS[folder] ?? [];
    return [folder, ...allowed].some((allowedPath) =>
      target === `lib/${allowedPath}` || target.startsWith(`lib/${allowedPath}/`)
    );
  }
  if (/^tests\/(e2e|chaos)\//.test(from)) {
    // Black-box tests may import only the build and the fault injectors, which know nothing about
    // the program.
    return [
      /^tests\/(e2e\/|chaos\/|runner\/|support\/(programs|process_table)\.ts)/,
      /^(tools\/build\/|lib\/verify\/chaos\/(links|small_disk)\.ts$)/,
    ].some((allowed) => allowed.test(target));
  }
  // The benchmarks start their servers with the harness of the tests, and tests check the tools.
  const development = /^(tests|tools)\//;
  return development.test(from) || !development.test(target);
}

/** Reports import cycles, because files in a cycle cannot be read in dependency order. */
export function importCycles(files: readonly SourceFile[]): string[] {
  const paths = new Set(files.map(({ path }) => path));
  const imports = new Map(
    files.filter(({ path }) => /\.(ts|js|py)$/.test(path)).map((file) => [
      file.path,
      file.path.endsWith(".py") ? pythonImportsOf(file, paths) : importsOf(file),
    ]),
  );
  const done = new Set<string>();
  const circles: string[] = [];
  const visit = (path: string, way: readonly string[]) => {
    if (way.includes(path)) circles.push([...way.slice(way.indexOf(path)), path].join(" -> "));
    if (done.has(path) || way.includes(path)) return;
    for (const target of imports.get(path) ?? []) visit(target, [...way, path]);
    done.add(path);
  };
  for (const path of imports.keys()) visit(path, []);
  return circles;
}

export function knownFolders(files: readonly SourceFile[]): string[] {
  return libFolders(files).filter((folder) => !Object.hasOwn(LAYERS, folder))
    .map((folder) => `lib/${folder} is missing from the layers`);
}

/** Returns the folders of lib that contain files, named as in {@link LAYERS}. */
export function libFolders(files: readonly SourceFile[]): string[] {
  const inFolders = files.filter(({ path }) => /^lib\/[^/]+\/.+\.ts$/.test(path));
  return [...new Set(inFolders.map(({ path }) => libFolder(path)))];
}

/** Returns the deepest folder of {@link LAYERS} that contains the file. */
export function libFolder(path: string): string {
  const folders = path.split("/").slice(1, -1);
  for (let depth = folders.length; depth > 0; depth -= 1) {
    const folder = folders.slice(0, depth).join("/");
    if (Object.hasOwn(LAYERS, folder)) return folder;
  }
  return folders.join("/");
}
