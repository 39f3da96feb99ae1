/** Which file of the tree imports which, and which may: the layers of the architecture. */

import { dirname, join, normalize } from "@std/path";

export interface SourceFile {
  /** From the root of the repository, with `/` between parts. */
  readonly path: string;
  readonly text: string;
}

/**
 * What each folder of lib may import besides itself: folders, or single files of them. A file
 * belongs to the deepest folder that is named here.
 */
export const LAYERS: Readonly<Record<string, readonly string[]>> = {
  "types": [],
  "base": [],
  "consensus/raft": ["base"],
  // The words of the core, and the stored form of a membership.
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
  "queue/batch": ["base"],
  "queue/protocol": ["base"],
  "queue/access": [
    "base",
    "queue/protocol",
    "consensus/net/credentials.ts",
    "consensus/net/rpc.ts",
  ],
  "queue/partition": ["base", "queue/batch", "consensus/multiraft/state_machine.ts"],
  "queue/metadata": ["base", "queue/protocol", "consensus/multiraft/state_machine.ts"],
  "queue/client": ["base", "queue/batch", "queue/protocol", "consensus/net"],
  "queue/members": [
    "base",
    "queue/protocol",
    "queue/access",
    "queue/metadata",
    "consensus/net/rpc.ts",
  ],
  "queue/groups": [
    "base",
    "queue/batch",
    "queue/partition",
    "queue/protocol",
    "queue/access",
    "queue/metadata",
    "queue/members",
    "consensus/multiraft/state_machine.ts",
    "consensus/net/rpc.ts",
  ],
  "queue/broker": [
    "base",
    "queue/batch",
    "queue/protocol",
    "queue/partition",
    "queue/groups",
    "queue/members",
    "queue/client",
    "queue/access",
    "consensus",
  ],
  "queue/manager": [
    "base",
    "queue/protocol",
    "queue/metadata",
    "queue/members",
    "queue/client",
    "queue/access",
    "consensus",
  ],
  "queue/http": ["base", "queue/protocol", "queue/client", "queue/access", "consensus/net"],
  "queue/kafka": [
    "base",
    "queue/batch",
    "queue/protocol",
    "queue/client",
    "queue/access",
    "queue/broker",
    "consensus/net",
  ],
  "server": ["base", "consensus", "queue", "apps", "tools/cli", "tools/dashboard"],
  "tools/inspect": [
    "base",
    "consensus",
    "queue",
    "apps",
    "server",
    "tools/cli",
    "tools/operations/log_position.ts",
  ],
  "client": ["queue/client"],
  "module": ["consensus/embedded"],
  "apps/replicated_app": [
    "base",
    "queue/batch/crc32c.ts",
    "consensus",
    "tools/cli",
    "tools/explain",
  ],
  "apps/bank": ["base", "consensus", "tools/cli", "apps/replicated_app"],
  "apps/kv": ["base", "consensus", "tools/cli", "apps/replicated_app"],
  "tools/cli": ["base"],
  "tools/credentials": ["base", "consensus/net", "tools/cli"],
  "tools/operations": [
    "base",
    "consensus",
    "queue",
    "tools/cli",
    "tools/credentials",
    "tools/explain",
  ],
  "tools/admin": [
    "base",
    "consensus",
    "queue",
    "server/stored_commands.ts",
    "tools/cli",
    "tools/credentials",
    "tools/explain",
    "tools/inspect",
    "tools/operations",
    "tools/receipts",
  ],
  "tools/messages": ["base", "queue", "tools/cli", "tools/operations", "tools/receipts"],
  "tools/launch": [
    "base",
    "consensus",
    "queue",
    "server",
    "tools/admin/managers.ts",
    "tools/cli",
    "tools/credentials",
    "tools/inspect",
    "tools/operations",
  ],
  "tools/applications": [
    "base",
    "consensus",
    "queue",
    "apps",
    "server",
    "tools/check",
    "tools/cli",
    "tools/credentials",
    "tools/dashboard",
    "tools/launch",
  ],
  "tools/bench": [
    "base",
    "consensus",
    "queue",
    "apps",
    "tools/applications",
    "tools/cli",
    "tools/credentials",
    "tools/launch",
    "tools/operations",
  ],
  "tools/chaos": [
    "base",
    "consensus",
    "queue",
    "apps",
    "tools/check",
    "tools/cli",
    "tools/credentials",
    "tools/explain",
    "tools/failure",
    "tools/inspect",
    "tools/web",
  ],
  "tools/check": ["base", "tools/cli", "tools/failure", "tools/web"],
  "tools/explain": ["base", "queue/protocol", "queue/metadata/survivors.ts", "tools/cli"],
  "tools/receipts": [
    "base",
    "queue/batch",
    "queue/client",
    "queue/protocol",
    "tools/cli",
    "tools/operations",
  ],
  "tools/why": [
    "base",
    "queue/batch",
    "queue/client",
    "queue/protocol",
    "tools/cli",
    "tools/operations",
  ],
  "tools/web": [],
  "tools/dashboard": ["base", "consensus/node", "queue", "tools/explain", "tools/web"],
  "tools/sim": [
    "base",
    "consensus",
    "queue",
    "apps",
    "server",
    "tools/check/log_audit.ts",
    "tools/explain/stuck.ts",
  ],
  "tools/failure": ["base"],
  "tools/lab": [
    "base",
    "consensus",
    "queue",
    "apps",
    "tools/cli",
    "tools/failure",
    "tools/sim",
    "tools/web",
  ],
  "tools/grade": ["base", "tools/cli", "tools/failure", "tools/lab", "tools/web"],
};

