/**
 * This module installs Wine and the Windows programs in the user's cache directory. Debian 12's own
 * Wine 8 cannot start V8, so Wine 10 is unpacked from Debian 13 together with its C library. Nothing
 * is installed on the system, and root is not needed.
 */

import { existsSync } from "@std/fs";
import { dirname, join } from "@std/path";
import { downloadDeno, npmPackage } from "../../../tools/build/runtime.ts";
import { CACHE, installOnce } from "../../../tools/harness/installation.ts";
import { ROOT } from "../../../tools/harness/repository.ts";
import { requirePackage } from "../../support/packages.ts";
import { findProgram, outputOf } from "../../../tools/harness/programs.ts";
import { ISOLATED } from "./namespaces.ts";

const FOLDER = join(CACHE, "trilog-wine");
const UNPACKED = join(FOLDER, "wine");
const LIBRARIES = join(UNPACKED, "usr/lib/x86_64-linux-gnu");
export const WINE = join(UNPACKED, "usr/lib/wine/wine64");
export const WINE_SERVER = join(UNPACKED, "usr/lib/wine/wineserver");
/** The Windows installation from which each run makes its own. Wine calls it a prefix. */
export const TEMPLATE = join(FOLDER, "prefix");
export const DENO_FOLDER = join(FOLDER, `deno-${Deno.version.deno}`);
/** The build of idle_sockets.c, which is missing on a machine without a C compiler. */
export const SERVER_LIBRARY = join(FOLDER, "library", "idle_sockets.so");
export const PYTHON_FOLDER = join(FOLDER, "python");
export const PYTHON_PROGRAMS = join(PYTHON_FOLDER, "Library", "bin");

/** Wine stays quiet, and does not offer to download .NET and a browser engine. */
export const WINE_VARIABLES = { WINEDEBUG: "-all", WINEDLLOVERRIDES: "mscoree,mshtml=" };

const RELEASE = "trixie";
const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";
const PACKAGES = "wine64 libwine libc6 libunwind8 liblzma5 libgcc-s1 libz-mingw-w64 patchelf";
/** `deno bundle` downloads this version, and keeps it under this name in Deno's cache. */
const ESBUILD = { version: "0.25.5", path: "dl/esbuild-0.25.5-1/esbuild-win32-x64.exe" };
const PYTHON_VERSION = "3.12";
const CONDA_PACKAGES = [`python=${PYTHON_VERSION}`, "libarchive"];

/** Returns the address of the Debian mirror that this machine uses. */
function debianMirror(): string {
  const text = ["/etc/apt/sources.list.d/debian.sources", "/etc/apt/sources.list"]
    .filter((path) => existsSync(path)).map((path) => Deno.readTextFileSync(path)).join("\n");
  const mirror = /^(?:URIs:|deb(?: +\[.*\])?) +(\S+)/m.exec(text)?.[1];
  if (mirror !== undefined && existsSync(KEYRING)) return mirror;
  throw new Error("Wine is taken from Debian, and this machine has no source of Debian's packages");
}

/** Downloads the packages with a configuration of apt that leaves the system's own alone. */
async function downloadPackages(folder: string): Promise<void> {
  const path = (name: string) => join(folder, name);
  for (const name of ["lists/partial", "none", "cache"]) {
    Deno.mkdirSync(path(name), { recursive: true });
  }
  Deno.writeTextFileSync(path("status"), "");
  const source = `deb [signed-by=${KEYRING}] ${debianMirror()} ${RELEASE} main\n`;
  Deno.writeTextFileSync(path("sources"), source);
  const options = Object.entries({
    "Dir::Etc::SourceList": path("sources"),
    "Dir::Etc::SourceParts": path("none"),
    "Dir::State::Lists": path("lists"),
    "Dir::State::status": path("status"),
    "Dir::Cache": path("cache"),
    "Acquire::Languages": "none",
  }).flatMap(([name, value]) => ["-o", `${name}=${value}`]);
  await outputOf(["apt-get", "-qq", ...options, "update"]);
  await outputOf(["apt-get", "-qq", ...options, "download", ...PACKAGES.split(" ")], {
    cwd: folder,
  });
}

async function unpackWine(): Promise<void> {
  const downloads = join(UNPACKED, "downloads");
  await downloadPackages(downloads);
  for (const { name } of Deno.readDirSync(downloads)) {
    if (name.endsWith(".deb")) await outputOf(["dpkg-deb", "-x", join(downloads, name), UNPACKED]);
  }
  Deno.removeSync(downloads, { recursive: true });
  Deno.copyFileSync(`${WINE_SERVER}64`, WINE_SERVER);
  const loader = join(LIBRARIES, "ld-linux-x86-64.so.2");
  for (const program of [WINE, WINE_SERVER]) {
    await outputOf([
      ...[loader, "--library-path", LIBRARIES, join(UNPACKED, "usr/bin/patchelf"), "--force-rpath"],
      ...["--set-interpreter", loader, "--set-rpath", LIBRARIES, program],
    ]);
  }
  // The server looks for its code pages one level too deep.
  Deno.symlinkSync(".", join(UNPACKED, "usr/share/wine/wine"));
  copyZlibTo(join(LIBRARIES, "wine/x86_64-windows"));
}

