/** This module defines the layers of the architecture, and checks the imports of files against them. */

import { dirname, join, normalize } from "node:path/posix";

export interface SourceFile {
  /** The path from the root of the repository, with `/` as its separator. */
  readonly path: string;
  readonly text: string;
}

/** The top-level folders of lib that make up the queue, from the bottom up. */
export const QUEUE_FOLDERS: readonly string[] = [
  "protocol",
  "client",
  "partition",
  "manager",
  "coordinator",
  "broker",
  "gateways",
];

/** The top-level folders of lib, from the bottom up. No folder may import from a later one. */
export const LAYER_ORDER: readonly string[] = [
  "types",
  "base",
  "terminal",
  "consensus",
  ...QUEUE_FOLDERS,
  "monitor",
  "apps",
  "server",
  "cli",
  "verify",
  "course",
];

const STATE_MACHINE = "consensus/multiraft/state_machine.ts";
const RPC = "consensus/net/rpc.ts";
const QUEUE = [
  ...QUEUE_FOLDERS,
  "protocol/batch",
  "protocol/access",
  "client/testing",
  "partition/replica",
  "manager/metadata",
];

/**
 * The folders and single files that each folder of lib may import, besides its own files. A file
 * belongs to the deepest folder that is named here, so `protocol` does not include `protocol/access`.
 * A folder may import only folders that are listed before it.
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
  "protocol/batch": ["base"],
  "protocol": ["base", "protocol/batch"],
  "protocol/access": ["base", "protocol", "consensus/net/handshake/credentials.ts", RPC],
  "partition": [
    "base",
    "protocol/batch",
    STATE_MACHINE,
  ],
  "manager/metadata": [
    "base",
    "protocol",
    STATE_MACHINE,
  ],
  "client": [
    "base",
    "protocol/batch",
    "protocol",
    "consensus/net",
    // The client of `trilog kv` calls the nodes as the terminal does.
    "consensus/node/backends.ts",
    "consensus/node/turn_batches.ts",
  ],
  "client/testing": ["base", "protocol", "client"],
  "partition/replica": ["base", "consensus", "protocol"],
  "coordinator": [
    "partition/replica",
    "base",
    "protocol/batch",
    "protocol",
    "protocol/access",
    "partition",
    "manager/metadata",
    "client",
    "consensus/multiraft",
    RPC,
  ],
  "broker": [
    "partition/replica",
    "base",
    "protocol/batch",
    "protocol",
    "protocol/access",
    "partition",
    "client",
    "coordinator",
    "consensus",
  ],
  "manager": [
    "base",
    "protocol",
    "protocol/access",
    "manager/metadata",
    "client",
    "consensus",
  ],
  "gateways/http": [
    "base",
    "protocol",
    "protocol/access",
    "client",
    "consensus/net",
  ],
  "gateways/sqs": [
    "base",
    "protocol/batch",
    "protocol",
    "protocol/access",
    "client",
    "gateways/http",
    "consensus/net",
  ],
  "gateways/kafka": [
    "partition/replica",
    "base",
    "protocol/batch",
    "protocol",
    "protocol/access",
    "client",
    "broker",
    "consensus/net",
  ],
  // The assembly in `server` passes these two to the managers, the brokers and the HTTP API.
  "gateways/registrations": [
    "base",
    "consensus/net",
    "protocol/batch",
    "protocol",
    "protocol/access",
    "partition",
    "manager/metadata",
    "client",
    "broker",
    "manager",
    "gateways/http",
  ],
  "server/migrations": ["base", "protocol", "manager/metadata", "client", "manager"],
  "server/groups": [
    "server/migrations",
    "base",
    RPC,
    "protocol",
    "protocol/access",
    "manager/metadata",
    "client",
    "coordinator",
    "manager",
  ],
  "monitor/web": [],
  "monitor/explain": [
    "base",
    "terminal",
    "consensus/diagnosis",
    "protocol",
    "manager/metadata/drain_rule.ts",
    "manager/metadata/recovery_skip.ts",
    "manager/metadata/survivors.ts",
  ],
  "monitor/dashboard": [
    "base",
    "consensus/node",
    "consensus/diagnosis",
    ...QUEUE,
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
    "protocol/store_format.ts",
    "protocol/backups/store_backups.ts",
    "client/store/kv_listing.ts",
    "apps/replicated_app",
  ],
  "server": [
    "base",
    "terminal",
    "consensus",
    ...QUEUE,
    "server/migrations",
    "server/groups",
    "monitor",
    "apps",
  ],
  "cli": ["base", "terminal", "consensus", ...QUEUE, "monitor", "apps", "server"],
  "verify/failure": ["base"],
  "verify/check": ["base", "terminal", "monitor/web", "apps/history", "verify/failure"],
  "verify/waits": ["base", ...QUEUE],
  "verify/sim": [
    "base",
    "consensus",
    ...QUEUE,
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
    ...QUEUE,
    "monitor",
    "apps",
    "cli/credentials",
    "cli/inspect",
    "verify/check",
    "verify/failure",
    "verify/waits",
  ],
  "course/lab": ["base", "terminal", "consensus", ...QUEUE, "monitor/web", "apps", "verify"],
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

/** The code that reads stored data, apart from the files that are marked MACHINE. */
const READS_STORED_DATA = [
  /\/migrations\//,
  /^lib\/(consensus\/(storage|embedded)|partition(?!\/replica))\//,
  // These hold the codecs of levels, memberships, sessions, snapshots and commands.
  /^lib\/base\/(levels|encoding\/variants)\.ts$/,
  /^lib\/consensus\/(raft\/(membership|message)|node\/sessions)\.ts$/,
  /^lib\/(apps\/library\/snapshot_items|coordinator\/jobs\/table\/changes)\.ts$/,
  /^lib\/protocol\/(cluster\/membership|store_format|users)\.ts$/,
];

