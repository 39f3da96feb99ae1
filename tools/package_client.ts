/**
 * This script builds the npm package (`deno task package`), both as the folder `dist/package` and
 * as the archive `dist/trilog-VERSION.tgz`. The package contains the client library, as one module
 * without dependencies, and its type declarations. It also contains the `trilog` command, which is
 * a script that runs the program's modules. npm runs this script too when it installs from the
 * repository (see `package.json`).
 */

import { existsSync } from "@std/fs";
import { dirname, join } from "@std/path";

const ROOT = dirname(import.meta.dirname!);
const DIST = `${ROOT}/dist`;
const ENTRY = "lib/queue/client/mod.ts";
/** The packages that are used only by the browser pages, which are bundled separately. */
const BROWSER_PACKAGES = /^(preact|htm)@/;

interface Configuration {
  readonly version: string;
  readonly license: string;
  readonly imports: Readonly<Record<string, string>>;
  readonly compilerOptions: Readonly<Record<string, unknown>>;
}

/** Runs a program in a folder and returns its output. If it fails, prints its errors and throws. */
async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  const env = { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" };
  const options = { args, cwd, env, stdin: "null", stdout: "piped", stderr: "piped" } as const;
  const { code, stdout, stderr } = await new Deno.Command(command, options).output();
  if (code === 0) return new TextDecoder().decode(stdout);
  console.error(new TextDecoder().decode(stderr));
  throw new Error(`Cannot make package: ${command} ${args.join(" ")} exited with status ${code}`);
}

/** Returns the paths of the entry module and of all files that it imports. */
async function sources(): Promise<string[]> {
  const output = await run(ROOT, Deno.execPath(), "info", "--json", ENTRY);
  const { modules } = JSON.parse(output) as { modules: readonly { specifier: string }[] };
  const prefix = new URL(`file://${ROOT}/`).href;
  return modules.map(({ specifier }) => specifier)
    .filter((specifier) => specifier.startsWith(prefix))
    .map((specifier) => specifier.slice(prefix.length));
}

/** Generates the type declarations of the library in a new folder, and returns that folder. */
async function makeTypes(workDirectory: string, configuration: Configuration): Promise<string> {
  const source = `${workDirectory}/source`;
  for (const path of await sources()) {
    Deno.mkdirSync(`${source}/${path.slice(0, path.lastIndexOf("/"))}`, { recursive: true });
    Deno.copyFileSync(`${ROOT}/${path}`, `${source}/${path}`);
  }
  const { version, license, imports, compilerOptions } = configuration;
  writeJson(`${source}/deno.json`, {
    // `deno pack` requires a scoped name. The name is not used in the finished package.
    name: "@trilog/client",
    version,
    license,
    exports: `./${ENTRY}`,
    imports,
    compilerOptions: { ...compilerOptions, types: [] },
  });
  const archive = `${workDirectory}/types.tgz`;
  const flags = ["--quiet", "--allow-dirty", "--no-source-maps", "--output", archive];
  await run(source, Deno.execPath(), "pack", ...flags);
  await run(workDirectory, "tar", "-xzf", archive);
  Deno.renameSync(`${workDirectory}/package`, `${workDirectory}/types`);
  if (!existsSync(`${workDirectory}/types/${ENTRY.replace(/ts$/, "d.ts")}`)) {
    const state = `the exports of ${ENTRY} need explicit type annotations`;
    throw new Error(`Cannot make package: ${state}. Run deno pack without --quiet to list them`);
  }
  return `${workDirectory}/types`;
}

/** Matches a statement that imports or re-exports names from another file of the library. */
const IMPORT_PATTERN = /\b(import|export)\s+(?:type\s+)?(\{[^}]*\}|\*)\s+from\s+"(\.[^"]+)";/g;
/** Matches a declaration at the beginning of a line or directly after its comment. */
const DECLARATION_PATTERN =
  /(?:^|\*\/ )(?:export )?(?:declare )?(?:class|interface|type|const|function) (\w+)/gm;

/**
 * Matches a comment that `deno pack` puts between `readonly` and the name of a property. If it spans
 * lines, TypeScript takes `readonly` for a property of its own.
 */
const MISPLACED_COMMENT_PATTERN = /\breadonly (\/\*\*[^]*?\*\/)/g;