const COMMENT_OR_STRING = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\/\/[^\n]*|\/\*[\s\S]*?\*\//g;

/** The code without its comments; strings stay, for they may be module names. */
function withoutComments(text: string): string {
  return text.replace(COMMENT_OR_STRING, (part) => part.startsWith("/") ? " " : part);
}

/** The code without comments and without what plain strings say. */
export function withoutProse(text: string): string {
  return text.replace(
    COMMENT_OR_STRING,
    (part) => part.startsWith("/") ? " " : part.includes("node:") ? part : '""',
  );
}

/** Our own files that a file imports, from the root; packages are left out. */
export function importsOf(file: SourceFile): string[] {
  const statement = /(?:\bfrom\s*|\bimport\s*\(?\s*)["'](\.{1,2}\/[^"']+)["']/g;
  return [...withoutComments(file.text).matchAll(statement)]
    .map(([, target]) => normalize(join(dirname(file.path), target)));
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
  if (from.startsWith("lib/")) {
    const folder = libFolder(from);
    const allowed = LAYERS[folder] ?? [];
    return [folder, ...allowed].some((place) =>
      target === `lib/${place}` || target.startsWith(`lib/${place}/`)
    );
  }
  if (/^tests\/(e2e|chaos)\//.test(from)) {
    // A network that can be cut and a disk that can be filled know nothing of the program.
    return /^(tests\/(e2e\/|chaos\/|programs\.ts)|lib\/tools\/chaos\/(links|small_disk)\.ts$)/.test(
      target,
    );
  }
  if (from.startsWith("tests/")) return true;
  return !target.startsWith("tests/");
}

/** Files that import each other, directly or through others, cannot be read one after the other. */
export function importCircles(files: readonly SourceFile[]): string[] {
  const imports = new Map(files.filter(isCode).map((file) => [file.path, importsOf(file)]));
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
    .map((folder) => `lib/${folder} has no place in the layers`);
}

/** The folders of lib that hold files, each as the layers name it. */
export function libFolders(files: readonly SourceFile[]): string[] {
  const inFolders = files.filter(({ path }) => /^lib\/[^/]+\/.+\.ts$/.test(path));
  return [...new Set(inFolders.map(({ path }) => libFolder(path)))];
}

/** `lib/tools/check/models/kv.ts` belongs to `tools/check`: the deepest folder of the layers. */
export function libFolder(path: string): string {
  const folders = path.split("/").slice(1, -1);
  for (let depth = folders.length; depth > 0; depth -= 1) {
    const folder = folders.slice(0, depth).join("/");
    if (Object.hasOwn(LAYERS, folder)) return folder;
  }
  return folders.join("/");
}