/**
 * Reports code that asks for a level at which no group serves. Any codec may name such a level as
 * the first argument of `since`, because that defines a stored or a wire form.
 */
export function storedLevelImports(files: readonly SourceFile[]): string[] {
  const statement = /import \{([^}]*)\} from "[^"]*\/stored_levels\.ts";/;
  return files.filter(({ path }) => /^(lib|cmd)\//.test(path)).flatMap(({ path, text }) => {
    const isMachine = /^(\/\*\*\n \*|\/\*\*) MACHINE\b/.test(text);
    if (isMachine || READS_STORED_DATA.some((place) => place.test(path))) return [];
    const code = withoutComments(text).replace(statement, "").replace(/\bsince\(\s*\w+/g, "");
    return (statement.exec(text)?.[1].match(/\w+/g) ?? [])
      .filter((name) => new RegExp(`\\b${name}\\b`).test(code))
      .map((name) => `${path} uses ${name}, but every group that serves has that level`);
  });
}

/** Returns whether an entry of {@link LAYERS} allows the import of a file. */
export function isCoveredBy(entry: string, target: string): boolean {
  if (Object.hasOwn(LAYERS, entry)) return target.startsWith("lib/") && libFolder(target) === entry;
  return target === `lib/${entry}` || target.startsWith(`lib/${entry}/`);
}

function mayImport(from: string, target: string): boolean {
  if (from === "lib/base/version.ts" && target === "deno.json") return true;
  if (from.startsWith("lib/")) {
    const folder = libFolder(from);
    const allowed = LAYERS[folder] ?? [];
    return [folder, ...allowed].some((entry) => isCoveredBy(entry, target));
  }
  if (/^tests\/(e2e|chaos)\//.test(from)) {
    // Black-box tests may import only the harness, the build and the fault injectors, which know
    // nothing about the program.
    return [
      /^tests\/(e2e|chaos|runner)\//,
      /^(tools\/(build|harness)\/|lib\/verify\/chaos\/(links|small_disk)\.ts$)/,
    ].some((allowed) => allowed.test(target));
  }
  if (from.startsWith("tools/harness/")) {
    // Black-box tests would otherwise reach the program through the harness.
    return /^(tools\/(build|harness)\/|lib\/(verify\/chaos\/(links|small_disk)|terminal\/command)\.ts$)/
      .test(target);
  }
  // Tests check the tools, so no tool imports a test. What both need is in tools/harness.
  if (target.startsWith("tests/")) return from.startsWith("tests/");
  return !target.startsWith("tools/") || /^(tests|tools)\//.test(from);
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