/**
 * Joins all declarations into one file, which exports only the names that the entry module exports.
 * One file is needed because Deno and TypeScript resolve imports between declaration files
 * differently.
 */
function joinDeclarations(folder: string): string {
  const entry = `${folder}/${ENTRY.replace(/ts$/, "d.ts")}`;
  const texts = new Map<string, string>();
  const visit = (path: string) => {
    if (texts.has(path)) return;
    const text = Deno.readTextFileSync(path);
    texts.set(path, "");
    for (const [, , names, file] of text.matchAll(IMPORT_PATTERN)) {
      if (names.includes(" as ")) throw new Error(`Cannot make package: ${path} renames ${names}`);
      visit(join(dirname(path), file.replace(/js$/, "d.ts")));
    }
    texts.delete(path);
    texts.set(path, text.replaceAll(IMPORT_PATTERN, ""));
  };
  visit(entry);
  const joined = [...texts.values()].join("\n").replaceAll(
    MISPLACED_COMMENT_PATTERN,
    "$1 readonly",
  );
  const names = [...joined.matchAll(DECLARATION_PATTERN)].map(([, name]) => name).sort();
  const duplicates = names.filter((name, at) => name === names[at - 1]);
  if (duplicates.length > 0) {
    throw new Error(`Cannot make package: these names are declared twice: ${duplicates.join(" ")}`);
  }
  const exported = [...Deno.readTextFileSync(entry).matchAll(IMPORT_PATTERN)].map((
    [whole, , list],
  ) => /^export\s+type/.test(whole) ? list.replaceAll(/\w+/g, "type $&") : list);
  const lists = exported.map((list) => list.replaceAll(/[{}]/g, "").trim().replace(/,$/, ""));
  const withoutExports = joined.replaceAll(
    /\bexport (?=(?:declare|interface|type|abstract)\b)/g,
    "",
  );
  return `${withoutExports}\nexport { ${lists.join(", ")} };\n`;
}

/** Bundles the client library, with everything that it imports, into one module. */
async function makeModule(target: string): Promise<void> {
  const flags = ["--quiet", "--platform", "deno", "--output", target];
  await run(ROOT, Deno.execPath(), "bundle", ...flags, ENTRY);
  const types = '// @ts-self-types="./client.d.ts"\n';
  Deno.writeTextFileSync(target, types + Deno.readTextFileSync(target));
}

interface Graph {
  readonly modules: readonly { readonly npmPackage?: string }[];
  readonly npmPackages: Readonly<Record<string, InstalledPackage>>;
}

interface InstalledPackage {
  readonly localPath: string;
  readonly dependencies: readonly string[];
}

/**
 * Returns the licence notice of Deno's standard library. Its npm build has no licence file, so the
 * text is taken from the notices of the binary.
 */
function standardLibraryNotice(): string {
  const notices = Deno.readTextFileSync(`${ROOT}/lib/terminal/licences.txt`);
  const notice = /^deno-std .*\n=+\n([^]*?SOFTWARE\.\n)/m.exec(notices)?.[1];
  if (notice === undefined) throw new Error("Cannot make package: deno-std has no licence notice");
  return notice;
}

/** Returns the licence texts of all packages that the program contains. */
async function licences(): Promise<string> {
  const output = await run(ROOT, Deno.execPath(), "info", "--json", "main.ts");
  const { modules, npmPackages } = JSON.parse(output) as Graph;
  const names = new Set(modules.flatMap(({ npmPackage }) => npmPackage ?? []));
  for (const name of Object.keys(npmPackages)) if (BROWSER_PACKAGES.test(name)) names.add(name);
  // The loop also visits names that are added during the iteration, so it finds indirect
  // dependencies.
  for (const name of names) npmPackages[name].dependencies.forEach((other) => names.add(other));
  return [...names].sort().map((name) => {
    if (name.startsWith("deno-std@")) return `${name}\n\n${standardLibraryNotice()}`;
    const { localPath } = npmPackages[name];
    const files = [...Deno.readDirSync(localPath)].map((entry) => entry.name);
    const file = files.find((file) => /^licen[cs]e/i.test(file));
    if (file === undefined) throw new Error(`Cannot make package: ${name} has no licence`);
    return `${name}\n\n${Deno.readTextFileSync(`${localPath}/${file}`)}`;
  }).join("\n");
}

