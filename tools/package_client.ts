/**
 * This script builds the two npm packages (`deno task package`), each as a folder and as an archive:
 *
 *     trilog         dist/package, dist/trilog-VERSION.tgz
 *     trilog-client  dist/client/package, dist/client/trilog-client-VERSION.tgz
 *
 * Both contain the client library without dependencies, as an ES module and as a CommonJS module. The
 * first also contains the `trilog` command, which is a script that runs the program's modules. The
 * second has its own folder, so that `dist/trilog-*.tgz` names one file. npm runs this script too
 * when it installs from the repository (see `package.json`).
 */

import { gzipSync } from "node:zlib";
import { copySync, existsSync, walkSync } from "@std/fs";
import { relative } from "@std/path";
import { OS } from "../lib/base/platform/deno_os.ts";
import { makeCommand } from "./package/command.ts";
import { type Configuration, joinDeclarations, makeTypes } from "./package/declarations.ts";
import {
  ENTRY_POINTS,
  type EntryPoint,
  exportsOf,
  type Format,
  FORMATS,
  LIBRARY,
} from "./package/entry_points.ts";
import { ROOT, run, writeJson } from "./package/files.ts";
import { licences, standardLibraryNotice } from "./package/licences.ts";
import { makeNpmWindowsCommand } from "./package/windows_commands.ts";

const DIST = `${ROOT}/dist`;

type Manifest = Record<string, unknown> & { readonly name: string; readonly version: string };

/** Bundles an entry point, with everything that it imports except the library, into one module. */
export async function makeModule(
  folder: string,
  entryPoint: EntryPoint,
  format: Format,
): Promise<void> {
  const { name, source, bundled = source } = entryPoint;
  // The pattern is matched against an import as it is written, so that must name the folder.
  const external = entryPoint === LIBRARY ? [] : ["--external=*/client/mod.ts"];
  const flags = ["--quiet", "--platform", "deno", "--format", format.name, ...external];
  const code = (await run(ROOT, Deno.execPath(), "bundle", ...flags, bundled))
    .replaceAll(/"\.[\w./]*\/client\/mod\.ts"/g, `"./${LIBRARY.name}.${format.code}"`);
  const header = format.name === "esm" ? `// @ts-self-types="./${name}.d.ts"` : '"use strict";';
  Deno.writeTextFileSync(`${folder}/${name}.${format.code}`, `${header}\n${code}`);
}

/** Builds the files that both packages have. */
async function makeLibrary(
  workDirectory: string,
  folder: string,
  configuration: Configuration,
): Promise<void> {
  const builds = ENTRY_POINTS.flatMap((entryPoint) =>
    FORMATS.map((format) => ({ entryPoint, format }))
  );
  const [types] = await Promise.all([
    makeTypes(workDirectory, configuration),
    ...builds.map(({ entryPoint, format }) => makeModule(folder, entryPoint, format)),
  ]);
  for (const { entryPoint, format } of builds) {
    const { name } = entryPoint.typesFrom ?? LIBRARY;
    const declarations = joinDeclarations(types, entryPoint, `./${name}.${format.code}`);
    Deno.writeTextFileSync(`${folder}/${entryPoint.name}.${format.types}`, declarations);
  }
  Deno.copyFileSync(`${ROOT}/LICENSE`, `${folder}/LICENSE`);
  // The simulator of `trilog/raft/testing` contains parts of the standard library.
  Deno.writeTextFileSync(
    `${folder}/LICENSES-OF-CONTAINED.txt`,
    `deno-std\n\n${standardLibraryNotice()}`,
  );
}

/** Derives both manifests from the repository's package.json, which npm uses for a git URL. */
function manifests(version: string): { full: Manifest; client: Manifest } {
  const text = Deno.readTextFileSync(`${ROOT}/package.json`);
  const exports = exportsOf("./dist/package");
  if (JSON.stringify(JSON.parse(text).exports) !== JSON.stringify(exports)) {
    const reason = `the exports of package.json must be ${JSON.stringify(exports, null, 2)}`;
    throw new Error(`Cannot make package: ${reason}`);
  }
  const { scripts: _scripts, files: _files, ...full } = JSON.parse(
    text.replaceAll("./dist/package/", "./"),
  );
  // Trusted publishing requires that a package names the repository whose workflow uploads it.
  const url = Deno.env.get("PACKAGE_REPOSITORY");
  if (url) full.repository = { type: "git", url: `git+${url}.git` };
  const { bin: _bin, optionalDependencies: _runtime, ...library } = full;
  const description = "The client library of trilog, a replicated, durable message queue";
  return {
    full: { ...full, version },
    client: { ...library, name: "trilog-client", description, version },
  };
}

