/**
 * Makes the npm package (`deno task package`): the folder `dist/package` and, of the same files,
 * `dist/trilog-VERSION.tgz`. The client library is one module without dependencies, and the types of
 * what it exports; the command `trilog` is a script with the program's modules. npm runs this, too,
 * where it installs the repository itself (`package.json`).
 */

import { existsSync } from "node:fs";

const ROOT = import.meta.dirname!;
const DIST = `${ROOT}/dist`;
const ENTRY = "lib/queue/client/mod.ts";
/** Packages that the program's pages for browsers contain, which are bundles of their own. */
const IN_PAGES = /^(preact|htm)@/;

interface Configuration {
  readonly version: string;
  readonly license: string;
  readonly imports: Readonly<Record<string, string>>;
  readonly compilerOptions: Readonly<Record<string, unknown>>;
}

/** Runs a program in a folder; gives its output, or ends with what it said. */
async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  const env = { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" };
  const options = { args, cwd, env, stdin: "null", stdout: "piped", stderr: "piped" } as const;
  const { code, stdout, stderr } = await new Deno.Command(command, options).output();
  if (code === 0) return new TextDecoder().decode(stdout);
  console.error(new TextDecoder().decode(stderr));
  throw new Error(`Cannot make package: ${command} ${args.join(" ")} ended with ${code}`);
}

/** Paths of the files that the entry imports, itself included. */
async function sources(): Promise<string[]> {
  const output = await run(ROOT, Deno.execPath(), "info", "--json", ENTRY);
  const { modules } = JSON.parse(output) as { modules: readonly { specifier: string }[] };
  const prefix = new URL(`file://${ROOT}/`).href;
  return modules.map(({ specifier }) => specifier)
    .filter((specifier) => specifier.startsWith(prefix))
    .map((specifier) => specifier.slice(prefix.length));
}

/** Declarations of everything that programs can name, in a folder of their own. */
async function makeTypes(work: string, configuration: Configuration): Promise<string> {
  const source = `${work}/source`;
  for (const path of await sources()) {
    Deno.mkdirSync(`${source}/${path.slice(0, path.lastIndexOf("/"))}`, { recursive: true });
    Deno.copyFileSync(`${ROOT}/${path}`, `${source}/${path}`);
  }
  const { version, license, imports, compilerOptions } = configuration;
  writeJson(`${source}/deno.json`, {
    // Only a scoped name will do; it goes no further than these declarations.
    name: "@trilog/client",
    version,
    license,
    exports: `./${ENTRY}`,
    imports,
    compilerOptions: { ...compilerOptions, types: [] },
  });
  const archive = `${work}/types.tgz`;
  const flags = ["--quiet", "--allow-dirty", "--no-source-maps", "--output", archive];
  await run(source, Deno.execPath(), "pack", ...flags);
  await run(work, "tar", "-xzf", archive);
  Deno.renameSync(`${work}/package`, `${work}/types`);
  if (!existsSync(`${work}/types/${ENTRY.replace(/ts$/, "d.ts")}`)) {
    const state = `what ${ENTRY} exports needs types that are written out`;
    throw new Error(`Cannot make package: ${state}; deno pack without --quiet names them`);
  }
  return `${work}/types`;
}

/** A statement that takes names from another file of the library. */
const FROM = /\b(import|export)\s+(?:type\s+)?(\{[^}]*\}|\*)\s+from\s+"(\.[^"]+)";/g;
/** What declares a name, at the beginning of a line or behind its comment. */
const DECLARED =
  /(?:^|\*\/ )(?:export )?(?:declare )?(?:class|interface|type|const|function) (\w+)/gm;

/**
 * All declarations as one file, of which only what the entry exports is exported. Deno and
 * TypeScript do not agree on how declarations in several files name each other.
 */
function joinDeclarations(folder: string): string {
  const entry = `${folder}/${ENTRY.replace(/ts$/, "d.ts")}`;
  const texts = new Map<string, string>();
  const visit = (path: string) => {
    if (texts.has(path)) return;
    const text = Deno.readTextFileSync(path);
    texts.set(path, "");
    for (const [, , names, file] of text.matchAll(FROM)) {
      if (names.includes(" as ")) throw new Error(`Cannot make package: ${path} renames ${names}`);
      visit(new URL(file.replace(/js$/, "d.ts"), `file://${path}`).pathname);
    }
    texts.delete(path);
    texts.set(path, text.replaceAll(FROM, ""));
  };
  visit(entry);
  const joined = [...texts.values()].join("\n");
  const names = [...joined.matchAll(DECLARED)].map(([, name]) => name).sort();
  const twice = names.filter((name, at) => name === names[at - 1]);
  if (twice.length > 0) throw new Error(`Cannot make package: declared twice: ${twice.join(" ")}`);
  const exported = [...Deno.readTextFileSync(entry).matchAll(FROM)].map(([whole, , list]) =>
    /^export\s+type/.test(whole) ? list.replaceAll(/\w+/g, "type $&") : list
  );
  const lists = exported.map((list) => list.replaceAll(/[{}]/g, "").trim().replace(/,$/, ""));
  const own = joined.replaceAll(/\bexport (?=(?:declare|interface|type|abstract)\b)/g, "");
  return `${own}\nexport { ${lists.join(", ")} };\n`;
}

