/** This module is a Windows machine under Wine, with Deno and a clean clone of the repository. */

import { assertEquals } from "@std/assert";
import { emptyDirSync, existsSync, walkSync } from "@std/fs";
import { join, relative } from "@std/path";
import { directCommand } from "../../../tools/build/folder.ts";
import type { Harness, RunningProcess } from "../../../tools/harness/harness.ts";
import { copyAsClone } from "../../support/clean_copy.ts";
import { execute, outputOf } from "../../../tools/harness/programs.ts";
import {
  DENO_FOLDER,
  PYTHON_FOLDER,
  PYTHON_PROGRAMS,
  SERVER_LIBRARY,
  TEMPLATE,
  WINE,
  WINE_SERVER,
  WINE_VARIABLES,
} from "./setup.ts";

const DENO = "C:\\deno\\deno.exe";
/** The longest command is `deno task test`, and every system call passes through Wine's server. */
const COMMAND_MS = 30 * 60_000;

export class WineMachine {
  /** The path of the clone on Linux. It contains a space, as the folders of Windows users do. */
  readonly clone: string;
  private readonly drive: string;
  private readonly variables: Record<string, string>;

  private constructor(private readonly prefix: string) {
    this.drive = join(prefix, "drive_c");
    this.clone = join(this.drive, "my projects", "trilog");
    this.variables = {
      ...WINE_VARIABLES,
      // Otherwise every `stat` is a conversation with the process that runs this driver.
      WINEDLLOVERRIDES: `mountmgr.sys,${WINE_VARIABLES.WINEDLLOVERRIDES}`,
      WINEPREFIX: prefix,
      DENO_DIR: "C:\\deno-cache",
      DENO_NO_UPDATE_CHECK: "1",
      NO_COLOR: "1",
      NPM_CONFIG_REGISTRY: Deno.readTextFileSync(join(DENO_FOLDER, "registry")),
      PYTHONDONTWRITEBYTECODE: "1",
    };
  }

  /** Creates the machine in an empty folder. The large files stay where they were installed. */
  static async create(folder: string): Promise<WineMachine> {
    const machine = new WineMachine(folder);
    const { drive } = machine;
    for (const name of ["drive_c/deno-cache", "dosdevices"]) {
      Deno.mkdirSync(join(folder, name), { recursive: true });
    }
    for (const { name, isFile } of Deno.readDirSync(TEMPLATE)) {
      if (isFile) Deno.copyFileSync(join(TEMPLATE, name), join(folder, name));
    }
    for (const { path } of walkSync(join(TEMPLATE, "drive_c/users"), { includeFiles: false })) {
      Deno.mkdirSync(join(folder, relative(TEMPLATE, path)), { recursive: true });
    }
    const { npmCache } = JSON.parse(await outputOf([Deno.execPath(), "info", "--json"]));
    const links = {
      "dosdevices/c:": drive,
      "dosdevices/z:": "/",
      "drive_c/windows": join(TEMPLATE, "drive_c/windows"),
      "drive_c/deno": DENO_FOLDER,
      "drive_c/deno-cache/dl": join(DENO_FOLDER, "dl"),
      "drive_c/deno-cache/npm": npmCache,
    };
    for (const [name, target] of Object.entries(links)) {
      Deno.symlinkSync(target, join(folder, name));
    }
    await copyAsClone(machine.clone);
    await machine.crossBuild();
    return machine;
  }

  /** Most checks use a build that Linux has made, because bundling under Wine takes far longer. */
  private async crossBuild(): Promise<void> {
    const flags = ["--target", "x86_64-pc-windows-msvc", "--form", "folder"];
    await outputOf([Deno.execPath(), "task", "compile", ...flags, "--output", "dist/trilog.cmd"], {
      cwd: this.clone,
      env: { DENO_BIN_TARGET: join(DENO_FOLDER, "deno.exe") },
    });
  }

  /** Makes the clone clean again. */
  removeBuild(): void {
    emptyDirSync(join(this.clone, "dist"));
  }

  /** Makes Python and tar available to the programs that start from now on. */
  addPython(): void {
    this.variables.WINEPATH = [PYTHON_FOLDER, PYTHON_PROGRAMS].map((path) => this.windowsPath(path))
      .join(";");
  }

  windowsPath(path: string): string {
    const isOnDrive = path.startsWith(`${this.drive}/`);
    return (isOnDrive ? `C:${path.slice(this.drive.length)}` : `Z:${path}`).replaceAll("/", "\\");
  }

  /** Returns a command that runs a program of Linux in the clone, with only Wine's variables. */
  private inClone(...words: readonly string[]): string[] {
    const variables = Object.entries({ ...this.variables, HOME: this.prefix, LANG: "C.UTF-8" });
    return ["env", "-i", "-C", this.clone, ...variables.map((pair) => pair.join("=")), ...words];
  }

  /**
   * Starts Wine's server and services, which would otherwise inherit the pipes of the first program
   * and keep them open. Disposing of the result ends every Windows process.
   */
  async boot(): Promise<AsyncDisposable> {
    const quietly = (...words: string[]) =>
      execute(["sh", "-c", '"$@" >/dev/null 2>&1', "sh", ...this.inClone(...words)]);
    const preload = existsSync(SERVER_LIBRARY) ? [`LD_PRELOAD=${SERVER_LIBRARY}`] : [];
    await quietly(...preload, WINE_SERVER, "-p");
    const { code } = await quietly(WINE, DENO, "--version");
    if (code !== 0) throw new Error(`Wine cannot start deno.exe, which has exited with ${code}`);
    return {
      async [Symbol.asyncDispose]() {
        await quietly(WINE_SERVER, "-k");
        await quietly(WINE_SERVER, "-w");
      },
    };
  }

  /** Starts a Windows program in the clone. */
  start(harness: Harness, ...words: readonly string[]): RunningProcess {
    return harness.startCommand(...this.inClone(WINE, ...words));
  }

  startDeno(harness: Harness, ...args: readonly string[]): RunningProcess {
    return this.start(harness, DENO, ...args);
  }

  /** Runs a Windows program that must succeed, and returns its standard output. */
  async run(harness: Harness, ...words: readonly string[]): Promise<string> {
    const process = this.start(harness, ...words);
    await process.endInput();
    const status = await process.status(COMMAND_MS);
    const printed = [process.text("stdout").slice(-8_000), process.text("stderr").slice(-2_000)];
    assertEquals(status, 0, `${words.join(" ")}\n${printed.join("\n")}`);
    return process.text("stdout");
  }

  deno(harness: Harness, ...args: readonly string[]): Promise<string> {
    return this.run(harness, DENO, ...args);
  }

  /** Returns the words that start the clone's build as one process. */
  trilog(): string[] {
    const command = join(this.clone, "dist", "trilog.cmd");
    return directCommand(command).map((word) =>
      word.startsWith("/") ? this.windowsPath(word) : word
    );
  }
}