function readme({ name, version, bin }: Manifest): string {
  const contents = bin === undefined
    ? "The package `trilog` has the same library, and also the server."
    : "It includes the command: `npx trilog server` runs a server. `trilog-client` is the library alone.";
  return `# ${name} ${version}

Background jobs, producers and consumers of trilog's queue, for Deno and for Node.js 26 or later.
${contents}

    import { Client } from "${name}";

    const client = await Client.connect({ bootstrap: ["127.0.0.1:9001"] });
    const mail = client.queue("mail");
    const worker = mail.process((job) => \`sent to \${job.data.to}\`);
    const job = await mail.add({ to: "ann" });
    console.log(await job.result());
    await worker.stop();
    client.close();

CommonJS programs use \`require("${name}")\`. The documentation is in \`client.d.ts\`.

\`${name}/raft\` replicates a state machine of your own. See \`raft.d.ts\`.
`;
}

/** Completes the folder `package` of `source`, and moves it and its archive to `target`. */
async function install(source: string, manifest: Manifest, target: string): Promise<void> {
  Deno.writeTextFileSync(`${source}/package/README.md`, readme(manifest));
  writeJson(`${source}/package/package.json`, manifest);
  // npm's registry refuses an archive that has entries for directories.
  const files = [...walkSync(`${source}/package`, { includeDirs: false })]
    .map(({ path }) => `${relative(source, path).replaceAll("\\", "/")}\n`);
  Deno.writeTextFileSync(`${source}/files.txt`, files.sort().join(""));
  await run(source, "tar", "-cf", "archive.tar", "-T", "files.txt");
  // The level of compression cannot be chosen in the same way in every tar.
  const compressed = gzipSync(Deno.readFileSync(`${source}/archive.tar`), { level: 9 });
  Deno.mkdirSync(target, { recursive: true });
  const archive = `${manifest.name}-${manifest.version}.tgz`;
  Deno.writeFileSync(`${target}/${archive}`, compressed);
  // Without the archives of other versions, a pattern with a star names one file.
  for (const { name } of Deno.readDirSync(target)) {
    if (/^trilog-.*\.tgz$/.test(name) && name !== archive) Deno.removeSync(`${target}/${name}`);
  }
  if (existsSync(`${target}/package`)) Deno.removeSync(`${target}/package`, { recursive: true });
  Deno.renameSync(`${source}/package`, `${target}/package`);
  console.log(`${target}/${archive}\n${target}/package`);
}

async function main(): Promise<void> {
  const configuration: Configuration = JSON.parse(Deno.readTextFileSync(`${ROOT}/deno.json`));
  const { full, client } = manifests(configuration.version);
  Deno.mkdirSync(DIST, { recursive: true });
  const workDirectory = Deno.makeTempDirSync({ dir: DIST, prefix: "package." });
  try {
    const [fullFolder, clientFolder] = ["full", "client"].map((name) =>
      `${workDirectory}/${name}/package`
    );
    for (const folder of [fullFolder, clientFolder]) Deno.mkdirSync(folder, { recursive: true });
    await Promise.all([
      makeLibrary(workDirectory, clientFolder, configuration),
      makeCommand(`${fullFolder}/program`, `${fullFolder}/trilog`, "npm_command.sh"),
      makeNpmWindowsCommand(fullFolder),
    ]);
    if (OS === "windows") Deno.copyFileSync(`${fullFolder}/trilog.js`, `${fullFolder}/trilog`);
    copySync(clientFolder, fullFolder, { overwrite: true });
    Deno.writeTextFileSync(`${fullFolder}/LICENSES-OF-CONTAINED.txt`, await licences());
    await install(`${workDirectory}/full`, full, DIST);
    await install(`${workDirectory}/client`, client, `${DIST}/client`);
  } finally {
    Deno.removeSync(workDirectory, { recursive: true });
  }
}

if (import.meta.main) await main();