/** The module itself, with everything that it imports. */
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

/** Texts of the licences of every package that the program contains. */
async function licences(): Promise<string> {
  const output = await run(ROOT, Deno.execPath(), "info", "--json", "main.ts");
  const { modules, npmPackages } = JSON.parse(output) as Graph;
  const names = new Set(modules.flatMap(({ npmPackage }) => npmPackage ?? []));
  for (const name of Object.keys(npmPackages)) if (IN_PAGES.test(name)) names.add(name);
  // A set gives what is added to it meanwhile, too.
  for (const name of names) npmPackages[name].dependencies.forEach((other) => names.add(other));
  // Only its types are in the graph.
  names.delete([...names].find((name) => name.startsWith("deno-std@")) ?? "");
  return [...names].sort().map((name) => {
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

/** The command, which runs the program's modules with the runtime of npm's package `deno`. */
async function makeCommand(built: string): Promise<void> {
  await run(ROOT, "sh", "compile.sh", "--modules", `${built}/program`);
  const scripts = `${ROOT}/lib/tools/cli`;
  const options = Deno.readTextFileSync(`${scripts}/deno_options.txt`).trim().split("\n");
  const text = ["npm_command.sh", "start_deno.sh"]
    .map((name) => Deno.readTextFileSync(`${scripts}/${name}`)).join("")
    .replace("@OPTIONS@", options.map((option) => `'${option}'`).join(" "));
  Deno.writeTextFileSync(`${built}/trilog`, text, { mode: 0o755 });
}

/** What the repository's own package.json says, for files that lie beside it. */
function manifest(version: string): Record<string, unknown> {
  const text = Deno.readTextFileSync(`${ROOT}/package.json`).replaceAll("./dist/package/", "./");
  const { scripts: _scripts, files: _files, ...rest } = JSON.parse(text);
  return { ...rest, version };
}

function readme(version: string): string {
  return `# trilog ${version}

Producers and consumers of trilog's message queue, for Deno and for Node.js from 20 on, and the
command \`trilog\`: \`npx trilog up\` runs a cluster.

    import { Client } from "trilog";

    const client = await Client.connect({ bootstrap: ["127.0.0.1:9001"] });
    const producer = client.producer();
    await producer.send("orders", { key: "alice", value: "one apple" });
    await producer.stop();
    client.close();

The documentation is in \`client.d.ts\`.
`;
}

async function main(): Promise<void> {
  const configuration: Configuration = JSON.parse(Deno.readTextFileSync(`${ROOT}/deno.json`));
  const { version } = configuration;
  Deno.mkdirSync(DIST, { recursive: true });
  const work = Deno.makeTempDirSync({ dir: DIST, prefix: "package." });
  try {
    const built = `${work}/built`;
    Deno.mkdirSync(built);
    const [types] = await Promise.all([
      makeTypes(work, configuration),
      makeModule(`${built}/client.js`),
      makeCommand(built),
    ]);
    Deno.writeTextFileSync(`${built}/client.d.ts`, joinDeclarations(types));
    Deno.copyFileSync(`${ROOT}/LICENSE`, `${built}/LICENSE`);
    Deno.writeTextFileSync(`${built}/LICENSES-OF-CONTAINED.txt`, await licences());
    Deno.writeTextFileSync(`${built}/README.md`, readme(version));
    writeJson(`${built}/package.json`, manifest(version));
    Deno.renameSync(built, `${work}/package`);
    await run(work, "tar", "-czf", `${work}/archive.tgz`, "package");
    const archive = `${DIST}/trilog-${version}.tgz`;
    Deno.renameSync(`${work}/archive.tgz`, archive);
    if (existsSync(`${DIST}/package`)) Deno.removeSync(`${DIST}/package`, { recursive: true });
    Deno.renameSync(`${work}/package`, `${DIST}/package`);
    console.log(`${archive}\n${DIST}/package`);
  } finally {
    Deno.removeSync(work, { recursive: true });
  }
}

if (import.meta.main) await main();