function writeJson(path: string, value: unknown): void {
  Deno.writeTextFileSync(path, `${JSON.stringify(value, null, 2)}\n`);
}

/** Builds the `trilog` command, which runs the program's modules with the npm package `deno`. */
async function makeCommand(built: string): Promise<void> {
  await run(ROOT, "sh", "compile.sh", "--modules", `${built}/program`);
  const scripts = `${ROOT}/lib/terminal`;
  const options = Deno.readTextFileSync(`${scripts}/deno_options.txt`).trim().split("\n");
  const text = ["save_environment.sh", "npm_command.sh", "start_deno.sh"]
    .map((name) => Deno.readTextFileSync(`${scripts}/${name}`)).join("")
    .replace("@OPTIONS@", options.map((option) => `'${option}'`).join(" "));
  Deno.writeTextFileSync(`${built}/trilog`, text, { mode: 0o755 });
}

/** Returns the repository's package.json, with paths made relative to the package folder. */
function manifest(version: string): Record<string, unknown> {
  const text = Deno.readTextFileSync(`${ROOT}/package.json`).replaceAll("./dist/package/", "./");
  const { scripts: _scripts, files: _files, ...rest } = JSON.parse(text);
  return { ...rest, version };
}

function readme(version: string): string {
  return `# trilog ${version}

Background jobs, producers and consumers of trilog's queue, for Deno and for Node.js from 20 on, and the
command \`trilog\`: \`npx trilog up\` runs a cluster.

    import { Client } from "trilog";

    const client = await Client.connect({ bootstrap: ["127.0.0.1:9001"] });
    const producer = client.producer();
    await producer.send("orders", { key: "alice", value: "one apple" });
    await producer.stop();
    client.close();

Background jobs are enqueued with \`client.enqueue\` and run by a handler:

    await client.createTopic("mail", { untilDone: true, ifNotExists: true });
    await client.enqueue("mail", { to: "ann" });
    const worker = client.process("mail", { group: "senders" }, (job) => send(job.json()));

The documentation is in \`client.d.ts\`.
`;
}

/** Removes the archives of other versions, so that `dist/trilog-*.tgz` names one file. */
function removeOtherArchives(archive: string): void {
  for (const { name } of Deno.readDirSync(DIST)) {
    const path = `${DIST}/${name}`;
    if (/^trilog-.*\.tgz$/.test(name) && path !== archive) Deno.removeSync(path);
  }
}

async function main(): Promise<void> {
  const configuration: Configuration = JSON.parse(Deno.readTextFileSync(`${ROOT}/deno.json`));
  const { version } = configuration;
  Deno.mkdirSync(DIST, { recursive: true });
  const workDirectory = Deno.makeTempDirSync({ dir: DIST, prefix: "package." });
  try {
    const built = `${workDirectory}/built`;
    Deno.mkdirSync(built);
    const [types] = await Promise.all([
      makeTypes(workDirectory, configuration),
      makeModule(`${built}/client.js`),
      makeCommand(built),
    ]);
    Deno.writeTextFileSync(`${built}/client.d.ts`, joinDeclarations(types));
    Deno.copyFileSync(`${ROOT}/LICENSE`, `${built}/LICENSE`);
    Deno.writeTextFileSync(`${built}/LICENSES-OF-CONTAINED.txt`, await licences());
    Deno.writeTextFileSync(`${built}/README.md`, readme(version));
    writeJson(`${built}/package.json`, manifest(version));
    Deno.renameSync(built, `${workDirectory}/package`);
    await run(workDirectory, "tar", "-czf", `${workDirectory}/archive.tgz`, "package");
    const archive = `${DIST}/trilog-${version}.tgz`;
    Deno.renameSync(`${workDirectory}/archive.tgz`, archive);
    removeOtherArchives(archive);
    if (existsSync(`${DIST}/package`)) Deno.removeSync(`${DIST}/package`, { recursive: true });
    Deno.renameSync(`${workDirectory}/package`, `${DIST}/package`);
    console.log(`${archive}\n${DIST}/package`);
  } finally {
    Deno.removeSync(workDirectory, { recursive: true });
  }
}

if (import.meta.main) await main();