function copyZlibTo(folder: string): void {
  const zlib = join(UNPACKED, "usr/x86_64-w64-mingw32/lib/zlib1.dll");
  Deno.copyFileSync(zlib, join(folder, "zlib1.dll"));
}

async function createTemplate(): Promise<void> {
  // wineboot fills the prefix and then fails, because zlib1.dll is not there yet.
  // Debian's Wine crashes if TMPDIR is set.
  const script = 'unset TMPDIR; "$0" wineboot -i >/dev/null 2>&1; "$1" -k; "$1" -w';
  await outputOf(["unshare", ...ISOLATED, "sh", "-c", script, WINE, WINE_SERVER], {
    env: { ...WINE_VARIABLES, WINEPREFIX: TEMPLATE },
  });
  copyZlibTo(join(TEMPLATE, "drive_c/windows/system32"));
}

async function buildServerLibrary(): Promise<void> {
  const compiler = findProgram("cc");
  if (compiler === null) return;
  const source = join(import.meta.dirname!, "idle_sockets.c");
  const build = () => outputOf([compiler, "-O2", "-shared", "-fPIC", "-o", SERVER_LIBRARY, source]);
  await installOnce(dirname(SERVER_LIBRARY), [Deno.readTextFileSync(source)], build);
}

async function installDeno(): Promise<void> {
  Deno.copyFileSync(await downloadDeno("x86_64-pc-windows-msvc"), join(DENO_FOLDER, "deno.exe"));
  const { localPath, registryUrl } = await npmPackage(`@esbuild/win32-x64@${ESBUILD.version}`);
  const bundler = join(DENO_FOLDER, ESBUILD.path);
  Deno.mkdirSync(dirname(bundler), { recursive: true });
  Deno.copyFileSync(join(localPath, "esbuild.exe"), bundler);
  Deno.writeTextFileSync(join(DENO_FOLDER, "registry"), registryUrl);
}

function pythonDependencies(): string[] {
  const manifest = Deno.readTextFileSync(join(ROOT, "python", "pyproject.toml"));
  return JSON.parse(/^dependencies = (\[.*\])$/m.exec(manifest)![1]);
}

async function installPython(): Promise<void> {
  const [micromamba, python] = ["micromamba", "python3"].map((name) => findProgram(name));
  if (micromamba === null || python === null) {
    throw new Error("Python for Windows is installed with micromamba and pip");
  }
  // micromamba refuses a folder that it has not created.
  Deno.removeSync(PYTHON_FOLDER);
  await outputOf([
    ...[micromamba, "create", "-q", "-y", "-p", PYTHON_FOLDER, "--platform", "win-64"],
    ...["-c", "conda-forge", ...CONDA_PACKAGES],
  ]);
  const packages = join(PYTHON_FOLDER, "Lib", "site-packages");
  await outputOf([
    ...[python, "-m", "pip", "install", "-q", "--no-compile", "--target", packages],
    ...["--platform", "win_amd64", "--python-version", PYTHON_VERSION, "--only-binary", ":all:"],
    ...pythonDependencies(),
  ]);
  // Windows has this program as tar.exe, and Wine lacks it.
  Deno.copyFileSync(join(PYTHON_PROGRAMS, "bsdtar.exe"), join(PYTHON_PROGRAMS, "tar.exe"));
}

/** Installs what is missing, or throws the reason why this machine cannot run Wine. */
export async function setUp({ withPython }: { withPython: boolean }): Promise<void> {
  if (Deno.build.target !== "x86_64-unknown-linux-gnu") {
    throw new Error("Wine is set up only for Linux on x86-64");
  }
  if (findProgram("unshare -rn, with ip", ["unshare"], [...ISOLATED, "true"]) === null) {
    throw new Error("the checks run in namespaces, which this user cannot create");
  }
  Deno.mkdirSync(FOLDER, { recursive: true });
  using lock = Deno.openSync(join(FOLDER, "lock"), { create: true, write: true });
  await lock.lock(true);
  await installOnce(UNPACKED, [RELEASE, PACKAGES], unpackWine);
  await installOnce(TEMPLATE, [RELEASE, PACKAGES], createTemplate);
  await buildServerLibrary();
  await installOnce(DENO_FOLDER, [ESBUILD.path], installDeno);
  if (withPython) {
    await installOnce(PYTHON_FOLDER, [...CONDA_PACKAGES, ...pythonDependencies()], installPython);
  }
  // The checks have no network, and deno.exe reads npm's packages from this machine's cache.
  await outputOf([Deno.execPath(), "cache", "--quiet", "main.ts"], { cwd: ROOT });
  requirePackage("kafkajs");
}
